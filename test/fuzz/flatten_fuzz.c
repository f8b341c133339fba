/* layer: etf */
/* A flattened term fits the limit, and differs from the original only in its lists.
 * The input is wrapped until it is near the limit, so that a few levels of its own are too many. Its first byte says how. */
#include <stdlib.h>

#include "etf/check.h"
#include "etf/flatten.h"
#include "etf/view.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool condition) {
    if (!condition)
        abort();
}

/* Returns the next leaf or head of a container, without lists and the sizes of funs. It is empty at the end. */
static struct bytes next_token(struct reader *term) {
    while (term->at < term->end && (term->at[0] == ETF_LIST || term->at[0] == ETF_NIL))
        term->at += term->at[0] == ETF_LIST ? 5 : 1;
    if (term->at == term->end)
        return bytes_of(NULL, 0);
    switch (term->at[0]) {
    case ETF_SMALL_TUPLE: return reader_bytes(term, 2);
    case ETF_LARGE_TUPLE:
    case ETF_MAP: return reader_bytes(term, 5);
    case ETF_RECORD: return reader_bytes(term, 6);
    case ETF_NEW_FUN: term->at += 5; return reader_bytes(term, 25);
    default: return reader_bytes(term, (size_t)(view_skip(term->at) - term->at));
    }
}

static void require_same_tokens(struct reader original, struct reader flat) {
    struct bytes token;
    do {
        token = next_token(&original);
        require(bytes_equal(token, next_token(&flat)));
    } while (token.size > 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0)
        return 0;
    bool in_lists = data[0] & 0x80;
    size_t levels = CHECK_DEPTH_DEFAULT - (data[0] & 7), used;
    struct bytes head = in_lists ? bytes_of("l\0\0\0\1", 5) : bytes_of("h\1", 2);
    struct block *term = block_new(levels * (head.size + in_lists) + size - 1), *flat;
    if (!term)
        return 0;
    memset(term->at, ETF_NIL, term->size);
    for (size_t i = 0; i < levels; i++)
        memcpy(term->at + i * head.size, head.at, head.size);
    memcpy(term->at + levels * head.size, data + 1, size - 1);

    if (flatten_term(block_bytes(term), CHECK_DEPTH_DEFAULT, &flat) == HM_OK) {
        require(check_term(block_bytes(term), NULL, &used) == HM_ELIMIT);
        require(check_term(block_bytes(flat), NULL, &used) == HM_OK && used == flat->size && used < term->size);
        require_same_tokens(reader_of(block_bytes(term)), reader_of(block_bytes(flat)));
        block_release(flat);
    }
    block_release(term);
    return 0;
}
