/*
 * watchdog/sandbox/private: shared only by the files of the Linux sandbox. See sandbox.h.
 */
#ifndef HM_WATCHDOG_SANDBOX_PRIVATE_H
#define HM_WATCHDOG_SANDBOX_PRIVATE_H

#include <stddef.h>
#include <sys/stat.h>

#include "watchdog/sandbox/sandbox.h"

/* ---- landlock.c ---- */

enum file_access { ACCESS_READ, ACCESS_RUN, ACCESS_WRITE }; /* each includes reading */

/* Returns false with errno on failure. */
bool landlock_open(void);
/* Grants a file, or everything in a folder. Without Landlock the rule is for the broker. Returns false with errno on failure. */
bool landlock_grant(const char *path, enum file_access access);
/* Returns whether this very file or folder was granted. */
bool landlock_has_rule(const struct stat *file, enum file_access access);
/* Predicts Landlock's decision, for reports. `path` is a result of realpath. A rule applies to an inode, so replacing a granted file revokes the grant.
 * *replaced is set to such a granted path, or to NULL. */
bool landlock_denies(const char *path, enum file_access access, const char **replaced);
bool landlock_covers_truncate(void);
bool landlock_covers_signals(void);
/* Returns -1 without Landlock. */
int landlock_ruleset(void);
bool path_is_beneath(const char *path, const char *top);

/* ---- system_files.c ---- */

/* Grants the system's libraries, their data, fonts, and the package's files. */
void system_files_grant(pid_t worker, const struct sandbox_options *options);
/* Reports a time zone that the worker cannot read. Call it after all grants. */
void system_files_check_zone(const struct sandbox_options *options);
bool system_files_is_for_fonts(const char *path);

/* ---- cpu_quota.c ---- */

/* Grants the list of the worker's cgroups, and the files with their CPU quotas. */
void cpu_quota_grant(pid_t worker);

/* ---- loader.c ---- */

/* Grants the files that the dynamic linker opens for the program and its libraries. Runs none of their code. */
void loader_grant(const char *program, char *const *libraries, char *const *environment);

/* ---- supervisor.c ---- */

enum { MAX_DESCRIPTORS = 1024 };

/* What enforces the rules for files. */
enum file_guard { GUARD_NONE, GUARD_LANDLOCK, GUARD_BROKER };

struct supervisor {
    const struct sandbox_options *options;
    pid_t worker;
    int listener;
    enum file_guard guard;
    bool has_run_program;
    _Atomic bool is_listening; /* the worker has opened its socket for the VM */
};

/* Starts the threads that answer the listener. Returns 0 or an errno. */
int supervisor_start(struct supervisor *supervisor);

/* ---- threads.c ---- */

enum { MAX_THREADS = 1024 };

/* Starts a detached thread of the watchdog, which gets no signals. Returns 0 or an errno. */
int threads_start(void *(*run)(void *), void *argument);
long threads_count(pid_t worker);
/* Without a listener, nobody can refuse a thread. Call threads_check whenever this timer is readable. It kills
 * a worker that has too many. Returns -1 with errno on failure. */
int threads_open_timer(void);
void threads_check(const struct supervisor *supervisor, int timer);

#endif
