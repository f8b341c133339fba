#include "cli/term_type.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ENTRY_BYTES = 32768 }; /* term(5) */

/* Containers often have no terminfo database, and remote hosts lack the entries of newer terminals. */
static bool is_common(const char *type) {
    static const char *const families[] = {"alacritty", "ansi", "contour", "cygwin", "foot",  "ghostty", "gnome", "kitty", "konsole", "linux", "putty",
                                           "rio",       "rxvt", "screen",  "st",     "tmux",  "vt100",   "vt102", "vt220", "vte",     "wezterm", "xterm"};
    size_t size = strcspn(type, "-.");
    for (size_t i = 0; i < sizeof families / sizeof *families; i++)
        if (strlen(families[i]) == size && strncmp(type, families[i], size) == 0)
            return true;
    return false;
}

static bool file_has_ansi(const char *path) {
    char entry[ENTRY_BYTES];
    FILE *file = fopen(path, "re");
    if (!file)
        return false;
    size_t size = fread(entry, 1, sizeof entry, file);
    fclose(file);
    return memmem(entry, size, "\033[", 2) != NULL;
}

/* folders: separated by colons, or NULL. An entry is filed under its first letter, which macOS writes in hexadecimal. */
static bool folders_have_ansi(const char *folders, const char *below, const char *type) {
    char by_letter[PATH_MAX], by_number[PATH_MAX];
    while (folders && *folders) {
        int size = (int)strcspn(folders, ":");
        snprintf(by_letter, sizeof by_letter, "%.*s%s/%c/%s", size, folders, below, *type, type);
        snprintf(by_number, sizeof by_number, "%.*s%s/%02x/%s", size, folders, below, (unsigned char)*type, type);
        if (file_has_ansi(by_letter) || file_has_ansi(by_number))
            return true;
        folders += size + (folders[size] == ':');
    }
    return false;
}

bool term_type_is_ansi(void) {
    const char *type = getenv("TERM");
    if (!isatty(STDIN_FILENO) || !isatty(STDOUT_FILENO) || !type || !*type || strchr(type, '/'))
        return false;
    return is_common(type) || folders_have_ansi(getenv("TERMINFO"), "", type) || folders_have_ansi(getenv("HOME"), "/.terminfo", type) ||
           folders_have_ansi(getenv("TERMINFO_DIRS"), "", type) || folders_have_ansi("/etc:/lib:/usr/lib:/usr/share:/usr/local/share", "/terminfo", type);
}
