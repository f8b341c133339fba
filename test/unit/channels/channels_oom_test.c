/* Each allocation fails in turn while a message is read and answered: HM_ENOMEM, which says so, and the next one is read. */
#include "unit/etf/etf_cmocka.h"

#include "etf/json.h"
#include "channels/phoenix/message.h"
#include "support/alloc.h"

static int read_one(bool binary, struct bytes frame, hm_build *build) {
    struct channel_message message;
    char why[128] = "";
    int error = channel_message_read(binary, frame, build, &message, why, sizeof why);
    assert_true(!error || strstr(why, "memory"));
    return error;
}

/* Of a new builder, whose own allocations are among those that fail. */
static int read_new(bool binary, struct bytes frame) {
    hm_build *build = hm_build_new();
    int error = build ? read_one(binary, frame, build) : HM_ENOMEM;
    hm_build_free(build);
    return error;
}

static void read_frames(void **state) {
    static const char text[] = "[null,\"1\",\"t\",\"e\",{\"a\":[100000000000000000000,1.5,\"b\",-100000000000000000000]}]";
    static const char binary[] = "\0\1\1\1\1" "12te data";
    const struct bytes frames[] = {bytes_of(text, sizeof text - 1), bytes_of(binary, sizeof binary - 1)};
    for (unsigned i = 0; i < 2; i++) {
        long n = 0;
        for (;; n++) {
            alloc_fail_at(n);
            int error = read_new(i, frames[i]);
            bool failed = alloc_failed();
            alloc_fail_never();
            assert_int_equal(error, failed ? HM_ENOMEM : HM_OK);
            if (!failed)
                break;
        }
        assert_true(n > 1);
    }
}

static void write_terms(void **state) {
    hm_term term = term_of("%{a: [\"text\", 1.5, 18446744073709551616], 18446744073709551616 => "
                           "%{__struct__: Decimal, sign: -1, coef: 12345678901234567890123, exp: -3}}", HM_SYNTAX_ELIXIR);
    const struct channel_message message = {.topic = {"t", 1}, .event = {"e", 1}, .payload = term};
    long n = 0;
    for (bool failed = true; failed; n++) {
        struct writer out;
        bool binary;
        writer_init(&out, 1000);
        alloc_fail_at(n);
        int error = n % 2 ? channel_message_write(&message, &out, &binary) : channel_message_write_reply(&message, "ok", &out, &binary);
        failed = alloc_failed();
        alloc_fail_never();
        assert_int_equal(error, failed ? HM_ENOMEM : HM_OK);
        writer_fini(&out);
    }
    assert_true(n > 4);
    drop(term);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(read_frames), cmocka_unit_test(write_terms)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
