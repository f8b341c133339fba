#include "watchdog/sandbox/sandbox.h"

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
    sandbox->report(SANDBOX_MISSING, "this build of Hermod has no sandbox (only the build for Linux has one)");
    return -1;
}

void sandbox_answer(bool may_listen) {
    (void)may_listen;
}
