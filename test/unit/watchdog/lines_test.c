/* How a worker's output becomes reports, with a clock that the test moves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "watchdog/lines.h"

struct fixture {
    struct output_lines lines;
    char *reports;
    size_t size, seen;
};

static int set_up(void **state) {
    struct fixture *f = *state = calloc(1, sizeof *f);
    if (!f)
        return -1;
    f->lines.vm = open_memstream(&f->reports, &f->size);
    f->lines.per_second = 2;
    return f->lines.vm ? 0 : -1;
}

static int tear_down(void **state) {
    struct fixture *f = *state;
    fclose(f->lines.vm);
    free(f->reports);
    free(f);
    return 0;
}

static void print(struct fixture *f, const char *text, int64_t now_ms) {
    output_lines_add(&f->lines, text, strlen(text), now_ms);
}

/* What was reported since the last call. */
static const char *news(struct fixture *f) {
    size_t from = f->seen;
    fflush(f->lines.vm);
    f->seen = f->size;
    return f->reports + from;
}

static void a_line_may_come_in_pieces(void **state) {
    struct fixture *f = *state;
    print(f, "one", 1000);
    assert_string_equal(news(f), "");
    print(f, " line\n\nrest", 5000);
    assert_string_equal(news(f), "\1Oone line\n\1O\n");
}

static void lines_over_the_rate_are_counted_when_their_second_ends(void **state) {
    struct fixture *f = *state;
    print(f, "a\nb\nc\nd\ne\n", 1000);
    assert_int_equal(output_lines_tick(&f->lines, 1400), 600);
    assert_string_equal(news(f), "\1Oa\n\1Ob\n");
    assert_int_equal(output_lines_tick(&f->lines, 2000), -1);
    print(f, "f\n", 2000);
    assert_string_equal(news(f), "\1D3\n\1Of\n");
}

static void a_long_line_is_cut_until_it_ends_or_pauses(void **state) {
    struct fixture *f = *state;
    static char longest[LINE_BYTES + 1];
    memset(longest, 'x', LINE_BYTES);
    f->lines.per_second = 100;
    print(f, longest, 1000);
    print(f, "\n", 1000);
    assert_memory_equal(news(f), "\1Oxx", 4);
    for (int i = 0; i < 3; i++)
        print(f, longest, 1000);
    const char *cut = news(f);
    assert_memory_equal(cut, "\1Cxx", 4);
    assert_int_equal(strlen(cut), 2 + LINE_BYTES + 1);
    print(f, "after a pause\n", 1100);
    assert_string_equal(news(f), "\1Oafter a pause\n");
}

static void the_end_repeats_the_last_lines(void **state) {
    struct fixture *f = *state;
    print(f, "a\nb\nc\nunfinished", 1000);
    news(f);
    output_lines_end(&f->lines);
    assert_string_equal(news(f), "\1D2\n\1La\n\1Lb\n\1Lc\n\1Lunfinished\n");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_line_may_come_in_pieces, set_up, tear_down),
        cmocka_unit_test_setup_teardown(lines_over_the_rate_are_counted_when_their_second_ends, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_long_line_is_cut_until_it_ends_or_pauses, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_end_repeats_the_last_lines, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
