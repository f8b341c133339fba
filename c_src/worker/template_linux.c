/*
 * A watchdog has to be its worker's parent. So the template starts a process that first forks the worker, and then
 * runs hermod-watchdog. That process comes from vfork, so the page tables are copied only once.
 */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/platform.h"
#include "worker/child_life.h"
#include "worker/sandbox/enter.h"
#include "worker/template.h"
#include "worker/temporary_descriptor.h"

enum { THREAD_EXIT_MS = 200, RETRY_MS = 10, EXIT_CANNOT_RUN = 127 };
enum { TEMPLATE_SOCKETS = 2, FORK_SOCKETS = 2 }; /* the control socket, and the listener or the start socket */
enum { WATCHDOG_END, FORK_END };

/* What connects a fork's watchdog to the VM and to the fork. A descriptor that is not open is -1. */
struct channels {
    int vm, control[2], output[2], start[2];
};

static struct {
    int listener;
    char watchdog[PATH_MAX];
    sigset_t signal_mask; /* this and the next are restored in each fork */
    struct sigaction on_child;
} template;

/* ---- becoming a template ---- */

static bool has_one_thread(void) {
    struct stat threads; /* the folder has two links, and one for each thread */
    return stat("/proc/self/task", &threads) == 0 && threads.st_nlink == 3;
}

/* The kernel still lists a thread for a moment after it was joined. */
static bool await_one_thread(void) {
    for (int ms = 0; ms < THREAD_EXIT_MS && !has_one_thread(); ms++)
        poll(NULL, 0, 1);
    return has_one_thread();
}

/* The watchdog has made this process adopt its orphaned descendants. */
static bool has_descendants(void) {
    pid_t child;
    while ((child = waitpid(-1, NULL, WNOHANG)) > 0)
        continue;
    return child == 0;
}

/* A sandbox forbids new sockets, but an open one can send to any address. Returns -1 on failure. */
static int count_sockets(void) {
    DIR *descriptors = opendir("/proc/self/fd");
    if (!descriptors)
        return -1;
    int count = 0;
    for (const struct dirent *entry; (entry = readdir(descriptors));) {
        struct stat file;
        if (entry->d_name[0] != '.' && fstat((int)strtol(entry->d_name, NULL, 10), &file) == 0)
            count += S_ISSOCK(file.st_mode);
    }
    closedir(descriptors);
    return count;
}

/* The kernel chooses an abstract name of five hexadecimal digits: unix(7). */
static bool template_listen(struct sockaddr_un *address) {
    socklen_t size = sizeof *address;
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    template.listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    return template.listener >= 0 && bind(template.listener, (struct sockaddr *)address, sizeof(sa_family_t)) == 0 &&
           listen(template.listener, SOMAXCONN) == 0 &&
           getsockname(template.listener, (struct sockaddr *)address, &size) == 0;
}

static void template_begin(void) {
    struct sockaddr_un address;
    char parent[32];
    sigset_t all;
    child_life_suspend();
    snprintf(parent, sizeof parent, "/proc/%d/exe", (int)getppid());
    if (!realpath(parent, template.watchdog))
        template_refuse("the template cannot find its watchdog in /proc");
    if (!await_one_thread())
        template_refuse("the library has started threads");
    if (has_descendants())
        template_refuse("the library has started a process");
    if (!template_listen(&address))
        template_refuse("the template cannot open a socket");
    if (count_sockets() != TEMPLATE_SOCKETS)
        child_life_report(WATCHDOG_HAS_SOCKET, "");
    fflush(NULL); /* otherwise each fork would write what is buffered */
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &template.signal_mask);
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = SIG_IGN}, &template.on_child); /* reaps the watchdogs */
    child_life_report(WATCHDOG_TEMPLATE, address.sun_path + 1);
}

/* Returns the VM's next connection. Exits when the watchdog gives any order, or is gone. */
static int template_accept(pid_t vm) {
    for (;;) {
        if (!child_life_await_readable(template.listener))
            _exit(EXIT_SUCCESS);
        struct ucred peer;
        socklen_t size = sizeof peer;
        int fd = accept4(template.listener, NULL, NULL, SOCK_CLOEXEC);
        if (fd < 0)
            poll(NULL, 0, RETRY_MS);
        else if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && peer.pid == vm)
            return fd;
        else
            close(fd);
    }
}

