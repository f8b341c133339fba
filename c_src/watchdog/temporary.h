/*
 * watchdog/temporary: the temporary folder of a sandboxed worker, which TMPDIR names.
 *
 * Libraries cache that name, so a fork cannot change it everywhere. A template's TMPDIR therefore names a descriptor, at which
 * each fork opens its own folder (worker/temporary_descriptor.h).
 */
#ifndef HM_WATCHDOG_TEMPORARY_H
#define HM_WATCHDOG_TEMPORARY_H

/* Creates the folder in the first parent that allows it. Returns a static path, or NULL if none does. */
char *temporary_create(char *const *parents);
/* Removes the folder with its contents, if there is one. Call it after the worker has exited. */
void temporary_remove(void);
/* Removes the folders that killed watchdogs have left beside this one. */
void temporary_remove_abandoned(void);

#endif
