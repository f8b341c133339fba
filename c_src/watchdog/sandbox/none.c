#include "watchdog/sandbox/sandbox.h"

#include <unistd.h>

#define CAUSE "this build of Hermod has no sandbox (only the build for Linux has one)"

static const struct sandbox_options *sandbox;

bool sandbox_prepare(const struct sandbox_options *options) {
    sandbox = options;
    return true;
}

bool sandbox_enter(void) {
    return sandbox->is_optional;
}

int sandbox_start(pid_t worker, const char *program) {
    (void)worker;
    (void)program;
    sandbox->report(SANDBOX_MISSING,
                    sandbox->is_optional ? CAUSE "; files, the network and other processes are unprotected" : CAUSE);
    return -1;
}

int sandbox_start_fork(const struct sandbox_options *options, pid_t worker, int channel) {
    sandbox = options;
    if (options->is_optional)
        (void)!write(channel, "", 1);
    close(channel);
    return sandbox_start(worker, NULL);
}

void sandbox_note_listening(void) {}
void sandbox_check_threads(void) {}
void sandbox_finish(void) {}
