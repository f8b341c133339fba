/*
 * If this node and one member cannot connect, all other members drop this node, again after each return. So this node suspends its
 * membership: it reconnects as a node with connect_all false, which global leaves alone. Nobody announces members to such a node, so it
 * polls for them. It rejoins when it is connected to all of them.
 */
#include "etf/terms.h"
#include "otp/global/private.h"

enum {
    SETTLE_MS = 300, /* for the members to exchange their reports of the closed connections */
    POLL_MS = 1000,
    ALONE_MS = 30000, /* a node that cannot connect by itself has this long to be connected to */
    PAUSE_FIRST_MS = 2000,
    PAUSE_LAST_MS = 300000,
};

static int64_t suspension_now(const struct global_member *m) {
    return m->ports->now_ms(m->arg);
}

static int64_t next_pause(int64_t pause_ms) {
    int64_t doubled_ms = pause_ms ? pause_ms * 2 : PAUSE_FIRST_MS;
    return doubled_ms < PAUSE_LAST_MS ? doubled_ms : PAUSE_LAST_MS;
}

bool suspension_was_recent(const struct global_member *m) {
    return suspension_now(m) < m->suspension.recent_until_ms;
}

/* ---- connections ---- */

/* Only the end of a connection makes a BEAM release our locks and names, or begin a new session. */
static void suspension_disconnect(struct global_member *m) {
    for (struct other *other = m->others; other; other = other->hh.next) {
        other->poll = (struct member_poll){.is_member = other->poll.is_member};
        other_stop_reaching(m, other);
        member_tell_syncers(m, other->name);
        member_handle_down(m, other, DOWN_IGNORE);
    }
    member_disconnect_all(m, member_build(m));
    m->ports->set_timer(m->arg, GLOBAL_TIMER_SUSPENSION, SETTLE_MS);
}

/* A node that refuses us logs each attempt, so the pauses grow. */
static void suspension_dial(struct global_member *m, struct other *other) {
    if (other->up || other->reaching || suspension_now(m) < other->poll.dial_at_ms)
        return;
    other->poll.dial_pause_ms = next_pause(other->poll.dial_pause_ms);
    other->poll.dial_at_ms = suspension_now(m) + other->poll.dial_pause_ms;
    other->reach_tries = 0;
    other->reach_in_sync = false;
    other_try_to_reach(m, other);
}

static void suspension_drop_idle(struct global_member *m) {
    struct other *next = NULL;
    for (struct other *other = m->others; other; other = next) {
        next = other->hh.next;
        other_drop_idle(m, other);
    }
}

void suspension_begin(struct global_member *m, const hm_node_name *missing) {
    log_warn(m->config.log, "global.leave",
             "this node leaves global while it has no connection to the member %s: it reconnects to the other nodes, but shares no global names",
             hm_node_name_text(missing));
    int64_t pause_ms = suspension_was_recent(m) ? next_pause(m->suspension.pause_ms) : 0;
    m->suspension = (struct suspension){
        .missing = missing,
        .holds_changes = true,
        .yields_names = true,
        .pause_ms = pause_ms,
        .earliest_end_ms = suspension_now(m) + pause_ms,
        .accompanied_ms = suspension_now(m),
    };
    for (struct other *other = m->others; other; other = other->hh.next)
        other->poll.is_member = other->known != NOT_KNOWN || other->up;
    suspension_disconnect(m);
}

/* ---- rejoining ---- */

static void suspension_end(struct global_member *m) {
    log_info(m->config.log, "global.return", "this node joins global again");
    m->suspension.missing = NULL;
    m->suspension.recent_until_ms = suspension_now(m) + m->config.setup_ms;
    for (struct other *other = m->others; other; other = other->hh.next)
        other->poll.is_member = other->up;
    suspension_disconnect(m);
}

/* NULL if all have been tried. */
static struct other *rejoin_next_contact(const struct global_member *m) {
    struct other *other = other_find(m, m->suspension.contact);
    if (other && other->poll.is_member)
        return other;
    other = m->others;
    while (other && !other->poll.is_member)
        other = other->hh.next;
    return other;
}

