/*
 * A library for LD_PRELOAD that lets one call fail. ./run describes its variables.
 *
 * The daemons of a sweep share the file `state`. While it is armed, the first call with a new call stack fails.
 * The library then prints "FAULT key function error frames..." on standard error.
 */
#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <inttypes.h>
#include <link.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum { MAX_KEYS = 65536, MAX_FRAMES = 40, PRINTED_FRAMES = 5, PARTIAL = -1 /* in place of an error: a short read or write */ };
enum fault_kind { FAULT_MEMORY, FAULT_SYSTEM };

static struct {
    atomic_bool is_armed; /* fault_sweep.erl writes this byte */
    _Atomic uint64_t keys[MAX_KEYS];
} *state;

static struct {
    enum fault_kind kind;
    long depth;
    bool includes_libraries;
    uint64_t only_key;
    uintptr_t program_begin, program_size;
} setup;

static __thread bool is_deciding __attribute__((tls_model("initial-exec")));

/* The first object is the program. */
static int setup_find_program(struct dl_phdr_info *object, size_t size, void *arg) {
    (void)size, (void)arg;
    setup.program_begin = object->dlpi_addr;
    for (int i = 0; i < object->dlpi_phnum; i++)
        if (object->dlpi_phdr[i].p_type == PT_LOAD)
            setup.program_size = object->dlpi_phdr[i].p_vaddr + object->dlpi_phdr[i].p_memsz;
    return 1;
}

__attribute__((constructor)) static void setup_read(void) {
    void *frame;
    backtrace(&frame, 1); /* loads the unwinder, which allocates */
    dl_iterate_phdr(setup_find_program, NULL);
    setup.kind = strcmp(getenv("FAULT_KIND") ?: "", "system") == 0 ? FAULT_SYSTEM : FAULT_MEMORY;
    setup.includes_libraries = setup.kind == FAULT_SYSTEM || getenv("FAULT_LIBRARIES");
    setup.depth = strtol(getenv("FAULT_DEPTH") ?: "1", NULL, 10);
    setup.only_key = strtoull(getenv("FAULT_ONLY") ?: "0", NULL, 16);
    int fd = open("state", O_RDWR);
    state = mmap(NULL, sizeof *state, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (state == MAP_FAILED)
        abort();
    close(fd);
    unsetenv("LD_PRELOAD");
}

/* ---- choosing the call ---- */

static bool address_is_in_program(const void *address) {
    return (uintptr_t)address - setup.program_begin < setup.program_size;
}

static uint64_t key_mix(uint64_t key, uint64_t value) {
    return (key + value) * 0x9e3779b97f4a7c15;
}

/* Returns false if the key has had its fault. */
static bool key_claim(uint64_t key) {
    for (uint64_t slot = key >> 32;; slot++) {
        uint64_t found = 0;
        if (atomic_compare_exchange_strong(&state->keys[slot % MAX_KEYS], &found, key) || found == key)
            return found == 0;
    }
}

/* Collects the program's own frames, as offsets for addr2line. */
static int stack_read(uintptr_t offsets[MAX_FRAMES]) {
    void *frames[MAX_FRAMES];
    int total = backtrace(frames, MAX_FRAMES), count = 0;
    for (int i = 0; i < total; i++)
        if (address_is_in_program(frames[i]))
            offsets[count++] = (uintptr_t)frames[i] - setup.program_begin - 1;
    return count;
}

static void fault_print(uint64_t key, const char *function, int error, const uintptr_t offsets[], int count) {
    char line[256];
    int size = sprintf(line, "FAULT %" PRIx64 " %s %s", key, function, error == PARTIAL ? "partial" : strerrorname_np(error));
    for (int i = 0; i < count && i < PRINTED_FRAMES; i++)
        size += sprintf(line + size, " %" PRIxPTR, offsets[i]);
    dprintf(STDERR_FILENO, "%s\n", line);
}

/* Returns the first of the errors that this call stack has not had, or 0. The list ends with 0. */
static int fault_choose(enum fault_kind kind, const void *caller, const char *function, const int *errors) {
    if (!state || !state->is_armed || is_deciding || kind != setup.kind || !(setup.includes_libraries || address_is_in_program(caller)))
        return 0;
    is_deciding = true;
    uintptr_t offsets[MAX_FRAMES];
    int saved_errno = errno, error = 0, count = stack_read(offsets);
    uint64_t stack = (uintptr_t)caller & 0xfff; /* in a library, only these bits are the same in each run */
    for (int i = 0; i < count && i < setup.depth; i++)
        stack = key_mix(stack, offsets[i]);
    for (; count && *errors && !error; errors++) {
        uint64_t key = key_mix(stack, (uint64_t)*errors);
        if ((!setup.only_key || key == setup.only_key) && key_claim(key)) {
            state->is_armed = false;
            error = *errors;
            fault_print(key, function, error, offsets, count);
        }
    }
    is_deciding = false;
    errno = saved_errno;
    return error;
}

/* ---- the replaced functions ---- */

static bool descriptor_is_socket(int fd) {
    struct stat status;
    return setup.kind == FAULT_SYSTEM && fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode);
}

/* The kernel gives EPIPE and ETIMEDOUT only for a connection that has ended. */
static ssize_t socket_fail(int fd, int error) {
    if (error == EPIPE || error == ETIMEDOUT)
        shutdown(fd, SHUT_RDWR);
    errno = error;
    return -1;
}

static ssize_t socket_send_half(int fd, const void *bytes, size_t size) {
    return sendto(fd, bytes, (size + 1) / 2, MSG_NOSIGNAL, NULL, 0);
}

