#include "watchdog/report.h"

#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>

/* The signals that end a process by default. Their numbers differ between systems. */
static const struct {
    int number;
    const char *name;
} signal_names[] = {
    {SIGHUP, "sighup"},   {SIGINT, "sigint"},   {SIGQUIT, "sigquit"}, {SIGILL, "sigill"},       {SIGTRAP, "sigtrap"}, {SIGABRT, "sigabrt"},
    {SIGBUS, "sigbus"},   {SIGFPE, "sigfpe"},   {SIGKILL, "sigkill"}, {SIGUSR1, "sigusr1"},     {SIGSEGV, "sigsegv"}, {SIGUSR2, "sigusr2"},
    {SIGPIPE, "sigpipe"}, {SIGALRM, "sigalrm"}, {SIGTERM, "sigterm"}, {SIGXCPU, "sigxcpu"},     {SIGXFSZ, "sigxfsz"}, {SIGPROF, "sigprof"},
    {SIGIO, "sigio"},     {SIGSYS, "sigsys"},   {SIGVTALRM, "sigvtalrm"},
#ifdef SIGPWR
    {SIGPWR, "sigpwr"},
#endif
#ifdef SIGSTKFLT
    {SIGSTKFLT, "sigstkflt"},
#endif
#ifdef SIGEMT
    {SIGEMT, "sigemt"},
#endif
};

void report_text(FILE *vm, enum report_kind kind, const char *text, size_t size) {
    flockfile(vm);
    fputc(1, vm);
    fputc(kind, vm);
    fwrite(text, 1, size, vm);
    fputc('\n', vm);
    funlockfile(vm);
}

void report_number(FILE *vm, enum report_kind kind, uint64_t number) {
    char text[24];
    report_text(vm, kind, text, (size_t)snprintf(text, sizeof text, "%" PRIu64, number));
}

void report_end(FILE *vm, int status) {
    if (!WIFSIGNALED(status)) {
        report_number(vm, REPORT_STATUS, (uint64_t)WEXITSTATUS(status));
        return;
    }
    for (size_t i = 0; i < sizeof signal_names / sizeof *signal_names; i++) {
        if (signal_names[i].number == WTERMSIG(status)) {
            report_text(vm, REPORT_SIGNAL, signal_names[i].name, strlen(signal_names[i].name));
            return;
        }
    }
    report_number(vm, REPORT_SIGNAL, (uint64_t)WTERMSIG(status));
}