/* ---- forking ---- */

static bool channels_open(struct channels *channels, int vm) {
    *channels = (struct channels){vm, {-1, -1}, {-1, -1}, {-1, -1}};
    return socketpair(AF_UNIX, SOCK_STREAM, 0, channels->control) == 0 && pipe(channels->output) == 0 &&
           socketpair(AF_UNIX, SOCK_STREAM, 0, channels->start) == 0;
}

static void channels_close(const struct channels *channels, int end) {
    const int fds[] = {channels->control[end], channels->output[end], channels->start[end],
                       end == WATCHDOG_END ? channels->vm : -1};
    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        if (fds[i] >= 0)
            close(fds[i]);
}

/* Runs in the template's memory while the template waits. Returns only in the fork. */
static __attribute__((noinline)) void fork_and_become_watchdog(const struct channels *channels) {
    signal(SIGCHLD, SIG_DFL);
    platform_adopt_orphans();
    setsid();
    pid_t worker = fork();
    if (worker == 0)
        return;
    char numbers[64];
    snprintf(numbers, sizeof numbers, FORK_ARGUMENT, (int)worker, channels->control[WATCHDOG_END],
             channels->output[WATCHDOG_END], channels->start[WATCHDOG_END]);
    channels_close(channels, FORK_END);
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
        dup2(channels->vm, fd);
    if (worker > 0)
        execl(template.watchdog, template.watchdog, "--adopt", numbers, (char *)NULL);
    _exit(EXIT_CANNOT_RUN);
}

/* Returns true in the fork. After a failure, the VM sees its connection close. */
static __attribute__((noinline)) bool template_fork(const struct channels *channels) {
    /* NOLINTBEGIN(*vfork,*Vfork): there is one thread, all signals are blocked, and fork restores its locks */
    if (vfork() != 0)
        return false;
    fork_and_become_watchdog(channels);
    return true;
    /* NOLINTEND(*vfork,*Vfork) */
}

/* ---- in the fork ---- */

/* Takes the socket. The sandbox would miss a thread or a socket from a library's pthread_atfork handler. */
static bool fork_enter_sandbox(int start) {
    const char *problem = NULL;
    if (!has_one_thread())
        problem = "starts a thread";
    else if (count_sockets() != FORK_SOCKETS)
        problem = "opens a socket";
    if (!problem)
        return prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && sandbox_enter_from(start);
    fprintf(stderr, "hermod: the library %s in each fork, so it cannot have both fork and sandbox\n", problem);
    return false;
}

static struct fork_identity *fork_begin(const struct channels *channels) {
    static struct fork_identity identity;
    int start = channels->start[FORK_END];
    setpgid(0, 0);
    close(template.listener);
    channels_close(channels, WATCHDOG_END);
    child_life_change_parent(channels->control[FORK_END], channels->output[FORK_END]);
    if (recv(start, &identity, sizeof identity, MSG_WAITALL) != sizeof identity)
        _exit(EXIT_CANNOT_RUN);
    if (!identity.has_sandbox)
        close(start);
    else if (!temporary_descriptor_open(identity.temporary) || !fork_enter_sandbox(start))
        _exit(EXIT_CANNOT_RUN);
    const char *temporary = getenv("TMPDIR"); /* some libraries refuse a link; the descriptor still serves a cached name */
    if (identity.has_sandbox && temporary && strcmp(temporary, TEMPORARY_DESCRIPTOR_PATH) == 0 && strcmp(identity.temporary, NO_TEMPORARY_FOLDER) != 0)
        setenv("TMPDIR", identity.temporary, 1);
    sigaction(SIGCHLD, &template.on_child, NULL);
    sigprocmask(SIG_SETMASK, &template.signal_mask, NULL);
    return &identity;
}

struct fork_identity *template_serve(pid_t vm) {
    template_begin();
    for (;;) {
        struct channels channels;
        if (channels_open(&channels, template_accept(vm)) && template_fork(&channels))
            return fork_begin(&channels);
        channels_close(&channels, WATCHDOG_END);
        channels_close(&channels, FORK_END);
    }
}
