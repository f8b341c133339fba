/* Writes seeded terms with each encoder of ei. */
#include <stdlib.h>
#include <string.h>

#include "ei_fixture.h"

enum { MANY_PIECES = 1100, LARGE_ARITY = 256 };

static const long long INTEGERS[] = {0, 1, 65, 255, 256, -1, 1 << 27, -(1 << 27) - 1, INT32_MAX, INT32_MIN, 1LL << 32, 1LL << 59, INT64_MAX, INT64_MIN};
static const double FLOATS[] = {0.0, 1.5, -2e300, 5e-324};
static const char *const TEXTS[] = {"", "a", "nil", "Elixir.Row", "two words", "gr\xf6\xdf"};
static const char *const FORMATS[] = {"[]", "{}", "[a, 'B c', \"text\", -1, 2.5]", "[a | b]", "[1, 2 | [3]]", "[104 | \"i\"]", "[104, 105]", "[{k, []}]"};

static unsigned random_state;
static char long_text[UINT16_MAX + 1];

static int pick(int count) {
    return rand_r(&random_state) % count;
}
#define ANY(array) array[pick(sizeof array / sizeof *array)]

static int generate_number(ei_x_buff *out) {
    unsigned short digits[] = {1 + pick(200), pick(2), 0, 0, pick(2), 0};
    switch (pick(7)) {
    case 0: return ei_x_encode_long(out, (long)ANY(INTEGERS));
    case 1: return ei_x_encode_ulong(out, ANY(INTEGERS));
    case 2: return ei_x_encode_longlong(out, ANY(INTEGERS));
    case 3: return ei_x_encode_ulonglong(out, ANY(INTEGERS));
    case 4: return ei_x_encode_double(out, ANY(FLOATS));
    case 5: return ei_x_encode_char(out, (char)pick(256));
    default: return ei_x_encode_big(out, &(erlang_big){1 + pick(sizeof digits), pick(2), digits});
    }
}

static int generate_text(ei_x_buff *out) {
    switch (pick(8)) {
    case 0: return ei_x_encode_boolean(out, pick(2));
    case 1: return ei_x_encode_atom(out, ANY(TEXTS));
    case 2: return ei_x_encode_atom_len(out, long_text, MAXATOMLEN - 1);
    case 3: return ei_x_encode_atom_as(out, pick(2) ? "größe" : "日本", ERLANG_UTF8, ERLANG_UTF8);
    case 4: return ei_x_encode_atom_as(out, ANY(TEXTS), ERLANG_LATIN1, ERLANG_LATIN1);
    case 5: return ei_x_encode_string(out, ANY(TEXTS));
    case 6: return ei_x_encode_binary(out, "ab\xff", pick(4));
    default: return ei_x_encode_bitstring(out, "\xff\xa5\xff\xff", pick(8), pick(18));
    }
}

static int generate_other(ei_x_buff *out) {
    erlang_pid pid = {"c@localhost", pick(30000), pick(3), pick(2) ? 1 + pick(3) : 1700000000};
    switch (pick(7)) {
    case 0: return ei_x_encode_pid(out, &pid);
    case 1: return ei_x_encode_port(out, &(erlang_port){"c@localhost", pick(2) ? 5 : 1ULL << 40, pid.creation});
    case 2: return ei_x_encode_ref(out, &(erlang_ref){"c@localhost", 1 + pick(5), {7, pick(2), pick(2), pick(2), pick(2)}, pid.creation});
    case 3: return ei_x_encode_trace(out, &(erlang_trace){1, 2, pid, 3, 4});
    case 4: return ei_x_encode_fun(out, &(erlang_fun){.arity = 1, .module = "lists", .type = EI_FUN_EXPORT, .u.exprt.func = "sum"});
    case 5: return ei_x_format_wo_ver(out, "{~a, ~c, ~s, ~i, ~l, ~u, ~f, ~d, ~p}", ANY(TEXTS), 'c', ANY(TEXTS), -5, LONG_MAX, 7UL, 1.5, 2.5, &pid);
    default: return ei_x_format_wo_ver(out, ANY(FORMATS));
    }
}

static void generate_terms(ei_x_buff *out, int count, int depth);

static void generate_list(ei_x_buff *out, int pieces, int depth) {
    bool is_text = pick(4) == 0;
    for (int piece = 0; piece < pieces; piece++) {
        int length = is_text ? 1 : 1 + pick(2);
        ei_x_encode_list_header(out, length);
        if (is_text)
            ei_x_encode_char(out, (char)('a' + pick(26)));
        else
            generate_terms(out, length, depth);
    }
    if (pick(6) == 0)
        generate_terms(out, 1, 0);
    else
        ei_x_encode_empty_list(out);
}

/* A map may get a key twice. A BEAM refuses that. */
static void generate_container(ei_x_buff *out, int depth) {
    bool is_large = pick(25) == 0;
    int count = pick(4), inner_depth = is_large ? 0 : depth - 1;
    switch (pick(4)) {
    case 0:
        count = is_large ? LARGE_ARITY : count;
        ei_x_encode_tuple_header(out, count);
        generate_terms(out, count, inner_depth);
        break;
    case 1:
        ei_x_encode_map_header(out, count);
        generate_terms(out, 2 * count, inner_depth);
        break;
    default: generate_list(out, is_large ? MANY_PIECES : count, inner_depth);
    }
}

static void generate_terms(ei_x_buff *out, int count, int depth) {
    static int (*const LEAVES[])(ei_x_buff *) = {generate_number, generate_text, generate_other};
    for (int i = 0; i < count; i++) {
        if (depth > 0 && pick(3) > 0)
            generate_container(out, depth);
        else if (ANY(LEAVES)(out) != 0)
            abort();
    }
}

/* The seeds 0 and 1 give the longest STRING_EXT, and the shortest text that ei writes as a list. */
void generate_from_seed(ei_x_buff *out, unsigned seed) {
    random_state = seed;
    memset(long_text, 'x', sizeof long_text);
    if (seed <= 1)
        ei_x_encode_string_len(out, long_text, UINT16_MAX + (int)seed);
    else
        generate_terms(out, 1, pick(4));
}