/* `failure` is the result of a failed call, and can use `error`. The last arguments are the possible errors. */
#define REPLACE(kind, type, name, parameters, arguments, may_fail, failure, ...)                                    \
    type name parameters {                                                                                          \
        static type(*real) parameters;                                                                              \
        if (!real)                                                                                                  \
            real = dlsym(RTLD_NEXT, #name);                                                                         \
        int error = (may_fail) ? fault_choose(kind, __builtin_return_address(0), #name, (int[]){__VA_ARGS__, 0}) : 0; \
        if (error > 0)                                                                                              \
            errno = error;                                                                                          \
        return error ? (failure) : real arguments;                                                                  \
    }
#define ALLOCATION(type, name, parameters, arguments, failure) REPLACE(FAULT_MEMORY, type, name, parameters, arguments, true, failure, ENOMEM)
#define SYSTEM_CALL(name, parameters, arguments, ...) REPLACE(FAULT_SYSTEM, int, name, parameters, arguments, true, -1, __VA_ARGS__)
#define TRANSFER(name, parameters, arguments, partial, ...)                                                                              \
    REPLACE(FAULT_SYSTEM, ssize_t, name, parameters, arguments, descriptor_is_socket(fd), error == PARTIAL ? partial : socket_fail(fd, error), \
            PARTIAL, EINTR, EAGAIN, __VA_ARGS__)
#define INPUT(name, parameters, arguments, partial) TRANSFER(name, parameters, arguments, partial, ENOMEM, ETIMEDOUT)
#define OUTPUT(name, parameters, arguments, bytes, size) TRANSFER(name, parameters, arguments, socket_send_half(fd, bytes, size), ENOBUFS, EPIPE)

ALLOCATION(void *, malloc, (size_t size), (size), NULL)
ALLOCATION(void *, calloc, (size_t count, size_t size), (count, size), NULL)
ALLOCATION(void *, realloc, (void *old, size_t size), (old, size), NULL)
ALLOCATION(void *, aligned_alloc, (size_t alignment, size_t size), (alignment, size), NULL)
ALLOCATION(int, posix_memalign, (void **result, size_t alignment, size_t size), (result, alignment, size), ENOMEM)
ALLOCATION(char *, strdup, (const char *text), (text), NULL)
ALLOCATION(char *, strndup, (const char *text, size_t size), (text, size), NULL)
ALLOCATION(void *, mmap, (void *at, size_t size, int access, int flags, int fd, off_t offset), (at, size, access, flags, fd, offset), MAP_FAILED)

INPUT(read, (int fd, void *bytes, size_t size), (fd, bytes, size), real(fd, bytes, size > 0))
INPUT(recv, (int fd, void *bytes, size_t size, int flags), (fd, bytes, size, flags), real(fd, bytes, size > 0, flags))
INPUT(readv, (int fd, const struct iovec *parts, int count), (fd, parts, count), read(fd, parts->iov_base, 1))
OUTPUT(write, (int fd, const void *bytes, size_t size), (fd, bytes, size), bytes, size)
OUTPUT(send, (int fd, const void *bytes, size_t size, int flags), (fd, bytes, size, flags), bytes, size)
OUTPUT(writev, (int fd, const struct iovec *parts, int count), (fd, parts, count), parts->iov_base, parts->iov_len)
OUTPUT(sendmsg, (int fd, const struct msghdr *message, int flags), (fd, message, flags), message->msg_iov->iov_base, message->msg_iov->iov_len)

SYSTEM_CALL(accept4, (int fd, __SOCKADDR_ARG address, socklen_t *size, int flags), (fd, address, size, flags),
            EINTR, EAGAIN, EMFILE, ENFILE, ENOBUFS, ECONNABORTED, EPERM)
SYSTEM_CALL(connect, (int fd, __CONST_SOCKADDR_ARG address, socklen_t size), (fd, address, size), EADDRNOTAVAIL, EPERM, ENETUNREACH, EAGAIN)
SYSTEM_CALL(socket, (int family, int type, int protocol), (family, type, protocol), EMFILE, ENFILE, ENOBUFS)
SYSTEM_CALL(socketpair, (int family, int type, int protocol, int fds[2]), (family, type, protocol, fds), EMFILE)
SYSTEM_CALL(getpeername, (int fd, __SOCKADDR_ARG address, socklen_t *size), (fd, address, size), ENOTCONN)
SYSTEM_CALL(setsockopt, (int fd, int level, int name, const void *value, socklen_t size), (fd, level, name, value, size), ENOPROTOOPT)
SYSTEM_CALL(eventfd, (unsigned count, int flags), (count, flags), EMFILE)
SYSTEM_CALL(timerfd_create, (int clock, int flags), (clock, flags), EMFILE)
SYSTEM_CALL(epoll_create1, (int flags), (flags), EMFILE)
SYSTEM_CALL(pipe2, (int fds[2], int flags), (fds, flags), EMFILE)
SYSTEM_CALL(epoll_wait, (int fd, struct epoll_event *events, int count, int timeout_ms), (fd, events, count, timeout_ms), EINTR)
SYSTEM_CALL(poll, (struct pollfd *fds, nfds_t count, int timeout_ms), (fds, count, timeout_ms), EINTR)
REPLACE(FAULT_SYSTEM, int, epoll_ctl, (int set, int change, int fd, struct epoll_event *event), (set, change, fd, event), change == EPOLL_CTL_ADD, -1, ENOSPC)
REPLACE(FAULT_SYSTEM, FILE *, fopen, (const char *path, const char *mode), (path, mode), true, NULL, EMFILE)
REPLACE(FAULT_SYSTEM, int, pthread_create, (pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *arg),
        (thread, attributes, run, arg), true, error, EAGAIN)
