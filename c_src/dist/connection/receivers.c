#include "dist/connection/receivers.h"

#include <stdlib.h>
#include <string.h>

#include "etf/ids.h"

/* A list only grows at its end, so the ranges that share it stay valid. */
struct pid_list {
    size_t references, count, capacity;
    uint8_t (*pids)[PID_NUMBERS];
};

static void list_release(struct output *output, struct pid_list *list) {
    if (!list || --list->references)
        return;
    if (output->newest_list == list)
        output->newest_list = NULL;
    output->held -= sizeof *list + list->capacity * PID_NUMBERS;
    free(list->pids);
    free(list);
}

static bool list_grow(struct output *output, struct pid_list *list, size_t count) {
    size_t capacity = count + list->capacity / 4;
    void *pids = realloc(list->pids, capacity * PID_NUMBERS);
    if (!pids)
        return false;
    output->held += (capacity - list->capacity) * PID_NUMBERS;
    list->pids = pids;
    list->capacity = capacity;
    return true;
}

/* Whether the list has these pids from `start` on, as far as it reaches. */
static bool list_matches(const struct pid_list *list, size_t start, const hm_pid pids[], size_t count) {
    for (size_t i = 0; i < count && start + i < list->count; i++) {
        uint8_t numbers[PID_NUMBERS];
        pid_put_numbers(&pids[i], numbers + PID_NUMBERS);
        if (memcmp(list->pids[start + i], numbers, PID_NUMBERS) != 0)
            return false;
    }
    return true;
}

static bool receivers_unshare(struct output *output, struct receivers *receivers, size_t capacity) {
    struct pid_list *list = calloc(1, sizeof *list);
    if (!list || !list_grow(output, list, capacity)) {
        free(list);
        return false;
    }
    output->held += sizeof *list;
    list->references = 1;
    list->count = receivers->end;
    if (receivers->list)
        memcpy(list->pids, receivers->list->pids, list->count * PID_NUMBERS);
    list_release(output, receivers->list);
    receivers->list = output->newest_list = list;
    return true;
}

bool receivers_add(struct output *output, struct receivers *receivers, const hm_pid pids[], size_t count) {
    size_t start = receivers->end, end = start + count;
    if (!receivers->list && output->newest_list) {
        receivers->list = output->newest_list;
        receivers->list->references++;
    }
    bool matches = receivers->list && list_matches(receivers->list, start, pids, count);
    if (!matches && !receivers_unshare(output, receivers, end))
        return false;
    struct pid_list *list = receivers->list;
    if (end > list->capacity && !list_grow(output, list, end))
        return false;
    for (; list->count < end; list->count++)
        pid_put_numbers(&pids[list->count - start], list->pids[list->count] + PID_NUMBERS);
    receivers->end = end;
    return true;
}

void receivers_take(struct receivers *receivers, uint8_t *pid_end) {
    memcpy(pid_end - PID_NUMBERS, receivers->list->pids[receivers->next++], PID_NUMBERS);
}

void receivers_fini(struct output *output, struct receivers *receivers) {
    list_release(output, receivers->list);
    *receivers = (struct receivers){0};
}
