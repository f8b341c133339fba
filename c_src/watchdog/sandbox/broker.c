/* As with Landlock, a rule belongs to an inode, and errors such as ENOENT and EEXIST come before a denial. */
#include "watchdog/sandbox/broker.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include "watchdog/sandbox/private.h"
#include "worker/sandbox/enter.h"

/* From linux/seccomp.h and linux/fs.h, which may be older than the kernel. */
struct added_fd {
    uint64_t id;
    uint32_t flags, source, target, target_flags;
};
#define NOTIF_ID_VALID _IOW('!', 2, uint64_t)
#define NOTIF_ADDFD _IOW('!', 3, struct added_fd)
enum { ADDFD_SEND = 2, NOREPLACE = 1, EXCHANGE = 2 };

enum {
    WRITES = O_WRONLY | O_RDWR,
    KNOWN_FLAGS = WRITES | O_CREAT | O_EXCL | O_TRUNC | O_APPEND | O_SYNC | O_DIRECT | O_NOATIME | O_TMPFILE,
    OWN_FLAGS = O_CLOEXEC | O_NOCTTY | O_NONBLOCK /* a FIFO must not block the watchdog */
};

/* ---- the worker's call ---- */

/* If the thread has gone, its id may have named another process during the lookup. */
static bool is_waiting(struct notification call) {
    return ioctl(call.listener, NOTIF_ID_VALID, &call.id) == 0;
}

static int find(struct notification call, struct worker_path path, enum lookup_mode mode, struct entry *entry) {
    int error = lookup_entry(path, mode, entry);
    if (mode == LOOKUP_ENTRY && entry->has_slash)
        memcpy(entry->name + strlen(entry->name), "/", sizeof "/");
    return is_waiting(call) ? error : EINTR;
}

/* Returns the worker's number for the descriptor, or -1 with errno. A signal would make the worker's call return 0, but this thread gets none. */
static int hand_over(struct notification call, int fd, int flags) {
    struct added_fd added = {.id = call.id, .flags = ADDFD_SEND, .source = (uint32_t)fd, .target_flags = flags & O_CLOEXEC};
    return ioctl(call.listener, NOTIF_ADDFD, &added);
}

static int answer_of(long result) {
    return result < 0 ? errno : SUCCEED;
}

const char *broker_start(pid_t worker, int listener) {
    char path[64];
    struct stat process;
    if (listener < 0)
        return "the system refuses a seccomp listener";
    if (hand_over((struct notification){listener, 0}, -1, 0) < 0 && errno != EBADF)
        return "that needs Linux 5.14";
    snprintf(path, sizeof path, "/proc/self/task/%d", (int)getpid());
    if (access(path, F_OK) != 0)
        return "/proc does not show the VM's processes";
    snprintf(path, sizeof path, "/proc/%d", (int)worker);
    if (stat(path, &process) != 0 || process.st_uid != geteuid() || process.st_gid != getegid())
        return "the worker has changed its user";
    if (sandbox_use_capabilities(false) != 0)
        return "it cannot drop its capabilities";
    if (lookup_read_memory(worker, 0, path, 0) < 0)
        return "it may not read the worker's memory; kernel.yama.ptrace_scope must be 0 or 1";
    return NULL;
}

int broker_stat_of_vm(const char *link, struct stat *status) {
    int result = sandbox_use_capabilities(true) == 0 ? stat(link, status) : -1;
    if (sandbox_use_capabilities(false) != 0)
        abort(); /* it would open files for the worker as root */
    return result;
}

/* ---- rules ---- */

static bool is_folder_granted(int folder, enum file_access access) {
    struct stat status;
    int at = folder < 0 ? -1 : dup(folder);
    while (at >= 0 && !(fstat(at, &status) == 0 && landlock_has_rule(&status, access)))
        at = lookup_parent(at);
    if (at >= 0)
        close(at);
    return at >= 0;
}

/* Landlock closes the memory and descriptors of other processes, even if a rule names them. */
static bool is_private_to_another(const struct entry *entry, pid_t worker) {
    static const char *const public[] = {"cgroup", "cmdline", "comm", "limits", "mountinfo", "mounts", "statm", "status"};
    for (size_t i = 0; i < sizeof public / sizeof *public; i++)
        if (strcmp(entry->name, public[i]) == 0)
            return false;
    return lookup_proc_owner(entry->folder, worker) == PROC_OTHER;
}

/* A file without a folder, such as /dev/stderr, may be opened again with the access that the worker has. */
static bool is_file_granted(const struct entry *entry, int flags) {
    enum file_access access = flags & WRITES ? ACCESS_WRITE : ACCESS_READ;
    int held = entry->held_flags & (WRITES | O_PATH);
    if (entry->folder < 0)
        return held == O_RDWR || held == (flags & WRITES);
    return landlock_has_rule(&entry->status, access) || is_folder_granted(entry->folder, access);
}

