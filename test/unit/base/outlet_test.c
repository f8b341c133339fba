/* Writing to a reader that has stalled never blocks, never splits a line, and leaves the shared descriptor's flags unchanged. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <pty.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/outlet.h"

enum { MORE_THAN_FITS = 1000 * 1000 };

struct text {
    char *at;
    size_t size;
};

static void append(struct text *text, const char *more, size_t size) {
    text->at = realloc(text->at, text->size + size + 1);
    assert_non_null(text->at);
    memcpy(text->at + text->size, more, size);
    text->size += size;
}

/* Writes lines until the outlet is full. `sent` collects the accepted ones. */
static void fill(struct outlet *outlet, struct text *sent) {
    for (unsigned i = 0; i < MORE_THAN_FITS; i++) {
        char line[200];
        int size = snprintf(line, sizeof line, "%0*u\n", (int)(i % 150) + 8, i);
        if (!outlet_line(outlet, line, (size_t)size)) {
            assert_int_equal(errno, EAGAIN);
            return;
        }
        append(sent, line, (size_t)size);
    }
    fail_msg("it is never full");
}

/* Reads the given number of bytes. A terminal turns each \n into \r\n. */
static void drain(int reader, struct text *seen, size_t size) {
    char part[4096];
    while (seen->size < size) {
        ssize_t count = read(reader, part, sizeof part);
        size_t kept = 0;
        assert_true(count > 0);
        for (ssize_t i = 0; i < count; i++)
            if (part[i] != '\r')
                part[kept++] = part[i];
        append(seen, part, kept);
    }
}

static void check(struct outlet *outlet, int reader) {
    struct text sent = {0}, seen = {0};
    int flags = fcntl(outlet->fd, F_GETFL);
    for (int round = 0; round < 3; round++) {
        fill(outlet, &sent);
        assert_int_equal(fcntl(outlet->fd, F_GETFL), flags); /* other users of the descriptor still block */
        drain(reader, &seen, sent.size - outlet->rest_size);
    }
    assert_true(outlet_line(outlet, "end\n", 4));
    append(&sent, "end\n", 4);
    drain(reader, &seen, sent.size);
    assert_int_equal(seen.size, sent.size);
    assert_memory_equal(seen.at, sent.at, sent.size);
    free(sent.at);
    free(seen.at);
    outlet_close(outlet);
}

static void a_terminal(void **state) {
    (void)state;
    int reader, writer;
    assert_int_equal(openpty(&reader, &writer, NULL, NULL, NULL), 0);
    struct outlet outlet = {.fd = writer};
    check(&outlet, reader);
    /* Simulate a descriptor that belongs to another user, and so cannot be reopened. */
    outlet_open(&outlet, writer);
    assert_true(outlet.own >= 0);
    close(outlet.own);
    outlet.own = -1;
    check(&outlet, reader);
    close(writer);
    close(reader);
}

static void a_pipe(void **state) {
    (void)state;
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    struct outlet outlet = {.fd = ends[1]};
    check(&outlet, ends[0]);
    close(ends[0]);
    close(ends[1]);
}

static void a_socket(void **state) {
    (void)state;
    int ends[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    struct outlet outlet = {.fd = ends[1]};
    check(&outlet, ends[0]);
    close(ends[0]);
    assert_false(outlet_line(&outlet, "x\n", 2)); /* and no SIGPIPE */
    assert_int_equal(errno, EPIPE);
    outlet_close(&outlet);
    close(ends[1]);
}

static void a_closed_one(void **state) {
    (void)state;
    struct outlet outlet = {.fd = -1};
    assert_int_equal(outlet_write(&outlet, "x", 1), -1);
    outlet_close(&outlet);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_terminal),
        cmocka_unit_test(a_pipe),
        cmocka_unit_test(a_socket),
        cmocka_unit_test(a_closed_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
