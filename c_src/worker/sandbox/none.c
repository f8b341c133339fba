#include "worker/sandbox/enter.h"

#include <unistd.h>

bool sandbox_enter_from(int watchdog) {
    char go;
    bool may_run = read(watchdog, &go, 1) == 1;
    close(watchdog);
    return may_run;
}

void sandbox_forbid_programs(void) {}

void sandbox_forbid_sockets(void) {}