static bool rejoin_is_under_way(const struct global_member *m) {
    for (const struct other *other = m->others; other; other = other->hh.next) {
        bool may_greet = other->up && !other->synced && suspension_was_recent(m);
        if (other->reaching || other->pending != NOT_KNOWN || may_greet)
            return true;
    }
    return false;
}

/* Tries one node at a time. The former peers may be in two partitions by now, and merging those could split both. */
static void rejoin_run(struct global_member *m) {
    if (rejoin_is_under_way(m))
        return;
    struct other *contact = rejoin_next_contact(m);
    if (contact) {
        contact->poll.is_member = false;
        suspension_dial(m, contact);
    } else if (!suspension_was_recent(m)) {
        m->suspension.holds_changes = false;
    }
}

void suspension_on_join(struct global_member *m) {
    if (!m->suspension.yields_names)
        return;
    m->suspension.holds_changes = m->suspension.yields_names = false;
    for (struct other *other = m->others; other; other = other->hh.next)
        other->poll.is_member = false;
}

/* ---- polling for members ---- */

static void poll_note_answer(struct global_member *m, struct other *from, hm_term known) {
    struct hm_list list;
    const hm_node_name *node = NULL;
    int64_t version = 0;
    if (!known.size || !hm_list_begin(known, &list))
        return;
    long count = hm_list_length(known);
    if (!m->suspension.contact || count > m->suspension.contact_knows) {
        m->suspension.contact = from->name;
        m->suspension.contact_knows = count;
    }
    from->poll.is_member = from->poll.was_named = true;
    while (global_next_node(m->config.names, &list, &node, &version)) {
        struct other *other = other_get(m, node);
        if (!other)
            continue;
        other->poll.is_member = other->poll.was_named = true;
        suspension_dial(m, other);
    }
}

bool suspension_answer(struct global_member *m, uint64_t token, const hm_node_name *from, hm_term reply) {
    struct other *other = other_find(m, from);
    if (!other || !other->poll.token || other->poll.token != token)
        return false;
    other->poll.token = 0;
    poll_note_answer(m, other, reply);
    return true;
}

/* Keeps the members that the latest answers have named. True if all of them are connected. */
static bool poll_conclude(struct global_member *m) {
    const hm_node_name *missing = NULL;
    for (struct other *other = m->others; other; other = other->hh.next) {
        other->poll.is_member = other->poll.was_named;
        other->poll.was_named = false;
        if (other->poll.is_member && !other->up && missing != m->suspension.missing)
            missing = other->name;
    }
    if (missing)
        m->suspension.missing = missing;
    return !missing;
}

/* A member that does not answer has one open call, and delays nothing. */
static void poll_ask(struct global_member *m, struct other *other) {
    if (other->poll.token)
        return;
    uint64_t token = ++m->next_token;
    if (m->ports->call(m->arg, GLOBAL_SERVER, other->name, ATOM_TERM("get_known"), token) == HM_OK)
        other->poll.token = token;
}

static void poll_run(struct global_member *m) {
    struct suspension *suspension = &m->suspension;
    int64_t now = suspension_now(m);
    if (suspension->contact && poll_conclude(m) && now >= suspension->earliest_end_ms) {
        suspension_end(m);
        return;
    }
    suspension->contact = NULL;
    for (struct other *other = m->others; other; other = other->hh.next) {
        if (other->poll.takes_part) {
            suspension->accompanied_ms = now;
            poll_ask(m, other);
        } else if (other->poll.is_member) {
            suspension_dial(m, other);
        }
    }
    if (now - suspension->accompanied_ms >= ALONE_MS)
        suspension_end(m); /* all members have gone, or are suspended too */
}

void suspension_on_greeting(struct global_member *m, struct other *other) {
    if (!other->up || other->ignore_down)
        return;
    other->poll.takes_part = true;
    session_tell_apart(m, other->name);
}

void suspension_run(struct global_member *m) {
    if (m->suspension.holds_changes) {
        m->ports->set_timer(m->arg, GLOBAL_TIMER_SUSPENSION, POLL_MS);
        if (m->suspension.missing)
            poll_run(m);
        else
            rejoin_run(m);
    }
    suspension_drop_idle(m);
}
