/*
 * nif/main: starts and stops hermod-nif, and dispatches the frames from the VM.
 */
#include <errno.h>
#include <locale.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/platform.h"
#include "worker/child_crash.h"
#include "worker/child_life.h"
#include "nif/call_sockets.h"
#include "nif/fatal.h"
#include "nif/freeze.h"
#include "nif/idle.h"
#include "nif/library.h"
#include "nif/link.h"
#include "nif/listener.h"
#include "nif/messages.h"
#include "nif/monitors.h"
#include "nif/questions.h"
#include "nif/schedulers.h"

#define LOCAL "unix:"

enum { EXIT_USAGE = 2 };

/* The watchdog decides how long a graceful stop may take. */
static void *obey(void *unused) {
    unsigned number = 0;
    int order;
    while ((order = child_life_next_order()) != CHILD_PARENT_GONE && order != 'k') {
        if (order == 'q' && !link_shut_down())
            _exit(EXIT_SUCCESS);
        if (order == ORDER_FREEZE) {
            freeze_request((pid_t)number);
            return unused;
        }
        number = order >= '0' && order <= '9' ? 10 * number + (unsigned)(order - '0') : 0;
    }
    kill(-getpid(), SIGKILL); /* the watchdog was killed, so nobody else ends the process group */
    kill(getpid(), SIGKILL);
    return unused;
}

static void take_releases(struct reader *rest) {
    while (reader_left(rest) >= 2 * sizeof(uint64_t)) {
        uint64_t number = reader_u64(rest);
        exports_release(number, reader_u64(rest));
    }
    idle_note_work();
}

static void take_abandoned_call(struct reader *rest) {
    uint64_t id = reader_u64(rest);
    call_sockets_take_back(id, reader_u64(rest));
}

static void take_frame(struct in_frame *frame) {
    switch (reader_u8(&frame->rest)) {
    case 'L':
        jobs_add(library_new_load_job(frame));
        break;
    case 'D':
        messages_end_permits();
        jobs_add(monitors_new_down_job(reader_u64(&frame->rest)));
        break;
    case 'A':
        questions_take_answer(reader_u64(&frame->rest), frame);
        break;
    case 'N':
        questions_take_refusal(reader_u64(&frame->rest));
        break;
    case 'F':
        take_releases(&frame->rest);
        break;
    case 'T':
        take_abandoned_call(&frame->rest);
        break;
    default:
        nif_fatal("the VM has sent an unknown frame");
    }
}

static void *read_connection(void *listener_name) {
    const char *name = listener_name;
    child_crash_watch_thread();
    link_read_all(take_frame);
    if (name[0] != '@')
        unlink(name);
    if (freeze_is_requested()) {
        questions_close();
        return NULL;
    }
    call_sockets_stop();
    questions_close();
    library_halt();
}

static void accept_call_sockets(void) {
    uint16_t index;
    for (int fd; (fd = nif_listener_accept_call_socket(&index)) >= 0;) {
        struct call_thread *thread = call_sockets_thread(index);
        if (thread && nif_listener_confirm_call_socket(fd))
            call_sockets_serve(thread, fd);
        else
            close(fd);
    }
}

static int fail(const char *what, int error) {
    fprintf(stderr, "hermod-nif: cannot %s: %s\n", what, strerror(error));
    return EXIT_FAILURE;
}

/* Returns EXIT_SUCCESS when the worker has to become a template. */
static int serve(char *name, const char *cookie) {
    if (!nif_listener_open(name, cookie))
        return fail("listen", errno);
    child_life_report_ready();
    link_open(nif_listener_accept_connection());
    int error = jobs_start();
    if (!error)
        error = idle_start();
    if (!error)
        error = scheduler_start(read_connection, name);
    if (error)
        return fail("start a thread", error);
    accept_call_sockets();
    return freeze_is_requested() ? EXIT_SUCCESS : fail("listen", ESHUTDOWN);
}

int main(int argc, char **argv) {
    static char cookie[NIF_COOKIE_MAX_BYTES + 1];
    const char *given = getenv("HERMOD_COOKIE");
    if (argc != 3 || strcmp(argv[1], "--listen") != 0 || strncmp(argv[2], LOCAL, strlen(LOCAL)) != 0 || !given || !*given || strlen(given) >= sizeof cookie) {
        fputs("hermod-nif runs a NIF library for an application, which starts it.\nusage: HERMOD_COOKIE=... hermod-nif --listen unix:ADDRESS\n", stderr);
        return EXIT_USAGE;
    }
    char *name = argv[2] + strlen(LOCAL);
    strcpy(cookie, given);
    child_life_wipe_cookie();
    unsetenv("RUSTLER_BEAM_LIBRARY_PATH"); /* otherwise Rustler looks for enif_* in the VM's executable */
    setlocale(LC_CTYPE, "");               /* as the VM does */
    int error = child_life_begin(true, obey);
    if (error)
        return fail("start a thread", error);
    child_life_ignore_sigterm();
    if (serve(name, cookie) != EXIT_SUCCESS)
        return EXIT_FAILURE;

    platform_wipe(cookie, sizeof cookie);
    struct fork_identity *identity = freeze_and_fork();
    error = child_life_resume();
    return error ? fail("start a thread", error) : serve(identity->listen + strlen(LOCAL), identity->cookie);
}
