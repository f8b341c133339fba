/*
 * Restricts file access with landlock(7). The constants are defined here, because the build machine's headers may be older than the kernel.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "watchdog/sandbox/private.h"

enum { CREATE_RULESET = 444, ADD_RULE = 445, ASK_VERSION = 1, RULE_PATH_BENEATH = 1 };
enum { SPARE_DESCRIPTORS = 32 };

enum {
    EXECUTE = 1 << 0,
    WRITE_FILE = 1 << 1,
    READ_FILE = 1 << 2,
    READ_DIR = 1 << 3,
    REMOVE_DIR = 1 << 4,
    REMOVE_FILE = 1 << 5,
    MAKE_DIR = 1 << 7,
    MAKE_REG = 1 << 8,
    REFER = 1 << 13,     /* ABI 2 */
    TRUNCATE = 1 << 14,  /* ABI 3 */
    IOCTL_DEV = 1 << 15, /* ABI 5 */
    RIGHTS_OF_ABI_1 = REFER - 1,
    RIGHTS_OF_A_FILE = EXECUTE | WRITE_FILE | READ_FILE | TRUNCATE,
    BIND_AND_CONNECT_TCP = 3,         /* ABI 4 */
    ABSTRACT_SOCKETS_AND_SIGNALS = 3, /* ABI 6 */
};

static const uint64_t rights_of[] = {
    [ACCESS_READ] = READ_FILE | READ_DIR,
    [ACCESS_RUN] = READ_FILE | EXECUTE,
    [ACCESS_WRITE] = READ_FILE | READ_DIR | WRITE_FILE | TRUNCATE | REMOVE_DIR | REMOVE_FILE | MAKE_DIR | MAKE_REG | REFER,
};

struct grant {
    struct grant *next;
    enum file_access access;
    char *path;
    struct stat file;
    bool is_held; /* the file stays open, so no other file can get its inode number */
};

static int ruleset = -1;
static uint64_t handled, scopes;
static struct grant *grants;
static struct rlimit descriptors;

static void raise_descriptor_limit(void) {
    getrlimit(RLIMIT_NOFILE, &descriptors);
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){descriptors.rlim_max, descriptors.rlim_max});
    getrlimit(RLIMIT_NOFILE, &descriptors);
}

bool landlock_open(void) {
    raise_descriptor_limit();
    long abi = syscall(CREATE_RULESET, NULL, 0, ASK_VERSION);
    if (abi < 0)
        return false;
    const struct {
        uint64_t files, network, scopes;
    } attributes = {
        .files = RIGHTS_OF_ABI_1 | (abi >= 2 ? REFER : 0) | (abi >= 3 ? TRUNCATE : 0) | (abi >= 5 ? IOCTL_DEV : 0),
        .network = abi >= 4 ? BIND_AND_CONNECT_TCP : 0,
        .scopes = abi >= 6 ? ABSTRACT_SOCKETS_AND_SIGNALS : 0,
    };
    ruleset = (int)syscall(CREATE_RULESET, &attributes, sizeof attributes, 0);
    handled = ruleset < 0 ? 0 : attributes.files;
    scopes = ruleset < 0 ? 0 : attributes.scopes;
    return ruleset >= 0;
}

static bool add_rule(int fd, enum file_access access) {
    struct stat file;
    if (fstat(fd, &file) != 0)
        return false;
    const struct __attribute__((packed)) {
        uint64_t rights;
        int32_t fd;
    } rule = {rights_of[access] & handled & (S_ISDIR(file.st_mode) ? UINT64_MAX : RIGHTS_OF_A_FILE), fd};
    return ruleset < 0 || syscall(ADD_RULE, ruleset, RULE_PATH_BENEATH, &rule, 0) == 0;
}

/* Returns whether it has taken the descriptor. A rule applies to an inode, which /proc and 9p keep only while it is open. */
static bool remember(const char *path, int fd, enum file_access access) {
    char *real = realpath(path, NULL);
    struct grant *grant = real ? malloc(sizeof *grant) : NULL;
    if (!grant) {
        free(real);
        return false;
    }
    *grant = (struct grant){.next = grants, .access = access, .path = real};
    grant->is_held = fstat(fd, &grant->file) == 0 && (rlim_t)fd + SPARE_DESCRIPTORS < descriptors.rlim_cur;
    grants = grant;
    errno = EMFILE;
    return grant->is_held;
}

bool landlock_grant(const char *path, enum file_access access) {
    int fd = open(path, O_PATH | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_added = add_rule(fd, access);
    if (is_added && remember(path, fd, access))
        return true;
    int error = errno;
    close(fd);
    errno = error;
    return is_added && ruleset >= 0;
}

bool landlock_has_rule(const struct stat *file, enum file_access access) {
    for (const struct grant *grant = grants; grant; grant = grant->next)
        if (grant->is_held && grant->file.st_ino == file->st_ino && grant->file.st_dev == file->st_dev &&
            (access == ACCESS_READ || access == grant->access))
            return true;
    return false;
}

bool path_is_beneath(const char *path, const char *top) {
    size_t size = strlen(top);
    return strncmp(path, top, size) == 0 && (size == 1 || path[size] == '/' || path[size] == '\0');
}

static bool is_replaced(const struct grant *grant) {
    struct stat now;
    return stat(grant->path, &now) == 0 && (now.st_dev != grant->file.st_dev || now.st_ino != grant->file.st_ino);
}

bool landlock_denies(const char *path, enum file_access access, const char **replaced) {
    *replaced = NULL;
    for (const struct grant *grant = grants; grant; grant = grant->next) {
        if ((access != ACCESS_READ && access != grant->access) || !path_is_beneath(path, grant->path))
            continue;
        if (!is_replaced(grant))
            return false;
        *replaced = grant->path;
    }
    return true;
}

bool landlock_covers_truncate(void) {
    return handled & TRUNCATE;
}

bool landlock_covers_signals(void) {
    return scopes != 0;
}

int landlock_ruleset(void) {
    return ruleset;
}
