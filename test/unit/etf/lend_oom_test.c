/* Memory that was lent is released once, whichever allocation fails. */
#include "etf_cmocka.h"

#include "base/parts.h"
#include "etf/build.h"
#include "support/alloc.h"

enum { LOANS = 10, LARGE = 20 * 1000 };

static unsigned char memory[LARGE];
static unsigned released;

static void release(void *arg) {
    (void)arg;
    released++;
}

static void put(hm_build *build) {
    hm_put_list(build, LOANS);
    for (int i = 0; i < LOANS; i++)
        hm_put_binary_lent(build, memory, sizeof memory, release, NULL);
    hm_put_nil(build);
}

/* Returns false if an allocation failed. */
static bool give(hm_build *build, bool away) {
    struct block *block = NULL;
    put(build);
    hm_term term = away ? build_give_away(build, &block) : build_give(build, &block);
    bool is_there = term.size > 0;
    assert_true(is_there || !block);
    block_release(block);
    return is_there;
}

static void try_all(bool away) {
    bool all_well = false;
    for (long n = 0; !all_well; n++) {
        released = 0;
        hm_build *build = hm_build_new();
        assert_non_null(build);
        alloc_fail_at(n);
        bool is_there = give(build, away);
        all_well = !alloc_failed();
        alloc_fail_never();
        assert_true(is_there || !all_well);
        hm_build_free(build);
        assert_int_equal(released, LOANS);
    }
}

static void given_away(void **state) {
    (void)state;
    try_all(true);
}

static void read_as_a_whole(void **state) {
    (void)state;
    try_all(false);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(given_away), cmocka_unit_test(read_as_a_whole)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
