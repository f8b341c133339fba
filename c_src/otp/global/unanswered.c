/*
 * Requests for global's lock whose connection closed before the answer.
 *
 * A BEAM may still have such a request in its mailbox. If it grants the request while the next connection is up, its monitor of the
 * holder never fires, and that BEAM can never join again. So the request is withdrawn on the next connection. (OTP keeps the lock.)
 */
#include "otp/global/private.h"

static void unanswered_clear(struct unanswered_lock *lock) {
    term_drop(&lock->requester);
    *lock = (struct unanswered_lock){0};
}

static void unanswered_withdraw(struct global_member *m, const hm_node_name *node, enum global_actor actor, hm_term requester) {
    struct round round = {0};
    round_call_lock(m, &round, actor, "del_lock", requester, (struct node_list){&node, 1});
    round_end(&round); /* nothing depends on the answer */
}

void unanswered_add(struct global_member *m, const hm_node_name *node, enum global_actor actor, hm_term requester) {
    if (m->ports->is_connected(m->arg, node)) {
        unanswered_withdraw(m, node, actor, requester);
        return;
    }
    struct unanswered_lock *lock = &m->unanswered[m->unanswered_count++ % UNANSWERED_LOCKS];
    unanswered_clear(lock);
    if (member_copy(m, requester, &lock->requester)) {
        lock->node = node;
        lock->actor = actor;
    }
}

void unanswered_supersede(struct global_member *m, const hm_node_name *node, enum global_actor actor, hm_term requester) {
    for (struct unanswered_lock *lock = m->unanswered; lock < m->unanswered + UNANSWERED_LOCKS; lock++)
        if (lock->node == node && lock->actor == actor && hm_term_equal(lock->requester, requester))
            unanswered_clear(lock);
}

void unanswered_on_nodeup(struct global_member *m, const hm_node_name *node) {
    if (!m->ports->is_connected(m->arg, node))
        return; /* it is down again, and a call would dial */
    for (struct unanswered_lock *lock = m->unanswered; lock < m->unanswered + UNANSWERED_LOCKS; lock++)
        if (lock->node == node) {
            unanswered_withdraw(m, node, lock->actor, lock->requester);
            unanswered_clear(lock);
        }
}

void unanswered_free(struct global_member *m) {
    for (struct unanswered_lock *lock = m->unanswered; lock < m->unanswered + UNANSWERED_LOCKS; lock++)
        unanswered_clear(lock);
}
