#include "otp/servers/failed_starts.h"

#include <stdlib.h>
#include <string.h>

#include "node/thread.h"
#include "otp/otp.h"
#include "otp/servers/gen_server.h"

struct failed_start {
    struct failed_start *next;
    struct start_attempt attempt;
    uint32_t slot;
    char name[];
};

static bool attempt_repeats(struct start_attempt a, struct start_attempt b) {
    return a.class == b.class && (a.name && b.name ? strcmp(a.name, b.name) == 0 : a.name == b.name);
}

static bool late_server_is_above(const hm_node *node, uint32_t slot) {
    for (uint32_t id = slot + 1; id < node->slot_count; id++)
        if (process_slot_is_late(node, id) && node->slots[id].process && node->slots[id].process->class == &gen_server_class)
            return true;
    return false;
}

void failed_starts_add(hm_node *node, struct start_attempt attempt, uint32_t slot) {
    size_t name_bytes = attempt.name ? strlen(attempt.name) + 1 : 0;
    struct failed_start *failed = thread_has_run(node) ? NULL : malloc(sizeof *failed + name_bytes);
    if (!failed)
        return;
    *failed = (struct failed_start){.next = otp_of(node)->failed_starts, .attempt = attempt, .slot = slot};
    if (attempt.name)
        failed->attempt.name = memcpy(failed->name, attempt.name, name_bytes);
    otp_of(node)->failed_starts = failed;
}

/* Adjacent failed starts have the same place among the other servers. The first to succeed takes the lowest slot, so the others can follow it. */
static void failed_start_move_down(hm_node *node, struct failed_start *moved) {
    uint32_t lowest = moved->slot;
    while (lowest > 1 && process_slot_is_withheld(node, lowest - 1))
        lowest--;
    for (struct failed_start *failed = otp_of(node)->failed_starts; failed; failed = failed->next)
        if (failed->slot == lowest)
            failed->slot = moved->slot;
    moved->slot = lowest;
}

uint32_t failed_starts_claim_slot(hm_node *node, struct start_attempt attempt) {
    struct failed_start *oldest = NULL;
    if (!thread_has_run(node))
        return 0;
    for (struct failed_start *failed = otp_of(node)->failed_starts; failed; failed = failed->next)
        if (process_slot_is_withheld(node, failed->slot) && attempt_repeats(failed->attempt, attempt))
            oldest = failed;
    if (!oldest || late_server_is_above(node, oldest->slot))
        return 0;
    failed_start_move_down(node, oldest);
    process_claim_slot(node, oldest->slot);
    return oldest->slot;
}

void failed_starts_free(hm_node *node) {
    for (struct failed_start *failed; (failed = otp_of(node)->failed_starts); free(failed))
        otp_of(node)->failed_starts = failed->next;
}
