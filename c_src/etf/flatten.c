/* One pass chooses the lists to flatten, and a second one copies the term. Neither recurses. */
#include "etf/flatten.h"

#include <stdlib.h>

#include "etf/check.h"
#include "etf/view.h"

enum { LIST_HEAD_BYTES = 5, LAST_CODE_POINT = 0x10FFFF };

/* A container has the traits of all terms in it. */
enum trait { HAS_TEXT = 1, NOT_IODATA = 2, TOO_DEEP = 4 };

/* A container that the first pass is inside of. */
struct level {
    const uint8_t *start;
    size_t chosen_before; /* the size of `chosen` at its start */
    uint32_t left;        /* terms, including a list's tail */
    uint32_t lists;       /* how many lists are nested here with no other container between them */
    unsigned traits;
};

struct survey {
    const uint8_t *at;
    uint32_t max_depth;
    struct level *levels; /* max_depth + 1; the first one holds the whole term */
    struct writer lists;  /* beyond max_depth, a level is only its `left` */
    struct writer chosen; /* pointers to the lists to flatten, in ascending order */
};

/* A fun that the second pass is inside of. A fun states its size, which flattening changes. */
struct open_fun {
    const uint8_t *end;
    uint8_t *size_field;
};

static void stack_pop(struct writer *stack, void *top, size_t size) {
    stack->size -= size;
    memcpy(top, stack->at + stack->size, size);
}

/* Returns the first term in a container, and stores the number of its terms. Returns NULL for a leaf. */
static const uint8_t *container_enter(const uint8_t *at, uint32_t *count) {
    struct fun fun;
    struct record record;
    switch (at[0]) {
    case ETF_SMALL_TUPLE: *count = at[1]; return at + 2;
    case ETF_LARGE_TUPLE: *count = get_be32(at + 1); return at + 5;
    case ETF_LIST: *count = get_be32(at + 1) + 1; return at + LIST_HEAD_BYTES;
    case ETF_MAP: *count = 2 * get_be32(at + 1); return at + 5;
    case ETF_NEW_FUN:
        view_fun(at, &fun);
        *count = fun.free_count;
        return fun.free_variables;
    case ETF_RECORD:
        view_record(at, &record);
        *count = record.count;
        return record.values;
    default: return NULL;
    }
}

/* ---- choosing ---- */

/* A BEAM encodes any list of bytes as a string, also [0, 1]. These control characters are those of List.ascii_printable?/1. */
static bool string_is_printable(struct bytes string) {
    enum { ESCAPE = 27 };
    for (size_t i = 0; i < string.size; i++) {
        uint8_t byte = string.at[i];
        if (byte < ' ' && byte != ESCAPE && (byte < '\a' || byte > '\r'))
            return false;
    }
    return string.size > 0;
}

static unsigned leaf_traits(const uint8_t *at, bool is_tail) {
    switch (at[0]) {
    case ETF_NIL: return 0;
    case ETF_BINARY: return HAS_TEXT;
    case ETF_STRING: return string_is_printable(bytes_of(at + 3, get_be16(at + 1))) ? HAS_TEXT : 0;
    case ETF_SMALL_INTEGER: return is_tail ? NOT_IODATA : 0;
    case ETF_INTEGER: return is_tail || get_be32(at + 1) > LAST_CODE_POINT ? NOT_IODATA : 0;
    default: return NOT_IODATA;
    }
}

/* Skips a container that lies beyond the limit, and adds its traits. Returns HM_ELIMIT unless it is iodata. */
static int survey_skip_deep(struct survey *survey, unsigned *traits) {
    *traits |= TOO_DEEP;
    for (uint32_t left = 1; !survey->lists.error;) {
        left--;
        if (survey->at[0] == ETF_LIST) {
            if (left > 0)
                writer_put(&survey->lists, &left, sizeof left);
            survey->at = container_enter(survey->at, &left);
            continue;
        }
        *traits |= leaf_traits(survey->at, left == 0);
        if (*traits & NOT_IODATA)
            return HM_ELIMIT;
        survey->at = view_next(survey->at);
        if (left == 0 && survey->lists.size == 0)
            return HM_OK;
        if (left == 0)
            stack_pop(&survey->lists, &left, sizeof left);
    }
    return survey->lists.error;
}

static bool level_is_at_tail(const struct level *level) {
    return level->lists > 0 && level->left == 0;
}

/* An empty piece in the place of a tail only continues the outer list. A VM pads a worker's arguments in that way. */
static struct level level_inside(const struct level *outer, const uint8_t *start, uint32_t count, size_t chosen_before) {
    struct level level = {.start = start, .chosen_before = chosen_before, .left = count};
    if (start[0] == ETF_LIST)
        level.lists = level_is_at_tail(outer) ? outer->lists : outer->lists + 1;
    else
        level.traits = NOT_IODATA;
    return level;
}

/* A chosen list replaces those that were chosen inside it. */
static void survey_leave(struct survey *survey, uint32_t depth) {
    const struct level *level = &survey->levels[depth];
    survey->levels[depth - 1].traits |= level->traits;
    bool may_change = level->lists > FLATTEN_KEPT_LISTS || depth == survey->max_depth;
    if (may_change && level->traits == (HAS_TEXT | TOO_DEEP)) {
        survey->chosen.size = level->chosen_before;
        writer_put(&survey->chosen, &level->start, sizeof level->start);
    }
}

