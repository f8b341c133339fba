/* Appending with [Old, New] nests an iolist as deeply as it is long. So this reads the encoded term in
 * one pass and without recursion. hm_list_next would measure each inner list again at every level. */
#include "otp/typed/iodata.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "etf/tags.h"

/* For each enclosing list, the number of elements that are left before its tail. */
struct outer_lists {
    uint32_t *left;
    size_t depth, capacity;
};

static bool push_list(struct outer_lists *outer, uint32_t left) {
    if (outer->depth == outer->capacity) {
        size_t capacity = 2 * outer->capacity + 16;
        uint32_t *larger = realloc(outer->left, capacity * sizeof *larger);
        if (!larger)
            return false;
        outer->left = larger;
        outer->capacity = capacity;
    }
    outer->left[outer->depth++] = left;
    return true;
}

/* Returns the bytes that the term at `at` stands for. They end where the term ends. They are at NULL if
 * iodata can't hold the term. */
static struct bytes leaf_bytes(const uint8_t *at, bool is_tail) {
    switch (*at) {
    case ETF_NIL: return bytes_of(at + 1, 0);
    case ETF_SMALL_INTEGER: return bytes_of(is_tail ? NULL : at + 1, 1);
    case ETF_STRING: return bytes_of(at + 3, get_be16(at + 1));
    case ETF_BINARY: return bytes_of(at + 5, get_be32(at + 1));
    default: return bytes_of(NULL, 0);
    }
}

/* The whole term has the same rules as a list's tail. */
static int flatten_from(const uint8_t *at, struct outer_lists *outer, char *flat, size_t *size) {
    for (uint32_t left = 0;;) {
        bool is_tail = left == 0;
        if (*at == ETF_LIST) {
            if (!is_tail && !push_list(outer, left - 1))
                return HM_ENOMEM;
            left = get_be32(at + 1);
            at += 5;
            continue;
        }
        struct bytes leaf = leaf_bytes(at, is_tail);
        if (!leaf.at)
            return HM_EINVAL;
        memcpy(flat + *size, leaf.at, leaf.size);
        *size += leaf.size;
        at = leaf.at + leaf.size;
        if (is_tail && outer->depth == 0)
            return HM_OK;
        left = is_tail ? outer->left[--outer->depth] : left - 1;
    }
}

int iodata_flatten(hm_term term, char *flat, size_t *size) {
    struct outer_lists outer = {0};
    *size = 0;
    int error = term.size ? flatten_from(term.bytes, &outer, flat, size) : HM_EINVAL;
    free(outer.left);
    return error;
}
