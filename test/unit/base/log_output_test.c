#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <event2/event.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log_output.h"

enum { LINE_BYTES = 1024 };

static struct fixture {
    struct event_base *base;
    struct log_output output;
    int pipe[2];
    long sent, received, reported;
} it;

/* All lines have one size, so that the reader needs no buffer. */
static size_t format_padded(void *arg, char *line, size_t capacity, enum hm_log_level level, const char *id, const char *text) {
    return (size_t)snprintf(line, capacity, "%-*s\n", LINE_BYTES - 1, text);
}

static int setup(void **state) {
    it = (struct fixture){.base = event_base_new(), .output.format = format_padded};
    outlet_ignore_signals();
    assert_int_equal(pipe(it.pipe), 0);
    assert_int_equal(fcntl(it.pipe[0], F_SETFL, O_NONBLOCK), 0);
    it.output.outlet.fd = it.pipe[1];
    assert_true(log_output_open(&it.output, it.base));
    return 0;
}

static int teardown(void **state) {
    log_output_close(&it.output);
    event_base_free(it.base);
    close(it.pipe[0]);
    close(it.pipe[1]);
    return 0;
}

static void write_lines(int count) {
    for (int i = 0; i < count; i++) {
        char text[32];
        snprintf(text, sizeof text, "%ld", it.sent++);
        log_output_write(&it.output, HM_LOG_INFO, "test.line", text);
    }
}

/* Checks that the lines are in order, and that a report stands in each gap. */
static void read_lines(void) {
    char line[LINE_BYTES + 1] = "";
    while (read(it.pipe[0], line, LINE_BYTES) == LINE_BYTES) {
        long number = strtol(line, NULL, 10);
        if (strstr(line, "are missing"))
            it.reported += number;
        else
            assert_int_equal(number, it.reported + it.received++);
    }
}

static void read_until_idle(void) {
    do
        read_lines();
    while (event_base_loop(it.base, EVLOOP_ONCE) == 0);
    read_lines();
}

static void a_burst_waits_for_its_reader(void **state) {
    write_lines(1000);
    read_lines();
    write_lines(1000);
    read_until_idle();
    assert_int_equal(it.received, 2000);
}

static void a_full_queue_is_reported_without_a_further_line(void **state) {
    write_lines(2 * LOG_QUEUE_BYTES / LINE_BYTES);
    read_lines();
    write_lines(2000);
    read_until_idle();
    assert_true(it.reported > 0);
    assert_int_equal(it.received + it.reported, it.sent);
}

static void closing_writes_the_queue(void **state) {
    while (!it.output.queued_bytes)
        write_lines(1);
    read_lines();
    log_output_close(&it.output);
    read_lines();
    assert_int_equal(it.received, it.sent);
}

static void closing_gives_up_on_a_stalled_reader(void **state) {
    write_lines(2000);
    log_output_close(&it.output);
    read_lines();
    assert_int_equal(it.received + it.output.dropped, 2000);
}

/* Acts as a reader that makes room only when the output has given up on the burst. */
static size_t format_and_read(void *arg, char *line, size_t capacity, enum hm_log_level level, const char *id, const char *text) {
    read_lines();
    return format_padded(arg, line, capacity, level, id, text);
}

static void closing_keeps_an_error_and_the_last_line_of_a_burst(void **state) {
    char lines[4][LINE_BYTES] = {""};
    write_lines(1500);
    log_output_write(&it.output, HM_LOG_ERROR, "test.error", "failed");
    write_lines(500);
    log_output_write(&it.output, HM_LOG_INFO, "node.stop", "stopping");
    it.output.format = format_and_read;
    log_output_close(&it.output);
    assert_int_equal(read(it.pipe[0], lines, sizeof lines), 3 * LINE_BYTES);
    assert_int_equal(strtol(lines[0], NULL, 10), it.sent - it.received);
    assert_memory_equal(lines[1], "failed", strlen("failed"));
    assert_memory_equal(lines[2], "stopping", strlen("stopping"));
}

static void a_closed_pipe_ends_the_retries(void **state) {
    write_lines(2000);
    close(it.pipe[0]);
    it.pipe[0] = -1;
    event_base_loop(it.base, EVLOOP_ONCE);
    assert_int_equal(it.output.queued_bytes, 0);
    assert_false(evtimer_pending(it.output.retry, NULL));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_burst_waits_for_its_reader, setup, teardown),
        cmocka_unit_test_setup_teardown(a_full_queue_is_reported_without_a_further_line, setup, teardown),
        cmocka_unit_test_setup_teardown(closing_writes_the_queue, setup, teardown),
        cmocka_unit_test_setup_teardown(closing_gives_up_on_a_stalled_reader, setup, teardown),
        cmocka_unit_test_setup_teardown(closing_keeps_an_error_and_the_last_line_of_a_burst, setup, teardown),
        cmocka_unit_test_setup_teardown(a_closed_pipe_ends_the_retries, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
