/*
 * A watchdog holds a lock on its folder. Other watchdogs and systemd-tmpfiles(8) leave a locked folder alone.
 */
#include "watchdog/temporary.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define PREFIX "hermod-worker-"
#define PATTERN PREFIX "XXXXXX"

enum { ABANDONED_SECONDS = 60 }; /* a younger folder may not have its lock yet */

static const char *own_parent;
static char own_path[PATH_MAX];
static DIR *own_folder;

static DIR *open_folder(int parent, const char *name) {
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *folder = fd < 0 ? NULL : fdopendir(fd);
    if (fd >= 0 && !folder)
        close(fd);
    return folder;
}

static const char *next_name(DIR *folder) {
    for (const struct dirent *entry; (entry = readdir(folder));)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            return entry->d_name;
    return NULL;
}

char *temporary_create(char *const *parents) {
    for (; *parents; parents++) {
        if (snprintf(own_path, sizeof own_path, "%s/" PATTERN, *parents) >= PATH_MAX || !mkdtemp(own_path))
            continue;
        own_folder = open_folder(AT_FDCWD, own_path);
        if (own_folder) {
            flock(dirfd(own_folder), LOCK_SH | LOCK_NB);
            own_parent = *parents;
            return own_path;
        }
        rmdir(own_path);
    }
    return NULL;
}

/* ---- removing ---- */

/* Removes a file, a link or an empty folder. Makes any other folder accessible, and returns false. */
static bool remove_entry(DIR *parent, const char *name) {
    if (unlinkat(dirfd(parent), name, 0) == 0 || unlinkat(dirfd(parent), name, AT_REMOVEDIR) == 0)
        return true;
    if (errno == ENOTEMPTY || errno == EEXIST)
        (void)!fchmodat(dirfd(parent), name, S_IRWXU, 0);
    return false;
}

static bool move_to(DIR *top, DIR *parent, const char *name) {
    static unsigned long count;
    char unused[32];
    do
        snprintf(unused, sizeof unused, "%lu", count++);
    while (faccessat(dirfd(top), unused, F_OK, 0) == 0);
    return renameat(dirfd(parent), name, dirfd(top), unused) == 0;
}

/* Empties a subfolder of `top`, and moves the folders in it up to `top`. Returns whether anything has changed. */
static bool flatten(DIR *top, const char *subfolder) {
    bool has_changed = false;
    DIR *folder = open_folder(dirfd(top), subfolder);
    if (!folder)
        return false;
    for (const char *name; (name = next_name(folder));)
        has_changed |= remove_entry(folder, name) || move_to(top, folder, name);
    closedir(folder);
    return has_changed;
}

/* The worker chooses the depth, so this uses neither recursion nor long paths. */
static void remove_contents(DIR *top) {
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        rewinddir(top);
        for (const char *name; (name = next_name(top));)
            has_changed |= remove_entry(top, name) || flatten(top, name);
    }
}

void temporary_remove(void) {
    if (!own_folder)
        return;
    remove_contents(own_folder);
    rmdir(own_path);
    closedir(own_folder);
    own_folder = NULL;
}

static bool is_abandoned(DIR *folder) {
    struct stat status;
    return fstat(dirfd(folder), &status) == 0 && status.st_uid == geteuid() &&
           time(NULL) - status.st_mtime > ABANDONED_SECONDS && flock(dirfd(folder), LOCK_EX | LOCK_NB) == 0;
}

static void remove_if_abandoned(DIR *parent, const char *name) {
    DIR *folder = open_folder(dirfd(parent), name);
    if (!folder)
        return;
    if (is_abandoned(folder)) {
        remove_contents(folder);
        unlinkat(dirfd(parent), name, AT_REMOVEDIR);
    }
    closedir(folder);
}

void temporary_remove_abandoned(void) {
    DIR *parent = own_parent ? opendir(own_parent) : NULL;
    if (!parent)
        return;
    for (const char *name; (name = next_name(parent));)
        if (strlen(name) == strlen(PATTERN) && strncmp(name, PREFIX, strlen(PREFIX)) == 0)
            remove_if_abandoned(parent, name);
    closedir(parent);
}
