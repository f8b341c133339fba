/* The system calls of the architecture that this program is compiled for. */
#include <string.h>

#include "base/platform_audit.h"
#include "watchdog/sandbox/filter.h"

#if PLATFORM_AUDIT_ARCH == AUDIT_ARCH_X86_64
#define CALL(name, x86_64, generic) {#name, x86_64},
#else
#define CALL(name, x86_64, generic) {#name, generic},
#endif

static const struct {
    const char *name;
    int number;
} calls[] = {
#include "watchdog/sandbox/system_calls.inc"
};

static int number_of(const char *name) {
    for (size_t i = 0; i < sizeof calls / sizeof *calls; i++)
        if (calls[i].name[0] == name[0] && strcmp(calls[i].name, name) == 0)
            return calls[i].number;
    return -1;
}

const struct architecture native_architecture = {PLATFORM_AUDIT_ARCH, number_of};

const char *system_call_name(int number) {
    for (size_t i = 0; number >= 0 && i < sizeof calls / sizeof *calls; i++)
        if (calls[i].number == number)
            return calls[i].name;
    return NULL;
}
