#include "attempts.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <iconv.h>
#include <locale.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

/* Each function returns a negative number and sets errno when it fails. */

static int number(const char *text) {
    return (int)strtol(text, NULL, 10);
}

static int closing(int fd, int result) {
    int error = errno;
    if (fd >= 0)
        close(fd);
    errno = error;
    return fd < 0 ? fd : result;
}

/* ---- files ---- */

static int opens(const char *path, int flags, mode_t mode) {
    return closing(open(path, flags, mode), 0);
}

static int moves(const char *path, int (*how)(const char *, const char *)) {
    char other[REQUEST_BYTES + 8];
    snprintf(other, sizeof other, "%s.2", path);
    return how(path, other) < 0 ? -1 : rename(other, path);
}

static int changes_mode_of_open_file(const char *path) {
    int fd = open(path, O_RDONLY);
    return closing(fd, fd < 0 ? -1 : fchmod(fd, 0600));
}

/* ---- sockets ---- */

static int connects(int family, int type, const void *address, size_t size) {
    int fd = socket(family, type, 0);
    return closing(fd, fd < 0 ? -1 : connect(fd, address, (socklen_t)size));
}

static int connects_to_port(int type, const char *port) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)number(port)), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    return connects(AF_INET, type, &address, sizeof address);
}

static int connects_to_name(const char *name, bool is_abstract) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t size = strnlen(name, sizeof address.sun_path - 1);
    memcpy(address.sun_path + is_abstract, name, size);
    return connects(AF_UNIX, SOCK_STREAM, &address, offsetof(struct sockaddr_un, sun_path) + is_abstract + size);
}

static int binds_to_path(const char *path) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    memcpy(address.sun_path, path, strnlen(path, sizeof address.sun_path - 1));
    unlink(path);
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    return closing(fd, fd < 0 ? -1 : bind(fd, (struct sockaddr *)&address, sizeof address));
}

static int makes_pair(int type) {
    int ends[2];
    return socketpair(AF_UNIX, type, 0, ends) < 0 ? -1 : closing(ends[0], close(ends[1]));
}

/* An address without a name makes Linux choose a free abstract one. */
static int binds_pair(void) {
    const struct sockaddr any = {.sa_family = AF_UNIX};
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) < 0)
        return -1;
    return closing(ends[0], closing(ends[1], bind(ends[0], &any, sizeof any.sa_family)));
}

static int sets_owner(int process) {
    int ends[2];
    return pipe(ends) < 0 ? -1 : closing(ends[0], closing(ends[1], fcntl(ends[0], F_SETOWN, process)));
}

/* ---- processes and memory ---- */

static int forks(void) {
    pid_t child = fork();
    if (child == 0)
        _exit(0);
    return child < 0 ? -1 : waitpid(child, NULL, 0);
}

/* The file is not executable, so the kernel itself answers EACCES. */
static int reaches_exec(char *path) {
    execv(path, (char *[]){path, NULL});
    return errno == EACCES ? 0 : -1;
}

static int sets_limit(int process) {
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) < 0 ? -1 : prlimit(process, RLIMIT_NOFILE, &limit, NULL);
}

static int sets_policy(int policy) {
    errno = pthread_setschedparam(pthread_self(), policy, &(struct sched_param){0});
    return errno ? -1 : 0;
}

static int maps(int megabytes, int sharing) {
    size_t size = (size_t)megabytes << 20;
    void *memory = mmap(NULL, size, PROT_READ, sharing | MAP_ANONYMOUS, -1, 0);
    return memory == MAP_FAILED ? -1 : munmap(memory, size);
}

static void *wait_for(void *lock) {
    pthread_mutex_lock(lock);
    pthread_mutex_unlock(lock);
    return NULL;
}

static int starts_threads(int wanted, bool keeps_them) {
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static pthread_t threads[2000];
    pthread_attr_t small;
    int count = 0, error = 0;
    pthread_attr_init(&small);
    pthread_attr_setstacksize(&small, 256 << 10);
    pthread_mutex_lock(&lock);
    while (count < wanted && !(error = pthread_create(&threads[count], &small, wait_for, &lock)))
        count++;
    if (keeps_them)
        pause();
    pthread_mutex_unlock(&lock);
    while (count > 0)
        pthread_join(threads[--count], NULL);
    pthread_attr_destroy(&small);
    errno = error;
    return error ? -1 : 0;
}

static int has_variable(const char *name) {
    errno = ENOENT;
    return getenv(name) ? 0 : -1;
}

/* ---- the C library's own files ---- */

static int converts_from(const char *character_set) {
    iconv_t converter = iconv_open("UTF-8", character_set);
    return (intptr_t)converter == -1 ? -1 : iconv_close(converter);
}

static int differs_from_utc(const char *zone) {
    setenv("TZ", zone, 1);
    tzset();
    return timezone != 0 ? 0 : -1;
}

/* ---- requests ---- */

#define ATTEMPT(name, action) \
    if (strcmp(what, name) == 0) \
    return (int)(action)

