/*
 * nif/main: starts and stops hermod-nif, and dispatches the frames from the VM.
 */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "worker/child_life.h"
#include "base/platform.h"
#include "nif/calls.h"
#include "nif/fatal.h"
#include "nif/library.h"
#include "nif/listener.h"
#include "nif/monitors.h"
#include "nif/questions.h"
#include "nif/shared.h"

#define LOCAL "unix:"

enum { EXIT_USAGE = 2, KEPT_MEMORY_BYTES = 32 << 20 };

/* The watchdog decides how long a graceful stop may take. */
static void *obey(void *unused) {
    int order;
    while ((order = child_life_next_order()) != CHILD_PARENT_GONE && order != 'k')
        if (order == 'q' && !link_shut_down())
            _exit(EXIT_SUCCESS);
    kill(-getpid(), SIGKILL); /* the watchdog was killed, so nobody else ends the process group */
    kill(getpid(), SIGKILL);
    return unused;
}

static void take_releases(struct reader *rest) {
    while (reader_left(rest) >= 2 * sizeof(uint64_t)) {
        uint64_t number = reader_u64(rest);
        resource_return_exports(number, reader_u64(rest));
    }
}

/* Returns NULL if the frame needs none of the library's code. */
static struct job *take_frame(struct link_frame *frame) {
    switch (reader_u8(&frame->rest)) {
    case 'L':
        return library_new_load_job(frame);
    case 'C':
        return calls_new_job(frame, false);
    case 'D':
        return monitors_new_down_job(reader_u64(&frame->rest));
    case 'A':
        questions_take_answer(frame);
        return NULL;
    case 'F':
        take_releases(&frame->rest);
        return NULL;
    default:
        nif_fatal("the VM has sent an unknown frame");
    }
}

static struct job *read_job(void) {
    struct link_frame frame;
    while (link_read(&frame)) {
        struct job *job = take_frame(&frame);
        counted_release(&frame.memory->counted);
        if (job)
            return job;
    }
    questions_close();
    library_halt();
}

static int fail(const char *what, int error) {
    fprintf(stderr, "hermod-nif: cannot %s: %s\n", what, strerror(error));
    return EXIT_FAILURE;
}

int main(int argc, char **argv) {
    char cookie[NIF_COOKIE_MAX_BYTES + 1];
    const char *given = getenv("HERMOD_COOKIE");
    if (argc != 3 || strcmp(argv[1], "--listen") != 0 || strncmp(argv[2], LOCAL, strlen(LOCAL)) != 0 || !given || !*given || strlen(given) >= sizeof cookie) {
        fputs("hermod-nif runs a NIF library for an application, which starts it.\nusage: HERMOD_COOKIE=... hermod-nif --listen unix:ADDRESS\n", stderr);
        return EXIT_USAGE;
    }
    const char *name = argv[2] + strlen(LOCAL);
    strcpy(cookie, given);
    child_life_wipe_cookie();
    unsetenv("RUSTLER_BEAM_LIBRARY_PATH"); /* otherwise Rustler looks for enif_* in the VM's executable */
    platform_keep_memory(KEPT_MEMORY_BYTES);
    int error = child_life_begin(true, obey);
    if (error)
        return fail("start a thread", error);
    error = shared_start();
    if (error)
        return fail("start a thread", error);
    int listener = nif_listener_open(name);
    if (listener < 0)
        return fail("listen", errno);
    child_life_report_ready();
    int fd = nif_listener_accept(listener, name, cookie);
    if (fd < 0)
        return fail("accept the VM's connection", errno);
    platform_wipe(cookie, sizeof cookie);
    link_open(fd);
    jobs_start(read_job);
    for (;;)
        pause();
}
