/*
 * The files that workers may read without naming them. The lists have the places of several distributions. A path
 * that this system lacks needs no rule. SECURITY.md repeats the lists for users.
 *
 * A rule covers everything below its folder, so a folder that contains a private path gets none.
 */
#include <dirent.h>
#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "watchdog/sandbox/private.h"

#define FOR_EACH_PROCESSOR(before, after) (before "x86_64" after), (before "aarch64" after), (before "riscv64" after)
#define TRIPLETS_IN(folder) FOR_EACH_PROCESSOR(folder "/", "-linux-gnu")

static const char *const basics[] = {
    "/dev/zero", "/dev/random", "/dev/urandom",
    /* the machine */
    "/sys/devices/system/cpu/online", "/sys/devices/system/cpu/possible", "/sys/devices/system/node",
    "/proc/cpuinfo", "/proc/filesystems",
    /* where the dynamic linker looks up names */
    "/etc/ld.so.cache", FOR_EACH_PROCESSOR("/etc/ld-musl-", ".path"),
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

static const char *const library_folders[] = {
    TRIPLETS_IN("/usr/lib"), "/usr/lib64", "/usr/lib", TRIPLETS_IN("/usr/local/lib"), "/usr/local/lib64",
    "/usr/local/lib", NULL};
/* On most systems, /lib is a link to /usr/lib. */
static const char *const unmerged_library_folders[] = {TRIPLETS_IN("/lib"), "/lib64", "/lib", NULL};

/* These are granted in a library folder that cannot be granted as a whole. */
static const char *const library_names[] = {"*.so", "*.so.[0-9]*", NULL};
static const char *const plugin_names[] = {
    "gconv", "gdk-pixbuf-2.0", "gio", "libheif", "ossl-modules", "ImageMagick-[0-9]*", "GraphicsMagick-[0-9]*", NULL};

static const char *const library_data[] = {
    "/usr/share/color", "/usr/share/ghostscript", "/usr/share/icu", "/usr/share/libthai", "/usr/share/mime",
    /* which algorithms cryptographic libraries may use */
    "/etc/gnutls/config", "/etc/crypto-policies", "/usr/share/crypto-policies", "/proc/sys/crypto/fips_enabled",
    /* ImageMagick's plugins must not run without its security policy */
    "/etc/ImageMagick-6", "/usr/share/ImageMagick-6", "/usr/local/etc/ImageMagick-6", "/usr/local/share/ImageMagick-6",
    "/etc/ImageMagick-7", "/usr/share/ImageMagick-7", "/usr/local/etc/ImageMagick-7", "/usr/local/share/ImageMagick-7",
    NULL};

/* Applications and their settings are installed in these. A link may lead here, as /usr/lib64 does on Arch Linux. */
static const char *const mixed_folders[] = {"/etc", "/lib", "/usr/lib", "/usr/local/lib", "/usr/share", NULL};

static struct private_path {
    struct private_path *next;
    char real[PATH_MAX];
} *private_paths;

/* Returns false without memory. */
static bool keep_private(const char *const *paths) {
    for (; *paths; paths++) {
        struct private_path *path = malloc(sizeof *path);
        if (!path)
            return false;
        if (!realpath(*paths, path->real))
            snprintf(path->real, sizeof path->real, "%s", *paths);
        path->next = private_paths;
        private_paths = path;
    }
    return true;
}

/* Returns false if the path contains a private one. */
static bool grant_if_public(const char *path) {
    char real[PATH_MAX];
    if (access(path, F_OK) != 0 || !realpath(path, real))
        return true;
    for (const struct private_path *other = private_paths; other; other = other->next)
        if (path_is_beneath(other->real, real))
            return false;
    landlock_grant(real, ACCESS_READ);
    return true;
}

static void grant_all(const char *const *paths) {
    for (; *paths; paths++)
        grant_if_public(*paths);
}

static void grant_matches(const char *pattern) {
    glob_t found = {0};
    if (glob(pattern, GLOB_NOSORT, NULL, &found) == 0)
        grant_all((const char *const *)found.gl_pathv);
    globfree(&found);
}

static bool matches_any(const char *name, const char *const *patterns) {
    for (; *patterns; patterns++)
        if (fnmatch(*patterns, name, 0) == 0)
            return true;
    return false;
}

static bool has_type(const char *path, mode_t type) {
    struct stat file;
    return lstat(path, &file) == 0 && (file.st_mode & S_IFMT) == type;
}

/* A link to a library needs no rule of its own. */
static void grant_libraries_in(const char *folder) {
    char path[PATH_MAX];
    DIR *entries = opendir(folder);
    if (!entries)
        return;
    for (const struct dirent *entry; (entry = readdir(entries));) {
        snprintf(path, sizeof path, "%s/%s", folder, entry->d_name);
        if (matches_any(entry->d_name, plugin_names))
            grant_if_public(path);
        else if (entry->d_type != DT_LNK && matches_any(entry->d_name, library_names) && has_type(path, S_IFREG))
            landlock_grant(path, ACCESS_READ);
    }
    closedir(entries);
}

static void grant_libraries(const char *const *folders) {
    for (; *folders; folders++)
        if (!grant_if_public(*folders) && has_type(*folders, S_IFDIR))
            grant_libraries_in(*folders);
}

void system_files_grant(pid_t worker, const struct sandbox_options *options) {
    char path[64];
    landlock_grant("/dev/null", ACCESS_WRITE);
    for (const char *const *name = own_files; *name; name++) {
        snprintf(path, sizeof path, "/proc/%d/%s", (int)worker, *name);
        landlock_grant(path, ACCESS_READ);
    }
    if (!keep_private(mixed_folders) || !keep_private((const char *const *)options->private_paths))
        return;
    grant_all(basics);
    grant_all(fonts);
    grant_all(library_data);
    for (char *const *pattern = options->package_files; *pattern; pattern++)
        grant_matches(*pattern);
    grant_libraries(library_folders);
    if (has_type("/lib", S_IFDIR))
        grant_libraries(unmerged_library_folders);
}

static const char *variable(const struct sandbox_options *options, const char *start, const char *otherwise) {
    for (char *const *entry = options->environment; *entry; entry++)
        if (strncmp(*entry, start, strlen(start)) == 0)
            return *entry + strlen(start);
    return otherwise;
}

/* See tzset(3). The C library silently takes UTC for a zone that it cannot read. */
void system_files_check_zone(const struct sandbox_options *options) {
    char path[2 * PATH_MAX], real[PATH_MAX];
    const char *zone = variable(options, "TZ=", ""), *replaced;
    zone += *zone == ':';
    snprintf(path, sizeof path, "%s/%s", *zone == '/' ? "" : variable(options, "TZDIR=", "/usr/share/zoneinfo"), zone);
    if (!*zone || !realpath(path, real) || !landlock_denies(real, ACCESS_READ, &replaced))
        return;
    snprintf(path, sizeof path, "cannot read the time zone %s, so its local time is UTC; the sandbox option read can allow that", real);
    options->report(SANDBOX_DENIAL, path);
}

bool system_files_is_for_fonts(const char *path) {
    for (const char *const *folder = fonts; *folder; folder++)
        if (path_is_beneath(path, *folder))
            return true;
    return false;
}