/* ---- open ---- */

static int check_existing(const struct entry *entry, int flags) {
    bool is_folder = S_ISDIR(entry->status.st_mode);
    if (entry->file < 0)
        return flags & O_CREAT ? EACCES : ENOENT;
    if (flags & O_CREAT && flags & O_EXCL)
        return EEXIST;
    if (!is_folder && (entry->has_slash || flags & O_DIRECTORY))
        return ENOTDIR;
    if (S_ISLNK(entry->status.st_mode))
        return ELOOP;
    if (is_folder && flags & (WRITES | O_CREAT) && (flags & O_TMPFILE) != O_TMPFILE)
        return EISDIR;
    return is_file_granted(entry, flags) ? 0 : EACCES;
}

/* Returns 0 or an errno. Opening through /proc gives the very file that was checked. */
static int open_entry(const struct entry *entry, pid_t worker, int flags, mode_t mode, int *fd) {
    char checked[64];
    if (entry->folder >= 0 && is_private_to_another(entry, worker))
        return EACCES;
    if (flags & O_CREAT && entry->has_slash)
        return EISDIR;
    if (flags & O_CREAT && is_folder_granted(entry->folder, ACCESS_WRITE)) {
        *fd = openat(entry->folder, entry->name, flags | O_NOFOLLOW, mode);
    } else {
        int error = check_existing(entry, flags);
        if (error)
            return error;
        snprintf(checked, sizeof checked, "/proc/self/fd/%d", entry->file);
        *fd = open(checked, flags & ~O_CREAT, mode);
    }
    return *fd < 0 ? errno : 0;
}

/* The kernel checks this first, so the open then neither creates nor empties a file. The highest number is usually free. */
static bool has_free_descriptor(pid_t worker) {
    char link[64];
    struct stat status;
    struct rlimit limit;
    if (prlimit(worker, RLIMIT_NOFILE, NULL, &limit) != 0)
        return true;
    for (rlim_t number = limit.rlim_cur; number > 0; number--) {
        snprintf(link, sizeof link, "/proc/%d/fd/%lu", (int)worker, (unsigned long)number - 1);
        if (lstat(link, &status) != 0)
            return true;
    }
    return false;
}

int broker_open(struct notification call, struct worker_path path, int flags, mode_t mode) {
    struct entry entry;
    if (!has_free_descriptor(path.worker))
        return EMFILE;
    bool follows = !(flags & O_NOFOLLOW) && !(flags & O_CREAT && flags & O_EXCL);
    if (flags & O_CREAT || (flags & O_TMPFILE) == O_TMPFILE)
        umask(lookup_umask(path.thread));
    int fd = -1, error = find(call, path, follows ? LOOKUP_FOLLOW : LOOKUP_NOFOLLOW, &entry);
    if (!error)
        error = open_entry(&entry, path.worker, (flags & KNOWN_FLAGS) | OWN_FLAGS, mode, &fd);
    entry_close(&entry);
    if (fd < 0)
        return error;
    if (!(flags & O_NONBLOCK))
        fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) & ~O_NONBLOCK);
    int answer = hand_over(call, fd, flags) < 0 ? errno : ANSWERED;
    close(fd);
    return answer;
}

/* ---- changes of folders ---- */

int broker_mkdir(struct notification call, struct worker_path path, mode_t mode) {
    struct entry entry;
    umask(lookup_umask(path.thread));
    int error = find(call, path, LOOKUP_ENTRY, &entry);
    if (!error && !is_folder_granted(entry.folder, ACCESS_WRITE))
        error = entry.file < 0 ? EACCES : EEXIST;
    int answer = error ? error : answer_of(mkdirat(entry.folder, entry.name, mode));
    entry_close(&entry);
    return answer;
}

int broker_unlink(struct notification call, struct worker_path path, int flags) {
    struct entry entry;
    int error = find(call, path, LOOKUP_ENTRY, &entry);
    if (!error && !is_folder_granted(entry.folder, ACCESS_WRITE))
        error = entry.file < 0 ? ENOENT : EACCES;
    int answer = error ? error : answer_of(unlinkat(entry.folder, entry.name, flags));
    entry_close(&entry);
    return answer;
}

/* A worker makes no links, FIFOs or devices, not even by renaming one. */
static bool is_movable(const struct entry *entry) {
    return S_ISREG(entry->status.st_mode) || S_ISDIR(entry->status.st_mode);
}

