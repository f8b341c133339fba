/*
 * Lets a worker read its CPU quota: cgroups(7). Rust's standard library derives the size of thread pools from it.
 * Without these files, a worker in a small container would start a thread for each processor of the host.
 */
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "watchdog/sandbox/private.h"

/* `group` is the path of a cgroup within the hierarchy at `mount`. An ancestor's quota applies too. */
static void quota_grant_with_ancestors(const char *mount, const char *group, const char *name) {
    char path[PATH_MAX];
    for (int length = (int)strlen(group); length >= 0; length--) {
        bool ends_folder = group[length] == '/' || (group[length] == '\0' && length > 1);
        if (ends_folder && snprintf(path, sizeof path, "%s%.*s/%s", mount, length, group, name) < PATH_MAX)
            landlock_grant(path, ACCESS_READ);
    }
}

static bool quota_is_among(char *controllers) {
    while (controllers)
        if (strcmp(strsep(&controllers, ","), "cpu") == 0)
            return true;
    return false;
}

/* A line is NUMBER:CONTROLLERS:PATH. The line of cgroup v2 names no controllers. */
static void quota_grant_for_line(char *line) {
    strsep(&line, ":");
    char *controllers = strsep(&line, ":");
    const char *group = strsep(&line, "\n");
    if (!controllers || !group)
        return;
    if (controllers[0] == '\0') {
        quota_grant_with_ancestors("/sys/fs/cgroup", group, "cpu.max");
    } else if (quota_is_among(controllers)) {
        quota_grant_with_ancestors("/sys/fs/cgroup/cpu", group, "cpu.cfs_quota_us");
        quota_grant_with_ancestors("/sys/fs/cgroup/cpu", group, "cpu.cfs_period_us");
    }
}

void cpu_quota_grant(pid_t worker) {
    char path[64], line[PATH_MAX];
    snprintf(path, sizeof path, "/proc/%d/cgroup", (int)worker);
    FILE *groups = fopen(path, "re");
    if (!groups)
        return;
    landlock_grant(path, ACCESS_READ);
    while (fgets(line, sizeof line, groups))
        quota_grant_for_line(line);
    fclose(groups);
}
