#include "otp/pg/bag.h"

#include <stdlib.h>
#include <string.h>

enum { SEARCHED = 64 }; /* up to this size, a linear search is as fast as the index */

/*
 * The index is one allocation. First comes a hash table by member, with `index_size' slots and open addressing. After it, each array position has
 * a link to the next older entry of the same member. All values are array positions plus 1, so 0 means none.
 */

/* Processes and groups that were created in sequence often leave in that order, so runs of eight get adjacent slots. The key may be a group's
 * address. Longer runs would make shifting entries after a removal slow. */
static uint32_t hash_of(struct pg_member member) {
    uint64_t place = ((uint64_t)member.serial << 32) + member.id + member.creation / 128;
    return (uint32_t)((place >> 3) * 0x9E3779B97F4A7C15u >> 32) << 3 | (place & 7);
}

static uint32_t *older_of(const struct bag *bag, uint32_t place) {
    return &bag->index[bag->index_size + place - 1];
}

static uint32_t find(const struct bag *bag, struct pg_member member) {
    uint32_t mask = bag->index_size - 1, at = hash_of(member) & mask;
    while (bag->index[at] && !pg_member_equal(bag->members[bag->index[at] - 1], member))
        at = (at + 1) & mask;
    return at;
}

static void enter(struct bag *bag, uint32_t place) {
    uint32_t at = find(bag, bag->members[place - 1]);
    *older_of(bag, place) = bag->index[at];
    bag->index[at] = place;
}

static void enter_all(struct bag *bag) {
    memset(bag->index, 0, bag->index_size * sizeof *bag->index);
    for (uint32_t place = 1; place <= bag->end; place++)
        if (!bag_is_hole(bag->members[place - 1]))
            enter(bag, place);
}

static void drop_index(struct bag *bag) {
    free(bag->index);
    bag->index = NULL;
    bag->index_size = 0;
}

/* Builds the index, including the members that the array already has. */
static void make_index(struct bag *bag) {
    uint64_t size = SEARCHED;
    while (size < (uint64_t)bag->capacity * 2)
        size *= 2;
    drop_index(bag);
    if (size > UINT32_MAX || !(bag->index = malloc((size + bag->capacity) * sizeof *bag->index)))
        return;
    bag->index_size = (uint32_t)size;
    enter_all(bag);
}

/* Removes this member's newest entry from the index. Later entries that probed past this slot move up. */
static void leave(struct bag *bag, uint32_t at) {
    uint32_t mask = bag->index_size - 1, older = *older_of(bag, bag->index[at]);
    bag->index[at] = older;
    if (older)
        return;
    for (uint32_t next = (at + 1) & mask; bag->index[next]; next = (next + 1) & mask) {
        uint32_t home = hash_of(bag->members[bag->index[next] - 1]) & mask;
        if (((next - home) & mask) < ((next - at) & mask))
            continue;
        bag->index[at] = bag->index[next];
        at = next;
    }
    bag->index[at] = 0;
}

static void close_holes(struct bag *bag) {
    uint32_t end = 0;
    if (bag->end == bag->count)
        return;
    for (uint32_t i = 0; i < bag->end; i++)
        if (!bag_is_hole(bag->members[i]))
            bag->members[end++] = bag->members[i];
    bag->end = end;
    if (bag->index)
        enter_all(bag);
}

static bool resize(struct bag *bag, uint32_t capacity) {
    struct pg_member *members = realloc(bag->members, capacity * sizeof *members);
    if (!members)
        return false;
    bag->members = members;
    bag->capacity = capacity;
    if (bag->index)
        make_index(bag);
    return true;
}

bool bag_reserve(struct bag *bag, uint32_t more) {
    if (bag->end + (uint64_t)more <= bag->capacity)
        return true;
    if (bag->count < bag->end / 2) {
        close_holes(bag);
        if (bag->end + (uint64_t)more <= bag->capacity)
            return true;
    }
    uint64_t wanted = bag->end + (uint64_t)more, capacity = bag->capacity + bag->capacity / 2 + 1;
    capacity = capacity < wanted ? wanted : capacity;
    return capacity <= UINT32_MAX && resize(bag, (uint32_t)capacity);
}

void bag_add(struct bag *bag, const struct pg_member *members, uint32_t count) {
    memcpy(bag->members + bag->end, members, count * sizeof *members);
    bag->count += count;
    while (count-- > 0) {
        bag->end++;
        if (bag->index)
            enter(bag, bag->end);
    }
}

static bool search(struct bag *bag, struct pg_member member) {
    for (uint32_t i = bag->end; i-- > 0;) {
        if (pg_member_equal(bag->members[i], member)) {
            memmove(bag->members + i, bag->members + i + 1, (bag->end - i - 1) * sizeof *bag->members);
            bag->end--;
            return true;
        }
    }
    return false;
}

static bool look_up(struct bag *bag, struct pg_member member) {
    uint32_t at = find(bag, member), place = bag->index[at];
    if (!place)
        return false;
    leave(bag, at);
    bag->members[place - 1] = (struct pg_member){0};
    while (bag->end > 0 && bag_is_hole(bag->members[bag->end - 1]))
        bag->end--;
    return true;
}

bool bag_take(struct bag *bag, struct pg_member member) {
    if (!bag->index && bag->end > SEARCHED && !pg_member_equal(bag->members[bag->end - 1], member))
        make_index(bag);
    if (!(bag->index ? look_up(bag, member) : search(bag, member)))
        return false;
    bag->count--;
    if (bag->count >= bag->end / 2 && bag->count >= bag->capacity / 4)
        return true;
    close_holes(bag);
    if (bag->count <= SEARCHED / 2)
        drop_index(bag);
    if (bag->count > 0 && bag->count < bag->capacity / 4)
        (void)resize(bag, bag->count * 2);
    return true;
}

struct pg_member *bag_all(struct bag *bag) {
    close_holes(bag);
    return bag->members;
}

void bag_fini(struct bag *bag) {
    free(bag->members);
    free(bag->index);
    *bag = (struct bag){0};
}
