/* URLs that phoenix.js made of `params', and what Plug reads in them. */
#include "unit/etf/etf_cmocka.h"

#include "channels/phoenix/params.h"

static void expect(const char *query, const char *wanted) {
    hm_build *build = hm_build_new();
    hm_term map = term_of(wanted, HM_SYNTAX_ELIXIR);
    char *text;
    assert_int_equal(params_read((struct hm_text){query, strlen(query)}, build), 0);
    hm_term read = hm_build_term(build);
    assert_int_equal(hm_term_check(read.bytes, read.size, true, NULL, &read), 0);
    assert_int_equal(hm_term_print(read, HM_SYNTAX_ELIXIR, 0, &text), 0);
    if (!hm_term_equal(read, map))
        fail_msg("%s: %s", query, text);
    free(text);
    drop(map);
    hm_build_free(build);
}

static void values_are_text(void **state) {
    expect("", "%{}");
    expect("token=a%20b%26c%3d%25&n=1&vsn=2.0.0", "%{\"token\" => \"a b&c=%\", \"n\" => \"1\", \"vsn\" => \"2.0.0\"}");
    expect("user%20id=K%C3%B6ln+1", "%{\"user id\" => \"K\xc3\xb6ln 1\"}");
    expect("a=b=c&d&=e", "%{\"a\" => \"b=c\", \"d\" => \"\", \"\" => \"e\"}");
    expect("a=%&b=%4&c=%zz", "%{\"a\" => \"%\", \"b\" => \"%4\", \"c\" => \"%zz\"}");
}

/* {token: null} and {list: []} */
static void null_leaves_nothing(void **state) {
    expect("&vsn=2.0.0", "%{\"vsn\" => \"2.0.0\"}");
    expect("&&a=1&&&vsn=2.0.0&", "%{\"a\" => \"1\", \"vsn\" => \"2.0.0\"}");
}

static void maps_are_maps(void **state) {
    expect("o%5Bk%5D=v&a=1&o%5Bn%5D%5Bm%5D=2&o%5Bn%5D%5Bl%5D=3",
           "%{\"a\" => \"1\", \"o\" => %{\"k\" => \"v\", \"n\" => %{\"m\" => \"2\", \"l\" => \"3\"}}}");
    expect("list%5B0%5D=a&list%5B1%5D=b", "%{\"list\" => %{\"0\" => \"a\", \"1\" => \"b\"}}");
    expect("a[b]=1&a!=2&a=3&ab=4", "%{\"a\" => %{\"b\" => \"1\"}, \"a!\" => \"2\", \"ab\" => \"4\"}");
    expect("[a]=1&b]=2&c[=3&d[e=4&f[]=5&g[h]i=6",
           "%{\"[a]\" => \"1\", \"b]\" => \"2\", \"c[\" => \"3\", \"d[e\" => \"4\", \"f\" => %{\"\" => \"5\"}, \"g[h]i\" => \"6\"}");
}

/* A name with it would be a map, however deep. */
static void zeros_are_no_levels(void **state) {
    expect("a%00b=1&c=%00", "%{\"a b\" => \"1\", \"c\" => \"\\0\"}");
}

static void the_last_one_counts(void **state) {
    expect("a=2&b[c]=5&a=1&b[c]=4", "%{\"a\" => \"1\", \"b\" => %{\"c\" => \"4\"}}");
}

/* As deep as a URL can be: the stack and those who read the map are spared. */
static void depth_has_an_end(void **state) {
    enum { DEEP = 2000 };
    char query[3 * DEEP + 8] = "a";
    hm_build *build = hm_build_new();
    hm_term map;
    for (unsigned i = 0; i < DEEP; i++)
        memcpy(query + 1 + 3 * i, "[b]", 4);
    assert_int_equal(params_read((struct hm_text){query, strlen(query)}, build), 0);
    unsigned levels = 0;
    for (map = hm_build_term(build); hm_map_get_text(map, levels ? "b" : "a", &map); levels++)
        ;
    assert_int_equal(levels, PARAMS_LEVELS - 1); /* the last key is the rest */
    hm_build_free(build);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_are_text),     cmocka_unit_test(null_leaves_nothing), cmocka_unit_test(maps_are_maps),
        cmocka_unit_test(zeros_are_no_levels), cmocka_unit_test(the_last_one_counts), cmocka_unit_test(depth_has_an_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