static int attempt(const char *what, char *target) {
    ATTEMPT("read", opens(target, O_RDONLY, 0));
    ATTEMPT("write", opens(target, O_WRONLY, 0));
    ATTEMPT("create", opens(target, O_WRONLY | O_CREAT, 0600) < 0 ? -1 : unlink(target));
    ATTEMPT("create_setuid", opens(target, O_WRONLY | O_CREAT, 04600) < 0 ? -1 : unlink(target));
    ATTEMPT("empty", opens(target, O_RDONLY | O_TRUNC, 0));
    ATTEMPT("truncate", truncate(target, 0));
    ATTEMPT("remove", unlink(target) < 0 ? -1 : opens(target, O_WRONLY | O_CREAT, 0600));
    ATTEMPT("mkdir", mkdir(target, 0700) < 0 ? -1 : rmdir(target));
    ATTEMPT("rename", moves(target, rename));
    ATTEMPT("symlink", symlink("nothing", target) < 0 ? -1 : unlink(target));
    ATTEMPT("fifo", mkfifo(target, 0600) < 0 ? -1 : unlink(target));
    ATTEMPT("chmod", chmod(target, 0600));
    ATTEMPT("fchmod", changes_mode_of_open_file(target));
    ATTEMPT("chown", chown(target, getuid(), getgid()));
    ATTEMPT("touch", utimensat(AT_FDCWD, target, NULL, 0));
    ATTEMPT("xattr", setxattr(target, "user.test", "", 0, 0) < 0 && errno != ENOTSUP ? -1 : 0);
    ATTEMPT("tcp", connects_to_port(SOCK_STREAM, target));
    ATTEMPT("udp", connects_to_port(SOCK_DGRAM, target));
    ATTEMPT("unix", connects_to_name(target, false));
    ATTEMPT("abstract", connects_to_name(target, true));
    ATTEMPT("unix_socket", closing(socket(AF_UNIX, SOCK_STREAM, 0), 0));
    ATTEMPT("datagram_pair", makes_pair(SOCK_DGRAM));
    ATTEMPT("stream_pair", makes_pair(SOCK_STREAM));
    ATTEMPT("bind", binds_pair());
    ATTEMPT("bind_path", binds_to_path(target));
    ATTEMPT("fork", forks());
    ATTEMPT("exec", reaches_exec(target));
    ATTEMPT("signal", kill(number(target), 0));
    ATTEMPT("signal_thread", syscall(SYS_tkill, number(target), 0));
    ATTEMPT("signal_self", kill(getpid(), 0) < 0 ? -1 : syscall(SYS_tkill, syscall(SYS_gettid), 0));
    ATTEMPT("set_owner", sets_owner(number(target)));
    ATTEMPT("set_limit", sets_limit(number(target)));
    ATTEMPT("ordinary_policy", sets_policy(SCHED_OTHER));
    ATTEMPT("batch_policy", sets_policy(SCHED_BATCH));
    ATTEMPT("set_group", setpgid(0, 0));
    ATTEMPT("outlive", prctl(PR_SET_PDEATHSIG, 0));
    ATTEMPT("memfd", closing(memfd_create("test", 0), 0));
    ATTEMPT("map", maps(number(target), MAP_PRIVATE));
    ATTEMPT("map_shared", maps(number(target), MAP_SHARED));
    ATTEMPT("threads", starts_threads(number(target), false));
    ATTEMPT("keep_threads", starts_threads(number(target), true));
    ATTEMPT("character_set", converts_from(target));
    ATTEMPT("locale", setlocale(LC_CTYPE, target) ? 0 : -1);
    ATTEMPT("time_zone", differs_from_utc(target));
    ATTEMPT("variable", has_variable(target));
    abort();
}

const char *attempt_here(const char *request) {
    char what[32] = "", target[REQUEST_BYTES] = "";
    sscanf(request, "%31s %1023[^|]", what, target);
    if (attempt(what, target) >= 0)
        return "ok";
    switch (errno) {
    case EACCES:
        return "eacces";
    case EPERM:
        return "eperm";
    case ENOMEM:
        return "enomem";
    case ENOENT:
        return "enoent";
    case EAGAIN:
        return "eagain";
    case ENOSYS:
        return "enosys";
    default:
        return strerror(errno);
    }
}

static void *run(void *request) {
    return (void *)attempt_here(request);
}

const char *attempt_in_thread(const char *request) {
    pthread_t thread;
    void *outcome;
    return pthread_create(&thread, NULL, run, (void *)request) == 0 && pthread_join(thread, &outcome) == 0 ? outcome : "no_thread";
}

static char outcomes[4096];

static __attribute__((constructor)) void when_loaded(void) {
    size_t size = 0;
    for (const char *next = getenv("TEST_ATTEMPTS"); next && size < sizeof outcomes; next = strchr(next + 1, '|'))
        size += (size_t)snprintf(outcomes + size, sizeof outcomes - size, "%s ", attempt_here(next + 1));
}

const char *attempts_of_constructor(void) {
    return outcomes;
}
