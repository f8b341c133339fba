/*
 * watchdog/sandbox/private: shared only by the files of the Linux sandbox. See sandbox.h.
 */
#ifndef HM_WATCHDOG_SANDBOX_PRIVATE_H
#define HM_WATCHDOG_SANDBOX_PRIVATE_H

#include <stddef.h>

#include "watchdog/sandbox/sandbox.h"

/* ---- landlock.c ---- */

enum file_access { ACCESS_READ, ACCESS_RUN, ACCESS_WRITE }; /* each includes reading */

/* Call it before fork, so that the child shares the rules that the parent adds later. Returns false with errno on failure. */
bool landlock_open(void);
/* Grants a file, or everything in a folder. Without Landlock it only checks the path. Returns false with errno on failure. */
bool landlock_grant(const char *path, enum file_access access);
/* Predicts Landlock's decision, for reports. `path` is a result of realpath. A rule applies to an inode, so replacing a granted file revokes the grant.
 * *replaced is set to such a granted path, or to NULL. */
bool landlock_denies(const char *path, enum file_access access, const char **replaced);
bool landlock_covers_truncate(void);
/* Restricts the calling thread. Does nothing without Landlock. Returns false with errno on failure. */
bool landlock_enter(void);

/* ---- loader.c ---- */

/* Grants the files that the dynamic linker opens for the program and its libraries. Runs none of their code. */
void loader_grant(const char *program, char *const *libraries, char *const *environment);

/* ---- supervisor.c ---- */

struct supervisor {
    const struct sandbox_options *options;
    pid_t worker;
    int listener;
    bool has_run_program;
};

void supervisor_answer(struct supervisor *supervisor, bool may_listen);

#endif
