/* Sorts lists with stable merges, like stdlib's lists module. */
#include <stdlib.h>

#include "eval/bif.h"
#include "eval/order.h"

struct item {
    value key, v;
};

static bool stays_first(struct heap *heap, value a, value b, bool down) {
    if (value_is_small(a) && value_is_small(b))
        return down ? value_small(a) >= value_small(b) : value_small(a) <= value_small(b);
    int order = order_compare(heap, a, b);
    return down ? order >= 0 : order <= 0;
}

/* `room` must have space for half of the items. */
static void sort(struct heap *heap, struct item items[], struct item room[], size_t count, bool down) {
    if (count < 2)
        return;
    size_t half = count / 2, left = 0, right = half, at = 0;
    sort(heap, items, room, half, down);
    sort(heap, items + half, room, count - half, down);
    if (stays_first(heap, items[half - 1].key, items[half].key, down))
        return;
    memcpy(room, items, half * sizeof *room);
    while (left < half)
        items[at++] = right == count || stays_first(heap, room[left].key, items[right].key, down) ? room[left++] : items[right++];
}

/* Returns the elements of a list with their sort keys. The key is the element itself if `element` is 0, and otherwise that position of a tuple. Returns
 * NULL for a bad argument, or if allocation fails. */
static struct item *read_items(struct machine *m, value list, size_t element, size_t count) {
    struct item *items = malloc((count + count / 2 + 1) * sizeof *items);
    if (!items)
        m->heap.exhausted = true;
    for (size_t i = 0; items && i < count; i++, list = value_tail(list)) {
        value v = value_head(list);
        if (element && (!value_is_tuple(v) || value_size(v) < element)) {
            free(items);
            return NULL;
        }
        items[i] = (struct item){element ? value_words(v)[element - 1] : v, v};
    }
    return items;
}

enum sorting { UP, DOWN, UNIQUE };

/* For elements that compare equal but differ, such as 1 and 1.0, the order of lists:sort/1 depends on its algorithm. */
static bool differ_but_equal(struct heap *heap, const struct item items[], size_t count) {
    for (size_t i = 1; i < count; i++)
        if (!(value_is_small(items[i].key) && value_is_small(items[i - 1].key)) && order_compare(heap, items[i].key, items[i - 1].key) == 0 &&
            !order_same(heap, items[i].key, items[i - 1].key))
            return true;
    return false;
}

static enum bif_outcome sorted(struct machine *m, value list, size_t element, enum sorting how, value *result) {
    long length = value_list_length(list);
    size_t count = length < 0 ? 0 : (size_t)length;
    long bytes = (long)((count + count / 2 + 1) * sizeof(struct item));
    *result = A(function_clause);
    if (length < 0)
        return BIF_OTHERS;
    if (!heap_reserve(&m->heap, bytes)) {
        m->heap.exhausted = true;
        return BIF_VALUE;
    }
    struct item *items = read_items(m, list, element, count);
    enum bif_outcome outcome = BIF_OTHERS;
    if (items) {
        sort(&m->heap, items, items + count, count, how == DOWN);
        machine_charge(m, count / 4);
        if (element || !differ_but_equal(&m->heap, items, count)) {
            value made = VALUE_NIL;
            for (size_t i = count; i-- > 0;)
                if (how != UNIQUE || i + 1 == count || !order_same(&m->heap, items[i].key, items[i + 1].key))
                    made = heap_cons(&m->heap, items[i].v, made);
            outcome = bif_value(result, made);
        }
        free(items);
    }
    heap_reserve(&m->heap, -bytes);
    return outcome;
}

BIF(sort_1) {
    return sorted(m, a[0], 0, UP, result);
}
BIF(usort_1) {
    return sorted(m, a[0], 0, UNIQUE, result);
}
BIF(keysort) {
    *result = A(badarg);
    return value_is_small(a[0]) && value_small(a[0]) > 0 ? sorted(m, a[1], (size_t)value_small(a[0]), UP, result) : BIF_OTHERS;
}
/* Returns the atom `false' where sort_1 would return BIF_OTHERS. */
BIF(sort_down) {
    return sorted(m, a[1], (size_t)value_small(a[0]), DOWN, result) == BIF_VALUE ? BIF_VALUE : bif_value(result, A(false));
}
/* First, First + Step ... up to Last. Sequences of large integers are computed on the calling node. */
BIF(seq) {
    if (!value_is_small(a[0]) || !value_is_small(a[1]) || !value_is_small(a[2]) || value_small(a[2]) == 0) {
        call_next_door(m, heap_atom(&m->heap, "lists", 5), heap_atom(&m->heap, "seq", 3), heap_list(&m->heap, 3, a, VALUE_NIL), A(function_clause));
        return BIF_ENTERED;
    }
    int64_t first = value_small(a[0]), step = value_small(a[2]), span = value_small(a[1]) - first;
    value list = VALUE_NIL;
    if (span && (span < 0) != (step < 0))
        return bif_value(result, list);
    int64_t last = span / step;
    for (int64_t i = last; i >= 0 && !m->heap.exhausted; i--)
        list = heap_cons(&m->heap, value_of_small(first + i * step), list);
    machine_charge(m, (size_t)last / 16);
    return bif_value(result, list);
}

const struct bif_row bif_sort[] = {{"lists", "sort", 1, false, sort_1},
                                   {"lists", "usort", 1, false, usort_1},
                                   {"lists", "keysort", 2, false, keysort},
                                   {"$eval", "sort_down", 2, false, sort_down},
                                   {"$eval", "seq", 3, false, seq},
                                   {0}};
