/*
 * watchdog/sandbox/lookup: finds the file that a worker's path names, as the kernel would for that worker.
 * The result is a pair of descriptors, so a later rename or link cannot change it. It checks no rules.
 * It walks the path name by name, because systemd may forbid openat2.
 */
#ifndef HM_WATCHDOG_SANDBOX_LOOKUP_H
#define HM_WATCHDOG_SANDBOX_LOOKUP_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

/* A path in a system call. */
struct worker_path {
    pid_t worker, thread;
    int folder; /* the worker's descriptor, or AT_FDCWD */
    uint64_t address;
};

/* What happens to the last name of a path. Only LOOKUP_ENTRY leaves "." and ".." as they are.
 * LOOKUP_DESCRIPTOR ignores the address, and finds the file that is open as `folder`. */
enum lookup_mode { LOOKUP_FOLLOW, LOOKUP_NOFOLLOW, LOOKUP_ENTRY, LOOKUP_DESCRIPTOR };

/* Both descriptors have O_PATH. */
struct entry {
    int folder;         /* -1: the file is in no folder, like a pipe or a removed file */
    int file;           /* -1: the folder has no such name */
    int held_flags;     /* without a folder: the flags with which the worker has the file open */
    struct stat status; /* zeroed without a file */
    bool has_slash;     /* after the name */
    char name[NAME_MAX + 2];
};

/* Returns 0 or an errno. Call entry_close in both cases. */
int lookup_entry(struct worker_path path, enum lookup_mode mode, struct entry *entry);
void entry_close(struct entry *entry);

/* Returns the number of bytes copied, or -1 with errno. */
ssize_t lookup_read_memory(pid_t thread, uint64_t address, void *bytes, size_t size);
/* Returns 0 or an errno. */
int lookup_read_path(pid_t thread, uint64_t address, char path[PATH_MAX]);
/* Writes the link in /proc that leads to the folder at which a relative path starts. */
void lookup_folder_link(struct worker_path path, char *link, size_t size);
mode_t lookup_umask(pid_t thread);

/* Says whose /proc/PID contains this folder. */
enum proc_owner { PROC_NOBODY, PROC_WORKER, PROC_OTHER };
enum proc_owner lookup_proc_owner(int folder, pid_t worker);

/* Takes the folder. Returns its parent, or -1 for the root and on failure. */
int lookup_parent(int folder);

#endif
