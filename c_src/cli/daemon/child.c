#include "cli/daemon/child.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <hermod/error.h>

#include "base/platform.h"
#include "cli/daemon/child_fall.h"
#include "cli/program/complain.h"
#include "cli/watchdog/watchdog.h"
#include "node/worker.h"
#include "otp/typed/typed.h"
#include "services/services.h"

enum { GRACE_MS = 2000 };

/* ---- settings ---- */

char *child_getenv(const char *name) {
    return strcmp(name, "HERMOD_COOKIE") == 0 ? getenv(name) : NULL;
}

static int set(struct settings *settings, const char *name, const char *value, enum option_source source, char *why, size_t capacity) {
    return option_set(settings, option_find(name, strlen(name)), value, source, name, why, capacity);
}

int child_settings(struct settings *settings, char *why, size_t capacity) {
    static const struct {
        const char *name, *value;
    } given[] = {{"sname", "native@localhost"}, {"listen", "127.0.0.1"}, {"hidden", "true"},
                 {"connect-all", "false"},      {"no-epmd", "true"},     {"eval", "false"}};
    if (!settings->cookie)
        return complain(HM_EINVAL, why, capacity, "--child needs a cookie from the program that starts it, in $HERMOD_COOKIE");
    int error = 0;
    for (size_t i = 0; !error && i < sizeof given / sizeof *given; i++)
        error = set(settings, given[i].name, given[i].value, SOURCE_DEFAULT, why, capacity);
    /* As many as were given already, and all the others. */
    for (const char *const *service = services_names(); !error && *service; service++)
        error = set(settings, "without", *service, option_source(settings, "without"), why, capacity);
    return error;
}

/* ---- the parent ---- */

/* A process has one parent, and the thread that reads its orders runs until the end. */
static struct {
    int fd;
    bool is_watchdog;
    struct worker_orders orders;
} parent = {.orders = WORKER_ORDERS_INIT};

enum { ORDER_GONE = -1 };

/* The next byte from the parent, or ORDER_GONE. */
static int next_order(void) {
    for (;;) {
        struct pollfd input = {.fd = parent.fd, .events = POLLIN};
        unsigned char byte;
        poll(&input, 1, -1);
        ssize_t got = read(parent.fd, &byte, 1);
        if (got >= 0 || (errno != EINTR && errno != EAGAIN))
            return got > 0 ? byte : ORDER_GONE;
    }
}

/* Once: a second SIGTERM would end the program at once. */
static void stop_gracefully(bool *is_stopping) {
    if (!*is_stopping)
        kill(getpid(), SIGTERM);
    *is_stopping = true;
}

/* A thread of its own: the event loop is deaf while a handler runs, and some never return. How long a stop may take is up to the parent, as long as
 * there is one. */
static void *obey(void *arg) {
    bool is_stopping = false;
    uint64_t number = 0;
    int order;
    (void)arg;
    while ((order = next_order()) != ORDER_GONE && order != 'k') {
        if (order == 'q')
            stop_gracefully(&is_stopping);
        if (order == 'c')
            worker_cancel(&parent.orders, number);
        if (order == 'd')
            worker_demand(&parent.orders, number);
        number = order >= '0' && order <= '9' ? 10 * number + (uint64_t)(order - '0') : 0;
    }
    if (parent.is_watchdog) /* it was killed, so nobody else ends the process group */
        kill(-getpid(), SIGKILL);
    if (order == ORDER_GONE) {
        stop_gracefully(&is_stopping);
        usleep(GRACE_MS * 1000);
    }
    kill(getpid(), SIGKILL);
    return NULL;
}

/* Programs that a server starts, and code that reads standard input, get none of the parent's orders. */
static int take_input(void) {
    int taken = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (taken >= 0 && nothing >= 0)
        dup2(nothing, STDIN_FILENO);
    if (nothing >= 0)
        close(nothing);
    return taken >= 0 ? taken : STDIN_FILENO;
}

/* ---- signals ---- */

static void on_ignored_signal(int number) {
    (void)number;
}

/* With a handler, since exec resets handlers and keeps SIG_IGN. SIGINT is Ctrl-C in the terminal of the parent. */
static void ignore_signals(void) {
    static const int numbers[] = {SIGINT, SIGPIPE, SIGXFSZ};
    struct sigaction action = {.sa_handler = on_ignored_signal, .sa_flags = SA_RESTART};
    sigemptyset(&action.sa_mask);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        sigaction(numbers[i], &action, NULL);
}

/* In a copy that native code has forked, libevent's handler would stop the node instead of the copy. */
static void restore_signals(void) {
    static const int numbers[] = {SIGINT, SIGPIPE, SIGXFSZ, SIGTERM, SIGHUP};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        signal(numbers[i], SIG_DFL);
    child_fall_forget();
}

/* A signal that is sent to the copy right after fork waits until it has its default handlers. */
static _Thread_local sigset_t mask_before_fork;

static void before_fork(void) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &mask_before_fork);
}

static void after_fork(void) {
    pthread_sigmask(SIG_SETMASK, &mask_before_fork, NULL);
}

static void after_fork_in_copy(void) {
    restore_signals();
    after_fork();
}

/* ---- the start ---- */

int child_begin(const struct settings *settings) {
    sigset_t all, none;
    pthread_t thread;
    sigfillset(&all);
    sigemptyset(&none);
    setvbuf(stdout, NULL, _IOLBF, 0); /* or the last words before a crash are lost */
    signal(SIGTERM, SIG_DFL);         /* whatever the parent does with it */
    ignore_signals();
    parent.fd = take_input();
    parent.is_watchdog = settings->watched;
    pthread_sigmask(SIG_SETMASK, &all, NULL);
    int error = pthread_create(&thread, NULL, obey, NULL);
    pthread_sigmask(SIG_SETMASK, &none, NULL);
    if (error)
        return give_up(EXIT_FAILED, "--child: cannot start a thread: %s", strerror(error));
    pthread_detach(thread);
    pthread_atfork(before_fork, after_fork, after_fork_in_copy);
    platform_end_first(); /* and the parent starts another one */
    if (settings->watched)
        child_fall_watch(parent.fd, "\n" WATCHDOG_CRASH "\n");
    else
        child_fall_watch(STDERR_FILENO, "");
    return EXIT_FINE;
}

int child_keep_cookie(const char *cookie) {
    char *variable = getenv("HERMOD_COOKIE");
    if (variable) /* /proc/PID/environ shows these bytes also after unsetenv */
        platform_wipe(variable, strlen(variable));
    unsetenv("HERMOD_COOKIE");
    if (strcmp(cookie, "nocookie") == 0)
        return give_up(EXIT_USAGE, "a child refuses the cookie \"nocookie\", which anybody can guess: give it another one, or none for ~/.erlang.cookie");
    return EXIT_FINE;
}

int child_become_worker(hm_node *node) {
    worker_begin(node, &parent.orders);
    return typed_serve_vm(node) == HM_OK ? EXIT_FINE : give_up(EXIT_FAILED, "out of memory");
}

void child_report_ready(void) {
    static const char line[] = "\n" WATCHDOG_READY "\n";
    (void)!write(parent.fd, line, sizeof line - 1);
}
