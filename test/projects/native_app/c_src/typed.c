/* The typed functions of MyApp.Typed. */
#include <hermod/native.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

HM_HANDLE(cell, int, free)
HM_LIST(bytes, uint8)
HM_MAP(scores, atom, int8)
HM_OPTIONAL(maybe_text, string)
HM_TUPLE(node, (double, x), (double, y))
HM_STRUCT(Place, "MyApp.Nowhere", (string, name), (node, at))
HM_KEYWORDS(rounding, (bool, up), (int, step))

static const char *configured;

HM_SETUP((maybe_text, greeting)) {
    configured = greeting.value;
    if (configured && !*configured)
        hm_fail("the greeting is empty");
}

HM_DEF(string, greeting) { return configured; }
HM_DEF(int, twice, (int, n)) { return 2 * n; }
HM_DEF(int, wrapped, (int, n)) { return n; }
HM_DEF(Place, same_place, (Place, place)) { return place; }
HM_DEF(size, count_all, (bytes, bytes), (scores, scores)) { return bytes.count + scores.count; }
HM_DEF(void, segfault) { raise(SIGSEGV); }

HM_DEF(int, rounded, (int, n), (rounding, options)) {
    int step = options.step ? options.step : 10;
    return (n + (options.up ? step - 1 : 0)) / step * step;
}

static int halve(int n) {
    if (n % 2)
        hm_fail("%d is odd", n);
    return n / 2;
}

HM_DEF(int, half, (int, n)) { return halve(n); }
HM_DEF_OK(int, try_half, (int, n)) { return halve(n); }
HM_DEF_OK(void, check_even, (int, n)) { halve(n); }

HM_DEF(void, until_cancelled) {
    while (hm_work_is_wanted())
        usleep(1000);
}

/* Names that mean something else in Elixir. */
HM_DEF(int, max, (int, end), (int, _)) { return end > _ ? end : _; }
HM_DEF(int, Negate, (int, N), (int, n)) { return -N - n; }
HM_DEF(int, end, (int, call_options)) { return call_options; }
HM_DEF(int, min, (int, only)) { return only; }

HM_DEF(cell, new_cell, (int, value)) {
    int *cell = malloc(sizeof *cell);
    if (cell)
        *cell = value;
    return cell;
}

HM_DEF(int, read_cell, (cell, cell)) { return *cell; }
HM_DEF(int, add_cells, (cell, a), (cell, b)) { return *a + *b; }

HM_STREAM(count_from, (int, first)) {
    while (hm_yield("~i", first))
        first++;
}

HM_STREAM(halves, (bytes, numbers)) {
    for (size_t i = 0; i < numbers.count; i++)
        if (!hm_yield("~i", halve(numbers.at[i])))
            break;
}
