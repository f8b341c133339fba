/* The configuration file of `hermod start`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include <hermod/error.h>

#include "launch/options/table.h"
#include "support/variants.h"

struct file {
    char path[64];
    struct settings settings;
    char why[WHY_BYTES];
    int error;
};

static void read_text(struct file *f, const char *text, size_t size, mode_t mode) {
    strcpy(f->path, "/tmp/hermod-config-XXXXXX");
    int fd = mkstemp(f->path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, size), size);
    assert_int_equal(fchmod(fd, mode), 0);
    close(fd);
    assert_int_equal(settings_init(&f->settings), 0);
    f->error = settings_read_file(&f->settings, f->path, f->why, sizeof f->why);
    unlink(f->path);
}

static void good_lines(void **state) {
    static const char text[] = "# a comment\n"
                               "\n"
                               "  sname = here # and another\n"
                               "net-ticktime=8\r\n"
                               "hidden = true\n"
                               "--max-frame = 1M\n"
                               "connect = a@b\n"
                               "connect = c#d@e\n"
                               "log-level = debug"; /* no newline at the end */
    struct file f;
    read_text(&f, text, sizeof text - 1, 0644);
    assert_int_equal(f.error, 0);
    assert_string_equal(f.settings.sname, "here");
    assert_int_equal(f.settings.node.net_ticktime_ms, 8000);
    assert_true(f.settings.node.hidden);
    assert_int_equal(f.settings.node.max_frame, 1 << 20);
    assert_int_equal(f.settings.connect.count, 2);
    assert_string_equal(f.settings.connect.items[1], "c#d@e");
    assert_int_equal(f.settings.log.level, 3);
    settings_fini(&f.settings);
}

static void complaint(const char *text, const char *expected) {
    struct file f;
    char full[256];
    read_text(&f, text, strlen(text), 0644);
    assert_int_equal(f.error, HM_EINVAL);
    snprintf(full, sizeof full, "%s:%s", f.path, expected);
    assert_string_equal(f.why, full);
    settings_fini(&f.settings);
}

static void complaints_name_file_and_line(void **state) {
    complaint("sname = a\nnet-tiktime = 8\n",
              "2: unknown option \"net-tiktime\"; did you mean net-ticktime?");
    complaint("\n\nhidden\n", "3: expected a line such as `net-ticktime = 60`, found \"hidden\"");
    complaint("net-ticktime = soon\n",
              "1: net-ticktime must be a number of seconds from 1 to 86400, not \"soon\"");
    complaint("sname =\n", "1: sname needs a value that is not empty");
    complaint("config = other\n", "1: one configuration file cannot name another");
    complaint("timeout = 5\n", "1: unknown option \"timeout\"");
}

static void a_cookie_wants_a_private_file(void **state) {
    struct file f;
    char from[128];
    read_text(&f, "\ncookie = abc\n", 14, 0640);
    assert_int_equal(f.error, HM_EINVAL);
    assert_non_null(strstr(f.why, "chmod 600"));
    settings_fini(&f.settings);
    read_text(&f, "\ncookie = abc\n", 14, 0600);
    assert_int_equal(f.error, 0);
    assert_string_equal(f.settings.cookie, "abc");
    snprintf(from, sizeof from, "%s:2", f.path);
    assert_string_equal(f.settings.cookie_from, from);
    settings_fini(&f.settings);
}

static void what_is_no_text(void **state) {
    struct file f;
    read_text(&f, "a\0b = c\n", 8, 0644);
    assert_int_equal(f.error, HM_EINVAL);
    assert_non_null(strstr(f.why, ":1: this is not a text file"));
    settings_fini(&f.settings);
    assert_int_equal(settings_init(&f.settings), 0);
    assert_int_equal(settings_read_file(&f.settings, "/nonexistent/x", f.why, sizeof f.why), HM_EINVAL);
    assert_string_equal(f.why,
                        "cannot read the configuration file /nonexistent/x: No such file or directory");
    settings_fini(&f.settings);
}

static void read_as_meant(void **state) {
    static const char sample[] = "# a comment\n\3# and one more\n\n\3sname\3=\3\1here\2 # and another\n"
                                 "net-ticktime=\1" "8\2\n--hidden\3= True\nconnect = \1" "a@b\2\n"
                                 "connect =\3\1" "c#d@e\2\ndeny-rpc = \1hermod\2\ncookie = \1winter-apple\2\n";
    (void)state;
    for (unsigned seed = 0; seed < 600; seed++) {
        struct variant variant = variant_of(sample, VARIANT_ALL, seed);
        struct file f;
        read_text(&f, variant.bytes, variant.size, 0600);
        const struct settings *s = &f.settings;
        if (f.error || strcmp(s->sname, "here") || s->node.net_ticktime_ms != 8000 || !s->node.hidden || s->connect.count != 2 ||
            strcmp(s->connect.items[0], "a@b") ||
            strcmp(s->connect.items[1], "c#d@e") || s->deny_rpc.count != 1 || strcmp(s->deny_rpc.items[0], "hermod") || strcmp(s->cookie, "winter-apple"))
            fail_msg("%s: %s", variant.about, f.error ? f.why : "another value");
        settings_fini(&f.settings);
        variant_free(&variant);
    }
}

static void quotes(void **state) {
    struct file f;
    static const char text[] = "load = \" /a b#.so \" # c\nload = './x #y.so'\ncookie = \"k'3\nsname = \"b\"\n";
    (void)state;
    read_text(&f, text, sizeof text - 1, 0600);
    assert_int_equal(f.error, 0);
    assert_string_equal(f.settings.load.items[0], " /a b#.so ");
    assert_string_equal(f.settings.load.items[1], "./x #y.so");
    assert_string_equal(f.settings.cookie, "\"k'3"); /* whatever a machine came up with */
    settings_fini(&f.settings);
    complaint("deny-rpc = \"hermod\", \"os\"\n", "1: deny-rpc: quotes can only stand around the whole value, which needs none: \"hermod\", \"os\"");
    complaint("deny-rpc = hermod\"\n", "1: deny-rpc: quotes can only stand around the whole value, which needs none: hermod\"");
    complaint("deny-rpc = her\xe2\x80\x8bmod\n",
              "1: deny-rpc: there is an invisible character (U+200B) in \"her\xe2\x80\x8bmod\"; if it is meant, put quotes around the value");
    complaint("deny\xc2\xa0rpc = hermod\n", "1: unknown option \"deny\xc2\xa0rpc\": there is a no-break space (U+00A0) in it");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(good_lines),
        cmocka_unit_test(complaints_name_file_and_line),
        cmocka_unit_test(a_cookie_wants_a_private_file),
        cmocka_unit_test(what_is_no_text),
        cmocka_unit_test(read_as_meant),
        cmocka_unit_test(quotes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
