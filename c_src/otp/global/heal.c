/*
 * What follows from a join by itself, as a rule, and did not: it is made up for after a while. OTP leaves all of it as it is, so that its protocol
 * can end in disagreement, or with a lock that nobody gives back. Two BEAM nodes keep these gaps between themselves (erlang_test_nodes/support/mesh.erl).
 */
#include <stdlib.h>

#include "otp/global/private.h"

enum { HEAL_MS = 5000 };

void heal_at(struct global_member *m, int64_t at_ms) {
    if (m->heal_ms && m->heal_ms <= at_ms)
        return;
    int64_t left = at_ms - m->ports->now_ms(m->arg);
    m->heal_ms = at_ms;
    m->ports->set_timer(m->arg, GLOBAL_TIMER_HEAL, left > 0 ? left : 0);
}

void heal_watch(struct global_member *m, int64_t *since_ms) {
    *since_ms = m->ports->now_ms(m->arg);
    heal_at(m, *since_ms + HEAL_MS);
}

/* HEAL_MS after this; when it is not, the timer comes then. */
static bool is_due(struct global_member *m, int64_t since_ms) {
    if (m->ports->now_ms(m->arg) - since_ms >= HEAL_MS)
        return true;
    heal_at(m, since_ms + HEAL_MS);
    return false;
}

/* ---- sessions ---- */

static void begin_again(struct global_member *m, struct other *other) {
    log_info(m->config.log, "global.again", "%s does not know this node: synchronizing with it again",
             hm_node_name_text(other->name));
    other->again = true;
    heal_watch(m, &other->again_ms);
    session_begin(m, other);
}

/* A BEAM that takes us for in sync does not answer a new session. It begins one only on a new connection. */
static void heal_ignored_session(struct global_member *m, struct other *other) {
    if (!other->again_ms || other->synced || other->pending != NOT_KNOWN || !is_due(m, other->again_ms))
        return;
    log_info(m->config.log, "global.again", "%s does not synchronize with this node: reconnecting", hm_node_name_text(other->name));
    other->again_ms = 0;
    partition_begin_anew(m, other);
    m->ports->disconnect(m->arg, other->name); /* it ignores remove_connection of a node that it does not know */
}

/*
 * Who told us of him ended before it told him of us: he waits for a session with us, or has given his up, and we take him for known and never
 * get in sync. We begin a session as if the connection were new; his init_connect counts if he acknowledges ours with the tag of it. One of us
 * that waits in the same way does likewise. The other way round, a BEAM that knows us would ignore our session: it has to forget us first.
 */
static void heal_session(struct global_member *m, struct other *other) {
    if (other->early.set && !(other->known != NOT_KNOWN && other->synced)) {
        if (is_due(m, other->early.since_ms))
            begin_again(m, other);
    } else if (other->owes_ms && is_due(m, other->owes_ms)) {
        if (other->met) {
            begin_again(m, other);
        } else { /* he knows us from before, and so does not say it */
            other->owes_ms = 0;
            member_tell_in_sync(m, other->name);
        }
    } else if (other->stranger_ms && other->known == NOT_KNOWN && is_due(m, other->stranger_ms)) {
        log_info(m->config.log, "global.again", "%s knows this node, but this node does not know it: reconnecting",
                 hm_node_name_text(other->name));
        other->stranger_ms = 0;
        partition_begin_anew(m, other);
    }
}

/* ---- names ---- */

/*
 * A BEAM may be in sync and lack our names. From OTP 28 on the end of a lock overtakes the new_nodes that was sent under it, when its
 * sender ends, and restart_connect/3 deletes them: those of one node all at once. Then all are registered again.
 *
 * Nobody is asked. global monitors the process of each name, so a name whose process nobody there monitors is not known there. An
 * answer could be late, as while a lock is set there, and a BEAM that sends it dials: a node that was cut off would come back by it.
 * One process may have another watcher there, so several are looked at; and what is missing may be on its way, so it has to be missing twice.
 */
enum { LOOKED_AT = 100 };

static bool is_own(const struct global_member *m, const struct global_name *name) {
    return name->pid.node == m->config.self && !name->external;
}

static bool lacks_names(const struct global_member *m, const struct other *other) {
    const struct global_name *name, *next;
    unsigned left = LOOKED_AT;
    HASH_ITER(by_ref, m->names.refs, name, next) {
        if (!is_own(m, name) || !m->ports->is_alive(m->arg, name->pid))
            continue;
        if (!m->ports->is_watched(m->arg, name->pid, other->name))
            return true;
        if (--left == 0)
            break;
    }
    return false;
}

static void check_names(struct global_member *m, struct other *other) {
    struct global_name *name, *next;
    bool before = other->lacks_names;
    other->check_ms = 0;
    other->lacks_names = lacks_names(m, other);
    if (other->lacks_names && !before)
        heal_watch(m, &other->check_ms);
    if (!other->lacks_names || !before || m->registrar.again > 0)
        return;
    log_info(m->config.log, "global.names_lost", "%s does not have the names of this node: they are registered again",
             hm_node_name_text(other->name));
    HASH_ITER(by_ref, m->names.refs, name, next)
        if (is_own(m, name))
            registrar_add_again(m, name);
}

/* ---- the timer ---- */

void heal_run(struct global_member *m) {
    struct other *other, *next;
    int64_t now = m->ports->now_ms(m->arg);
    m->heal_ms = 0;
    HASH_ITER(hh, m->others, other, next) {
        if (other->awaited_ms > now)
            heal_at(m, other->awaited_ms);
        else if (other->awaited_ms)
            member_give_up(m, other);
    }
    HASH_ITER(hh, m->others, other, next) {
        if (other->up && other->retry_ms && now < other->retry_ms) {
            heal_at(m, other->retry_ms);
        } else if (other->up && other->retry_ms) { /* restart() has put it off */
            other->retry_ms = 0;
            if (other->again_ms) /* the new session gets its whole time */
                heal_watch(m, &other->again_ms);
            session_nodeup(m, other);
        } else if (other->up && !other->resolver) {
            heal_session(m, other);
        } else if (other->up && other->again) {
            heal_ignored_session(m, other);
        }
        if (other->up && other->known != NOT_KNOWN && other->check_ms && is_due(m, other->check_ms))
            check_names(m, other);
    }
}
