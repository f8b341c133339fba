/*
 * The system's files that workers may read without naming them. The lists have the places of several
 * distributions. A path that this system lacks needs no rule.
 */
#include <stdio.h>

#include "watchdog/sandbox/private.h"

static const char *const basics[] = {
    "/dev/zero", "/dev/random", "/dev/urandom",
    "/sys/devices/system/cpu/online", "/sys/devices/system/cpu/possible",
    /* character sets */
    "/usr/lib/gconv", "/usr/lib64/gconv", "/usr/lib/x86_64-linux-gnu/gconv",
    "/usr/lib/aarch64-linux-gnu/gconv", "/usr/lib/riscv64-linux-gnu/gconv",
    /* locales */
    "/usr/lib/locale", "/usr/share/locale", "/usr/share/locale-langpack", "/usr/share/i18n/locales",
    "/etc/locale.alias",
    /* time zones */
    "/etc/localtime", "/etc/timezone", "/usr/share/zoneinfo", NULL};

static const char *const own_files[] = {"maps", "stat", "statm", "status", "cmdline", "environ", "auxv", NULL};

static const char *const fonts[] = {
    "/usr/share/fonts", "/usr/local/share/fonts", "/usr/share/X11/fonts", "/usr/share/texmf/fonts",
    /* fontconfig's settings and caches */
    "/etc/fonts", "/usr/local/etc/fonts", "/usr/share/fontconfig", "/var/cache/fontconfig",
    "/usr/lib/fontconfig",
    /* the character maps of PDF fonts */
    "/usr/share/poppler", NULL};

static bool has_fonts;

static void grant_all(const char *const *paths) {
    for (; *paths; paths++)
        landlock_grant(*paths, ACCESS_READ);
}

void system_files_grant_basics(pid_t worker) {
    char path[64];
    landlock_grant("/dev/null", ACCESS_WRITE);
    grant_all(basics);
    for (const char *const *name = own_files; *name; name++) {
        snprintf(path, sizeof path, "/proc/%d/%s", (int)worker, *name);
        landlock_grant(path, ACCESS_READ);
    }
}

void system_files_grant_fonts(void) {
    has_fonts = true;
    grant_all(fonts);
}

bool system_files_are_fonts_granted(void) {
    return has_fonts;
}

bool system_files_is_for_fonts(const char *path) {
    for (const char *const *folder = fonts; *folder; folder++)
        if (path_is_beneath(path, *folder))
            return true;
    return false;
}