static int rename_entry(const struct entry *from, const struct entry *to, unsigned flags) {
    if (flags & ~(unsigned)(NOREPLACE | EXCHANGE))
        return EINVAL;
    if (from->file < 0 || (flags & EXCHANGE && to->file < 0))
        return ENOENT;
    if (flags & NOREPLACE && to->file >= 0)
        return EEXIST;
    if (!is_movable(from) || (flags & EXCHANGE && !is_movable(to)) || !is_folder_granted(from->folder, ACCESS_WRITE) ||
        !is_folder_granted(to->folder, ACCESS_WRITE))
        return EACCES;
    return answer_of(syscall(SYS_renameat2, from->folder, from->name, to->folder, to->name, flags));
}

int broker_rename(struct notification call, struct worker_path from, struct worker_path to, unsigned flags) {
    struct entry source, target = {.folder = -1, .file = -1};
    int error = find(call, from, LOOKUP_ENTRY, &source);
    if (!error)
        error = find(call, to, LOOKUP_ENTRY, &target);
    int answer = error ? error : rename_entry(&source, &target, flags);
    entry_close(&source);
    entry_close(&target);
    return answer;
}

/* ---- modes and times ---- */

/* A folder with a rule of its own stays as it is, because the VM or other workers need it. A file without a name is the worker's if it writes to it. */
static bool may_change(const struct entry *entry) {
    bool is_folder = S_ISDIR(entry->status.st_mode);
    if (!is_folder && !S_ISREG(entry->status.st_mode))
        return false;
    if (landlock_has_rule(&entry->status, ACCESS_WRITE))
        return !is_folder;
    return entry->folder >= 0 ? is_folder_granted(entry->folder, ACCESS_WRITE) : entry->status.st_nlink == 0 && entry->held_flags & WRITES;
}

/* The link in /proc leads to the very file that was checked. A folder may keep the set-id bit that it has inherited. */
static int change_entry(const struct entry *entry, struct attribute_change change) {
    char checked[64];
    struct timespec times[2];
    mode_t kept = S_ISDIR(entry->status.st_mode) ? entry->status.st_mode : 0;
    if (entry->file < 0)
        return change.is_descriptor ? EBADF : ENOENT;
    if (entry->has_slash && !S_ISDIR(entry->status.st_mode))
        return ENOTDIR;
    if (!may_change(entry) || change.mode & (S_ISUID | S_ISGID) & ~kept)
        return EPERM;
    snprintf(checked, sizeof checked, "/proc/self/fd/%d", entry->file);
    if (!change.sets_times)
        return answer_of(chmod(checked, change.mode));
    if (change.times && lookup_read_memory(change.path.thread, change.times, times, sizeof times) != sizeof times)
        return EFAULT;
    return answer_of(utimensat(AT_FDCWD, checked, change.times ? times : NULL, 0));
}

int broker_change_attributes(struct notification call, struct attribute_change change) {
    struct entry entry;
    if (change.flags & ~AT_SYMLINK_NOFOLLOW || (change.is_descriptor && change.flags))
        return EINVAL;
    if (change.is_descriptor && change.path.folder < 0)
        return EBADF;
    int error = find(call, change.path, change.is_descriptor ? LOOKUP_DESCRIPTOR : change.flags ? LOOKUP_NOFOLLOW : LOOKUP_FOLLOW, &entry);
    int answer = error ? error : change_entry(&entry, change);
    entry_close(&entry);
    return answer;
}

/* ---- the worker's listener ---- */

/* The watchdog keeps a copy of each socket until it is bound. The index is the worker's descriptor; 0: no copy. */
static int unbound[MAX_DESCRIPTORS];

static void keep_socket(int number, int fd) {
    if (unbound[number])
        close(unbound[number]);
    unbound[number] = fd;
}

int broker_socket(struct notification call, int type) {
    int fd = socket(AF_UNIX, type, 0);
    if (fd < 0)
        return errno;
    int number = hand_over(call, fd, type & SOCK_CLOEXEC ? O_CLOEXEC : 0);
    int answer = number < 0 ? errno : ANSWERED;
    if (number >= 0 && number < MAX_DESCRIPTORS)
        keep_socket(number, fd);
    else
        close(fd);
    return answer;
}

int broker_bind(struct notification call, pid_t thread, int fd, uint64_t address, unsigned size) {
    struct sockaddr_un copy = {0};
    if (size > sizeof copy || lookup_read_memory(thread, address, &copy, size) != (ssize_t)size || !is_waiting(call))
        return EINVAL;
    if (fd < 0 || fd >= MAX_DESCRIPTORS || !unbound[fd] || copy.sun_path[0])
        return EACCES;
    if (bind(unbound[fd], (struct sockaddr *)&copy, size) != 0)
        return errno;
    keep_socket(fd, 0);
    return SUCCEED;
}
