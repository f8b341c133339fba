/* Binaries that are not copied: hm_put_binary_lent. */
#include <stdlib.h>

#include "etf/build_private.h"
#include "etf/check.h"
#include "etf/tags.h"

enum {
    HEAD = 5,              /* the size of a binary's header */
    LENT_LEAST = 4 * 1024, /* below this size, copying is cheaper than tracking a loan */
    AWAY_LEAST = 64 * 1024 + 1, /* from this size on a message is fragmented; a smaller one is sent faster in one piece */
};

static bool make_room(struct loans *loans) {
    if (loans->count < loans->capacity)
        return true;
    size_t capacity = loans->capacity ? 2 * loans->capacity : 4;
    struct lent *items = realloc(loans->items, capacity * sizeof *items);
    if (!items)
        return false;
    loans->items = items;
    loans->capacity = capacity;
    return true;
}

static bool lend(hm_build *build, const struct lent *lent) {
    struct loans *loans = &build->loans;
    uint8_t *head = writer_reserve(&build->out, HEAD);
    if (!head)
        return false;
    if (lent->bytes.size > BUILD_MAX - build->out.size - HEAD || loans->bytes > BUILD_MAX - build->out.size - HEAD - lent->bytes.size) {
        build_fail(build, HM_ELIMIT);
        return false;
    }
    if (!make_room(loans)) {
        build_fail(build, HM_ENOMEM);
        return false;
    }
    head[0] = ETF_BINARY;
    set_be32(head + 1, 0);
    build->out.size += HEAD;
    build->missing--;
    loans->items[loans->count] = *lent;
    loans->items[loans->count++].at = build->out.size;
    loans->bytes += lent->bytes.size;
    return true;
}

HM_API void hm_put_binary_lent(hm_build *build, const void *bytes, size_t size, void (*release)(void *arg), void *arg) {
    struct lent lent = {.bytes = bytes_of(bytes, size), .release = release, .arg = arg};
    if (size >= LENT_LEAST && bytes && lend(build, &lent))
        return;
    if (size < LENT_LEAST || !bytes)
        hm_put_binary(build, bytes, size);
    lent_release(&lent);
}

void loans_end(hm_build *build, size_t from) {
    struct loans *loans = &build->loans;
    while (loans->count > 0 && loans->items[loans->count - 1].at > from) {
        const struct lent *last = &loans->items[--loans->count];
        loans->bytes -= last->bytes.size;
        lent_release(last);
    }
    if (loans->count == 0) {
        free(loans->items);
        *loans = (struct loans){0};
    }
}

void loans_move(hm_build *build, size_t from, ptrdiff_t by) {
    for (size_t i = build->loans.count; i-- > 0 && build->loans.items[i].at > from;)
        build->loans.items[i].at += (size_t)by;
}

/* Returns the first loan that ends after this offset in the output, or the number of loans if there is none. */
static size_t first_after(const struct loans *loans, size_t at) {
    size_t low = 0, high = loans->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (loans->items[middle].at <= at)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool has_no_loan_in_keys(void *arg, hm_term rest) {
    const hm_build *build = arg;
    const struct loans *loans = &build->loans;
    struct hm_map map;
    hm_term key, value;
    hm_map_begin(rest, &map);
    while (hm_map_next(&map, &key, &value)) {
        size_t begin = (size_t)(key.bytes - build->out.at), first = first_after(loans, begin);
        if (first < loans->count && loans->items[first].at <= begin + key.size)
            return false;
    }
    return true;
}

bool loans_are_in_keys(const hm_build *build) {
    return !check_each_map(build->out.at, build->out.at + build->out.size, has_no_loan_in_keys, (void *)(uintptr_t)build);
}

/* Writes the real sizes into the headers of the lent binaries. */
static void set_sizes(const hm_build *build) {
    for (size_t i = 0; i < build->loans.count; i++)
        set_be32(build->out.at + build->loans.items[i].at - 4, (uint32_t)build->loans.items[i].bytes.size);
}

bool build_join(hm_build *build) {
    struct loans *loans = &build->loans;
    struct writer whole;
    if (!loans->count || build->out.error)
        return !build->out.error;
    writer_init(&whole, BUILD_MAX);
    whole.prepends = build->out.prepends;
    size_t size = build->out.size + loans->bytes;
    uint8_t *at = writer_reserve(&whole, size);
    if (!at) {
        build_fail(build, whole.error);
        return false;
    }
    set_sizes(build);
    parts_write(at, bytes_of(build->out.at, build->out.size), loans->items, loans->count);
    whole.size = size;
    build->checked = build->checked == build->out.size ? size : 0;
    writer_fini(&build->out);
    build->out = whole;
    loans_end(build, 0);
    return true;
}

hm_term build_give_away(hm_build *build, struct block **shared) {
    bool failed = hm_build_error(build) != HM_OK; /* hm_build_error may call build_join */
    struct loans loans = build->loans;
    if (!loans.count || failed || build->out.size + loans.bytes < AWAY_LEAST)
        return build_give(build, shared);
    set_sizes(build);
    struct block *own = block_of_writer(&build->out), *all = own ? parts_new(own, loans.items, loans.count) : NULL;
    build->loans = (struct loans){0};
    hm_build_reset(build);
    if (!all) {
        build->loans = loans;
        loans_end(build, 0);
        block_release(own);
        build_fail(build, HM_ENOMEM);
        *shared = NULL;
        return (hm_term){NULL, 0};
    }
    free(loans.items);
    *shared = all;
    return (hm_term){all->at, all->size};
}
