/*
 * Asks the dynamic linker which shared objects a file needs. `LOADER --list FILE` works with glibc and with musl.
 */
#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "watchdog/sandbox/private.h"

/* The libraries that a worker loads itself, for backtraces and in platform_load_vm_libraries. The dynamic linker skips those that are not installed. */
#define LOADED_LATER "libgcc_s.so.1 libm.so.6 libz.so.1 libstdc++.so.6"

/* Returns false if the program is linked statically or is unreadable. */
static bool find_loader(const char *program, char loader[PATH_MAX]) {
    ElfW(Ehdr) file;
    ElfW(Phdr) segment;
    ssize_t size = 0;
    int fd = open(program, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    size_t count = pread(fd, &file, sizeof file, 0) == sizeof file && memcmp(file.e_ident, ELFMAG, SELFMAG) == 0 ? file.e_phnum : 0;
    for (size_t i = 0; i < count && pread(fd, &segment, sizeof segment, (off_t)(file.e_phoff + i * sizeof segment)) == sizeof segment; i++)
        if (segment.p_type == PT_INTERP && segment.p_filesz <= PATH_MAX)
            size = pread(fd, loader, segment.p_filesz, (off_t)segment.p_offset);
    close(fd);
    return size > 0 && loader[size - 1] == '\0';
}

/* Grants only files. Granting a folder would grant everything in it. */
static void grant_file(const char *path, enum file_access access) {
    char as_folder[PATH_MAX + 2];
    snprintf(as_folder, sizeof as_folder, "%s/", path);
    if (faccessat(AT_FDCWD, as_folder, F_OK, 0) != 0)
        landlock_grant(path, access);
}

/* Parses a line of the form "\tNAME => PATH (0xADDRESS)" or "\tPATH (0xADDRESS)". */
static void grant_listed(char *line) {
    char *arrow = strstr(line, " => "), *address = strrchr(line, '(');
    char *path = arrow ? arrow + strlen(" => ") : line + 1;
    if (line[0] != '\t' || !address || address <= path)
        return;
    address[-1] = '\0';
    if (strchr(path, '/'))
        grant_file(path, ACCESS_READ);
}

static pid_t spawn(const char *const *command, char *const *environment, int output) {
    posix_spawn_file_actions_t actions;
    pid_t child = -1;
    if (posix_spawn_file_actions_init(&actions) != 0)
        return -1;
    if (posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO) != 0 ||
        posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0) != 0 ||
        posix_spawn(&child, command[0], &actions, NULL, (char *const *)command, environment) != 0)
        child = -1;
    posix_spawn_file_actions_destroy(&actions);
    return child;
}

/* Grants each file that the command lists. A failure here shows up as a denial when the worker loads the file. */
static void grant_output(const char *const *command, char *const *environment) {
    char line[2 * PATH_MAX];
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0)
        return;
    pid_t child = spawn(command, environment, ends[1]);
    close(ends[1]);
    FILE *list = fdopen(ends[0], "r");
    while (list && fgets(line, sizeof line, list))
        grant_listed(line);
    if (list)
        fclose(list);
    else
        close(ends[0]);
    if (child > 0)
        waitpid(child, NULL, 0);
}

/* Grants the files in which the dynamic linker looks up names. /lib/ld-musl-ARCH.so.1 reads /etc/ld-musl-ARCH.path. */
static void grant_search_path(const char *loader) {
    char path[PATH_MAX];
    const char *musl = strstr(loader, "ld-musl-");
    if (musl)
        snprintf(path, sizeof path, "/etc/%.*s.path", (int)strcspn(musl, "."), musl);
    grant_file(musl ? path : "/etc/ld.so.cache", ACCESS_READ);
    grant_file("/etc/ld.so.preload", ACCESS_READ);
}

void loader_grant(const char *program, char *const *libraries, char *const *environment) {
    char loader[PATH_MAX];
    grant_file(program, ACCESS_RUN);
    if (!find_loader(program, loader))
        return;
    grant_file(loader, ACCESS_RUN);
    grant_search_path(loader);
    grant_output((const char *const[]){loader, "--list", "--preload", LOADED_LATER, program, NULL}, environment);
    for (; *libraries; libraries++) {
        grant_file(*libraries, ACCESS_READ);
        grant_output((const char *const[]){loader, "--list", *libraries, NULL}, environment);
    }
}