static int survey_choose(struct survey *survey) {
    survey->levels[0] = (struct level){.left = 1};
    for (uint32_t depth = 0; depth > 0 || survey->levels[0].left > 0;) {
        struct level *level = &survey->levels[depth];
        if (level->left == 0) {
            survey_leave(survey, depth--);
            continue;
        }
        level->left--;
        uint32_t count = 0;
        const uint8_t *at = survey->at, *first = container_enter(at, &count);
        if (!first) {
            level->traits |= leaf_traits(at, level->left == 0);
            survey->at = view_next(at);
        } else if (at[0] == ETF_LIST && count > 1 && level_is_at_tail(level)) { /* the next piece, as in etf/check */
            level->left = count;
            survey->at = first;
        } else if (depth < survey->max_depth) {
            survey->levels[++depth] = level_inside(level, at, count, survey->chosen.size);
            survey->at = first;
        } else {
            int error = survey_skip_deep(survey, &level->traits);
            if (error)
                return error;
        }
    }
    if (survey->chosen.error)
        return survey->chosen.error;
    return survey->chosen.size > 0 ? HM_OK : HM_ELIMIT;
}

/* ---- copying ---- */

/* These functions return the end of what they have written. */
static uint8_t *copy_range(uint8_t *out, const uint8_t *at, const uint8_t *end) {
    memcpy(out, at, (size_t)(end - at));
    return out + (end - at);
}

/* The leaves are not joined, because 233 is one byte in iodata and two in chardata.
 * The copy is smaller than the list: it may gain a tail, but loses the head of at least one inner list. */
static uint8_t *copy_leaves(uint8_t *list, const uint8_t *at, const uint8_t *end) {
    uint8_t *out = list + LIST_HEAD_BYTES;
    uint32_t count = 0;
    while (at < end) {
        const uint8_t *next = at[0] == ETF_LIST ? at + LIST_HEAD_BYTES : view_next(at);
        if (at[0] != ETF_LIST && at[0] != ETF_NIL) {
            out = copy_range(out, at, next);
            count++;
        }
        at = next;
    }
    list[0] = ETF_LIST;
    set_be32(list + 1, count);
    *out = ETF_NIL;
    return out + 1;
}

static uint8_t *copy_term(uint8_t *out, struct bytes term, struct reader chosen, struct open_fun *funs) {
    size_t fun_count = 0;
    for (const uint8_t *at = term.at, *next; at < term.at + term.size; at = next) {
        if (at[0] == ETF_NEW_FUN)
            funs[fun_count++] = (struct open_fun){view_skip(at), out + 1};
        if (reader_left(&chosen) > 0 && memcmp(chosen.at, &at, sizeof at) == 0) {
            reader_take(&chosen, sizeof at);
            next = view_skip(at);
            out = copy_leaves(out, at, next);
        } else {
            uint32_t count;
            const uint8_t *first = container_enter(at, &count);
            next = first ? first : view_next(at);
            out = copy_range(out, at, next);
        }
        while (fun_count > 0 && funs[fun_count - 1].end == next) {
            uint8_t *size_field = funs[--fun_count].size_field;
            set_be32(size_field, (uint32_t)(out - size_field));
        }
    }
    return out;
}

/* Returns NULL if allocation fails. */
static struct block *flatten_chosen(struct bytes term, const struct survey *survey) {
    struct open_fun *funs = malloc(survey->max_depth * sizeof *funs);
    struct block *copy = funs ? block_new(term.size) : NULL, *fitted = NULL;
    if (copy) {
        uint8_t *end = copy_term(copy->at, term, reader_of(bytes_of(survey->chosen.at, survey->chosen.size)), funs);
        fitted = block_resize(copy, (size_t)(end - copy->at));
    }
    if (!fitted)
        block_release(copy);
    free(funs);
    return fitted;
}

int flatten_term(struct bytes term, uint32_t max_depth, struct block **flat) {
    if (max_depth < CHECK_DEPTH_DEFAULT || !check_is_walkable(term))
        return HM_ELIMIT;
    struct survey survey = {.at = term.at, .max_depth = max_depth < HM_DEPTH_MAX ? max_depth : HM_DEPTH_MAX};
    writer_init(&survey.lists, term.size);
    writer_init(&survey.chosen, term.size);
    survey.levels = malloc((survey.max_depth + 1) * sizeof *survey.levels);
    int error = survey.levels ? survey_choose(&survey) : HM_ENOMEM;
    free(survey.levels);
    writer_fini(&survey.lists);
    struct block *copy = error ? NULL : flatten_chosen(term, &survey);
    writer_fini(&survey.chosen);
    if (!copy)
        return error ? error : HM_ENOMEM;

    /* Flattening can make two keys of a map equal. That is not the sender's fault, so the error is never HM_EBADTERM. */
    size_t size;
    if (check_term(block_bytes(copy), &(struct hm_check_limits){.depth = max_depth}, &size) != HM_OK) {
        block_release(copy);
        return HM_ELIMIT;
    }
    *flat = copy;
    return HM_OK;
}
