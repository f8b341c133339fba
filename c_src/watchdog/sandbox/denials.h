/*
 * watchdog/sandbox/denials: works out which of a worker's calls on files are denied, and reports them.
 *
 * That needs lookups, and a file system may take any time for one. So a thread of its own does it, after the call was answered.
 */
#ifndef HM_WATCHDOG_SANDBOX_DENIALS_H
#define HM_WATCHDOG_SANDBOX_DENIALS_H

#include "watchdog/sandbox/lookup.h"
#include "watchdog/sandbox/private.h"

enum file_use { USE_READ, USE_WRITE, USE_CREATE_TO_READ, USE_CREATE_TO_WRITE, USE_MAKE_FOLDER, USE_REMOVE, USE_REPLACE };

/* Returns 0 or an errno. */
int denials_start(const struct supervisor *supervisor);
/* Call it before the answer, while the path is still in the worker's memory. It looks up no file. */
void denials_check(struct worker_path path, enum file_use use);
/* Waits a moment for the checks that are left. */
void denials_finish(void);

/* Any thread. */
__attribute__((format(printf, 1, 2))) void denials_report(const char *format, ...);

#endif
