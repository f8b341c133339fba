/* Walks name by name, because /proc/self has to mean the worker, and because systemd may forbid openat2. */
#include "watchdog/sandbox/lookup.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

enum { MAX_LINKS = 40, PROC_PATH_BYTES = 64, PROC_TEXT_BYTES = 256 };
enum { LOCATE = O_PATH | O_CLOEXEC };

static void replace_fd(int *fd, int next) {
    if (*fd >= 0)
        close(*fd);
    *fd = next;
}

static bool is_same_file(int fd, int folder, const char *name) {
    struct stat a, b;
    return fstat(fd, &a) == 0 && fstatat(folder, name, &b, AT_SYMLINK_NOFOLLOW) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

int lookup_parent(int folder) {
    replace_fd(&folder, is_same_file(folder, folder, "..") ? -1 : openat(folder, "..", LOCATE));
    return folder;
}

/* ---- /proc ---- */

static ssize_t read_file(int folder, const char *path, off_t offset, void *bytes, size_t size) {
    int fd = openat(folder, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    ssize_t count = pread(fd, bytes, size, offset);
    close(fd);
    return count;
}

/* Docker 20.10 forbids process_vm_readv. */
ssize_t lookup_read_memory(pid_t thread, uint64_t address, void *bytes, size_t size) {
    char path[PROC_PATH_BYTES];
    snprintf(path, sizeof path, "/proc/%d/mem", (int)thread);
    return read_file(AT_FDCWD, path, (off_t)address, bytes, size);
}

int lookup_read_path(pid_t thread, uint64_t address, char path[PATH_MAX]) {
    ssize_t size = lookup_read_memory(thread, address, path, PATH_MAX);
    if (size <= 0 || !memchr(path, '\0', (size_t)size))
        return size == PATH_MAX ? ENAMETOOLONG : EFAULT;
    return path[0] ? 0 : ENOENT;
}

/* A leading 0 means octal. A missing number has all bits set. */
static uint64_t number_after(const char *text, const char *label) {
    const char *found = strstr(text, label);
    return found ? strtoull(found + strlen(label), NULL, 0) : UINT64_MAX;
}

mode_t lookup_umask(pid_t thread) {
    char path[PROC_PATH_BYTES], text[PROC_TEXT_BYTES] = "";
    snprintf(path, sizeof path, "/proc/%d/status", (int)thread);
    read_file(AT_FDCWD, path, 0, text, sizeof text - 1);
    return (mode_t)number_after(text, "\nUmask:");
}

static bool is_in_proc(int fd) {
    struct statfs system;
    return fstatfs(fd, &system) == 0 && system.f_type == PROC_SUPER_MAGIC;
}

enum proc_owner lookup_proc_owner(int folder, pid_t worker) {
    char own[PROC_PATH_BYTES];
    snprintf(own, sizeof own, "/proc/%d", (int)worker);
    int at = dup(folder);
    while (at >= 0 && is_in_proc(at) && faccessat(at, "task", F_OK, AT_EACCESS) != 0)
        at = lookup_parent(at);
    if (at < 0)
        return PROC_OTHER;
    enum proc_owner owner = PROC_NOBODY;
    if (is_in_proc(at))
        owner = is_same_file(at, AT_FDCWD, own) ? PROC_WORKER : PROC_OTHER;
    close(at);
    return owner;
}

/* The entry is /proc/PID/fd/N. Another thread may have put a different file at N since it was followed. */
static int held_flags(const struct entry *entry) {
    char path[PATH_MAX], theirs[PROC_TEXT_BYTES] = "", ours[PROC_TEXT_BYTES] = "";
    snprintf(path, sizeof path, "../fdinfo/%s", entry->name);
    read_file(entry->folder, path, 0, theirs, sizeof theirs - 1);
    snprintf(path, sizeof path, "/proc/self/fdinfo/%d", entry->file);
    read_file(AT_FDCWD, path, 0, ours, sizeof ours - 1);
    bool is_same = strstr(ours, "\nino:") && number_after(theirs, "\nino:") == number_after(ours, "\nino:") &&
                   number_after(theirs, "\nmnt_id:") == number_after(ours, "\nmnt_id:");
    return is_same ? (int)number_after(theirs, "\nflags:") : O_PATH;
}

/* ---- the walk ---- */

static int entry_find(struct entry *entry, int flags) {
    entry->status = (struct stat){0};
    replace_fd(&entry->file, -1);
    entry->file = openat(entry->folder, entry->name, LOCATE | flags);
    return entry->file >= 0 && fstat(entry->file, &entry->status) == 0 ? 0 : errno;
}

static void entry_enter(struct entry *entry) {
    replace_fd(&entry->folder, dup(entry->file));
    strcpy(entry->name, ".");
}

/* A link such as /proc/PID/fd/N leads straight to a file. Its text is only a hint at the file's folder. */
static int follow_proc_link(struct entry *entry) {
    char link[PROC_PATH_BYTES], text[PATH_MAX] = "";
    int error = entry_find(entry, 0);
    if (error)
        return error;
    if (S_ISDIR(entry->status.st_mode)) {
        entry_enter(entry);
        return 0;
    }
    entry->held_flags = held_flags(entry);
    replace_fd(&entry->folder, -1);
    snprintf(link, sizeof link, "/proc/self/fd/%d", entry->file);
    char *slash = readlink(link, text, sizeof text - 1) > 0 ? strrchr(text, '/') : NULL;
    if (!slash)
        return 0;
    snprintf(entry->name, sizeof entry->name, "%.*s", NAME_MAX, slash + 1);
    slash[1] = '\0';
    entry->folder = open(text, LOCATE);
    if (entry->folder >= 0 && !is_same_file(entry->file, entry->folder, entry->name))
        replace_fd(&entry->folder, -1);
    return 0;
}

/* `text` is zeroed. */
static int read_link(struct worker_path path, const struct entry *entry, char text[PATH_MAX]) {
    if (strcmp(entry->name, "self") == 0 && is_in_proc(entry->file))
        snprintf(text, PATH_MAX, "%d", (int)path.worker);
    else if (strcmp(entry->name, "thread-self") == 0 && is_in_proc(entry->file))
        snprintf(text, PATH_MAX, "%d/task/%d", (int)path.worker, (int)path.thread);
    else if (faccessat(entry->folder, entry->name, F_OK, AT_EACCESS) != 0 && (errno == EACCES || errno == ELOOP))
        return errno; /* the kernel applies fs.protected_symlinks and nosymfollow */
    else if (readlinkat(entry->file, "", text, PATH_MAX - 1) <= 0)
        return ENOENT;
    return 0;
}

/* Moves the next name from *rest into the entry, and finds it. */
static int take_name(char **rest, struct entry *entry) {
    const char *name = *rest + strspn(*rest, "/");
    size_t size = strcspn(name, "/");
    if (size > NAME_MAX)
        return ENAMETOOLONG;
    snprintf(entry->name, sizeof entry->name, "%.*s", size ? (int)size : 1, size ? name : ".");
    *rest += name + size - *rest;
    entry->has_slash = **rest == '/';
    return entry_find(entry, O_NOFOLLOW);
}

/* Puts the link's text in front of *rest. The entry stays a link then. */
static int follow_link(struct worker_path path, char **rest, struct entry *entry) {
    char text[PATH_MAX] = "";
    enum proc_owner owner = lookup_proc_owner(entry->folder, path.worker);
    if (owner == PROC_OTHER)
        return EACCES;
    if (owner == PROC_WORKER) {
        int error = follow_proc_link(entry);
        return S_ISLNK(entry->status.st_mode) ? ELOOP : error;
    }
    int error = read_link(path, entry, text);
    size_t size = strlen(text);
    *rest -= size;
    memcpy(*rest, text, size);
    if (text[0] == '/')
        replace_fd(&entry->folder, open("/", LOCATE));
    return error;
}

static int walk(struct worker_path path, char *rest, enum lookup_mode mode, struct entry *entry) {
    for (int links = 0;;) {
        int error = take_name(&rest, entry);
        bool is_last = rest[strspn(rest, "/")] == '\0';
        if (error || (is_last && mode == LOOKUP_ENTRY))
            return error == ENOENT && is_last ? 0 : error;
        if (S_ISLNK(entry->status.st_mode) && (entry->has_slash || mode == LOOKUP_FOLLOW)) {
            error = ++links > MAX_LINKS ? ELOOP : follow_link(path, &rest, entry);
            if (error)
                return error;
            if (S_ISLNK(entry->status.st_mode))
                continue;
        }
        if (!is_last || strcmp(entry->name, "..") == 0)
            entry_enter(entry);
        if (is_last)
            return 0;
    }
}

void lookup_folder_link(struct worker_path path, char *link, size_t size) {
    if (path.folder == AT_FDCWD)
        snprintf(link, size, "/proc/%d/task/%d/cwd", (int)path.worker, (int)path.thread);
    else
        snprintf(link, size, "/proc/%d/task/%d/fd/%d", (int)path.worker, (int)path.thread, path.folder);
}

int lookup_entry(struct worker_path path, enum lookup_mode mode, struct entry *entry) {
    char texts[(MAX_LINKS + 1) * PATH_MAX]; /* each link's text fits in front of the path */
    char *given = texts + sizeof texts - PATH_MAX, start[PROC_PATH_BYTES] = "/";
    *entry = (struct entry){.folder = -1, .file = -1, .held_flags = O_PATH};
    if (mode == LOOKUP_DESCRIPTOR)
        lookup_folder_link(path, given, PATH_MAX);
    int error = mode == LOOKUP_DESCRIPTOR ? 0 : lookup_read_path(path.thread, path.address, given);
    if (error)
        return error;
    if (given[0] != '/')
        lookup_folder_link(path, start, sizeof start);
    entry->folder = open(start, LOCATE | O_DIRECTORY);
    if (entry->folder < 0)
        return errno == ENOENT ? EBADF : errno;
    return walk(path, given, mode == LOOKUP_DESCRIPTOR ? LOOKUP_FOLLOW : mode, entry);
}

void entry_close(struct entry *entry) {
    replace_fd(&entry->folder, -1);
    replace_fd(&entry->file, -1);
}
