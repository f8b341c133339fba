#include "worker/template.h"

#include <unistd.h>

#include "worker/child_life.h"

void template_refuse(const char *reason) {
    child_life_report(WATCHDOG_NO_TEMPLATE, reason);
    int order;
    while ((order = child_life_next_order()) != CHILD_PARENT_GONE && order != 'q')
        continue;
    _exit(0);
}
