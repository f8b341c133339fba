/*
 * Finds out whether a member that this node cannot reach is alive. It may be a script that has exited since it was announced, and no
 * Hermod node reports the loss of a BEAM. So this node asks the connected members, and leaves global only if one of them names that member.
 *
 * The request is get_synced, which lists only connected nodes. get_known would also list a node that the other member still waits for.
 */
#include "etf/terms.h"
#include "otp/global/private.h"

void inquiry_begin(struct global_member *m, struct other *missing) {
    missing->inquiry = (struct inquiry){.token = ++m->next_token};
    for (const struct other *asked = m->others; asked; asked = asked->hh.next) {
        if (!asked->up || asked->known == NOT_KNOWN)
            continue;
        if (m->ports->call(m->arg, GLOBAL_SERVER, asked->name, ATOM_TERM("get_synced"), missing->inquiry.token) == HM_OK)
            missing->inquiry.open_calls++;
    }
}

static bool reply_names_node(const struct global_member *m, hm_term reply, const hm_node_name *wanted) {
    struct hm_list list;
    const hm_node_name *node = NULL;
    int64_t version = 0;
    if (!reply.size || !hm_list_begin(reply, &list))
        return false;
    while (global_next_node(m->config.names, &list, &node, &version))
        if (node == wanted)
            return true;
    return false;
}

bool inquiry_answer(struct global_member *m, uint64_t token, hm_term reply) {
    struct other *missing = m->others;
    while (missing && (missing->inquiry.open_calls == 0 || missing->inquiry.token != token))
        missing = missing->hh.next;
    if (!missing)
        return false;
    missing->inquiry.open_calls--;
    bool has_joined_again = missing->known != NOT_KNOWN;
    if (!has_joined_again && reply_names_node(m, reply, missing->name) && partition_would_overlap(m, missing))
        suspension_begin(m, missing->name);
    other_drop_idle(m, missing);
    return true;
}
