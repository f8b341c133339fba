/* .hosts.erlang, as net_adm:host_file reads it. */
#include "discovery_fixture.h"

#include "discovery/hosts_wire.h"
#include "support/variants.h"

static void expect(const char *text, const char *hosts, int last, unsigned line) {
    struct hosts_reader reader = {.rest = bytes_of(text, strlen(text)), .line = 1};
    char host[HOSTS_HOST_BYTES], all[2048] = "";
    int outcome;
    while ((outcome = hosts_next(&reader, host)) == 1) {
        strcat(all, host);
        strcat(all, " ");
    }
    assert_int_equal(outcome, last);
    assert_string_equal(all, hosts);
    if (last < 0)
        assert_int_equal(reader.line, line);
}

static void hosts(void **state) {
    (void)state;
    expect("", "", 0, 0);
    expect("'a.example.org'.\n'b'.\nc.\n\"d.org\" .\n", "a.example.org b c d.org ", 0, 0);
    expect("% comment\n  'a'. % more\n%\n'b'.", "a b ", 0, 0);
    expect("'fd00::1'.\n'10.0.0.1'.\n", "fd00::1 10.0.0.1 ", 0, 0);
    expect("'it\\'s'.", "it's ", 0, 0);
}

static void mistakes(void **state) {
    char large[400];
    (void)state;
    expect("'a'.\n'b'\n'c'.\n", "a ", HM_ESYNTAX, 3);
    expect("'a", "", HM_ESYNTAX, 1);
    expect("''.", "", HM_ESYNTAX, 1);
    expect("A.", "", HM_ESYNTAX, 1);
    expect("a.b.", "", HM_ESYNTAX, 1);
    expect("{a}.", "", HM_ESYNTAX, 1);
    expect("'a@b'.", "", HM_ESYNTAX, 1);
    expect("'a b'.", "", HM_ESYNTAX, 1);
    snprintf(large, sizeof large, "'%0300d'.", 0);
    expect(large, "", HM_ESYNTAX, 1);
    expect("'\\", "", HM_ESYNTAX, 1);
}

static void as_editors_save_them(void **state) {
    (void)state;
    for (unsigned seed = 0; seed < 300; seed++) {
        struct variant variant = variant_of("% ours\n\3\1" "a.example.org\2\3.\n\3b.\3% more\n\1" "c-d.example.org\2.\n", VARIANT_ALL | VARIANT_QUOTED, seed);
        struct line_reader written = {.at = variant.bytes, .left = variant.size, .paragraphs = true};
        struct writer out;
        writer_init(&out, 10000);
        assert_int_equal(hosts_text(&written, &out), 0);
        writer_u8(&out, '\0');
        expect((const char *)out.at, "a.example.org b c-d.example.org ", 0, 0);
        writer_fini(&out);
        line_reader_close(&written);
        variant_free(&variant);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(hosts), cmocka_unit_test(mistakes), cmocka_unit_test(as_editors_save_them)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
