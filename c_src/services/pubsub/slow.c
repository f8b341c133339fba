#include "services/pubsub/slow.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#define HASH_NONFATAL_OOM 1
#define uthash_nonfatal_oom(element) ((element)->lost = true)
#include <uthash.h>

enum {
    PIECES = 256,        /* messages to one node in one handler */
    AGAIN_MS = 100,      /* the delay before a retry after memory ran out */
    MISSED_TOPICS = 256, /* the most topics whose losses are reported to one subscriber; further losses are only counted */
};

/* A node with subscribers. */
struct target {
    UT_hash_handle hh;
    struct slow *slow;
    const hm_node_name *node;
    uint32_t subscribers;
    TAILQ_HEAD(, backlog) backlogs;
    unsigned left; /* how many of PIECES may still be sent during this publication */
    bool busy;     /* it was busy when this publication began */
    bool awaited;   /* on_ready will be called for it, so it must not be freed yet */
    bool logged;     /* its slowness has been logged */
    bool lost;     /* uthash could not add it: out of memory */
};

struct waiting {
    STAILQ_ENTRY(waiting) link;
    size_t topic_size, size;
    unsigned char bytes[]; /* the topic, then the message */
};

/* How much of a topic a slow subscriber has missed. */
struct missed {
    STAILQ_ENTRY(missed) link;
    uint64_t count;
    size_t size;
    unsigned char topic[];
};

struct backlog {
    TAILQ_ENTRY(backlog) link;
    struct reader *reader;
    uint32_t kept, missed_topics;
    size_t kept_bytes;
    STAILQ_HEAD(, waiting) waiting;
    STAILQ_HEAD(, missed) missed;
};

struct slow {
    hm_process *self;
    struct slow_limits limits;
    struct slow_counters counters;
    struct target *targets; /* by node */
    size_t memory;        /* used by all waiting messages and all counts of missed ones */
    hm_build *again;      /* the retry message that the process sends to itself */
    hm_ref own;           /* the reference in that message */
    bool timer;
};

struct slow *slow_new(hm_process *self, const struct slow_limits *limits) {
    struct slow *slow = calloc(1, sizeof *slow);
    if (!slow)
        return NULL;
    slow->self = self;
    slow->limits = *limits;
    slow->own = hm_make_ref(hm_node_of(self));
    slow->again = hm_build_new();
    if (slow->again)
        hm_put_format(slow->again, "{~r, again}", &slow->own);
    if (slow->again && !hm_build_error(slow->again))
        return slow;
    slow_free(slow);
    return NULL;
}

void slow_free(struct slow *slow) {
    struct target *next;
    if (!slow)
        return;
    struct target *target = slow->targets;
    HASH_CLEAR(hh, slow->targets);
    for (; target; target = next) {
        next = target->hh.next;
        free(target);
    }
    hm_build_free(slow->again);
    free(slow);
}

/* ---- nodes ---- */

static struct target *hold_target(struct slow *slow, const hm_node_name *node) {
    struct target *target;
    HASH_FIND_PTR(slow->targets, &node, target);
    if (!target) {
        target = calloc(1, sizeof *target);
        if (!target)
            return NULL;
        target->slow = slow;
        target->node = node;
        TAILQ_INIT(&target->backlogs);
        HASH_ADD_PTR(slow->targets, node, target);
        if (target->lost) {
            free(target);
            return NULL;
        }
    }
    target->subscribers++;
    return target;
}

static void free_idle_target(struct target *target) {
    if (target->subscribers || target->awaited)
        return;
    HASH_DEL(target->slow->targets, target);
    free(target);
}

static bool is_busy(const struct slow *slow, const struct target *target) {
    return hm_is_busy(hm_node_of(slow->self), target->node);
}

/* ---- backlogs ---- */

static size_t memory_of_missed(size_t topic_size) {
    return sizeof(struct missed) + topic_size;
}

static size_t memory_of_waiting(size_t size) {
    return sizeof(struct waiting) + size;
}

static void forget_missed(struct slow *slow, struct backlog *backlog) {
    struct missed *missed = STAILQ_FIRST(&backlog->missed);
    STAILQ_REMOVE_HEAD(&backlog->missed, link);
    backlog->missed_topics--;
    slow->memory -= memory_of_missed(missed->size);
    free(missed);
}

/* The caller frees it. */
static struct waiting *take_oldest(struct slow *slow, struct backlog *backlog) {
    struct waiting *waiting = STAILQ_FIRST(&backlog->waiting);
    size_t size = waiting->topic_size + waiting->size;
    STAILQ_REMOVE_HEAD(&backlog->waiting, link);
    backlog->kept--;
    backlog->kept_bytes -= size;
    slow->memory -= memory_of_waiting(size);
    return waiting;
}

static struct backlog *backlog_of(struct reader *reader) {
    struct backlog *backlog = reader->backlog;
    if (backlog || !(backlog = calloc(1, sizeof *backlog)))
        return backlog;
    backlog->reader = reader;
    STAILQ_INIT(&backlog->waiting);
    STAILQ_INIT(&backlog->missed);
    TAILQ_INSERT_TAIL(&reader->target->backlogs, backlog, link);
    reader->backlog = backlog;
    return backlog;
}

static void drop_backlog(struct slow *slow, struct reader *reader) {
    struct backlog *backlog = reader->backlog;
    if (!backlog)
        return;
    while (!STAILQ_EMPTY(&backlog->waiting))
        free(take_oldest(slow, backlog));
    while (!STAILQ_EMPTY(&backlog->missed))
        forget_missed(slow, backlog);
    TAILQ_REMOVE(&reader->target->backlogs, backlog, link);
    free(backlog);
    reader->backlog = NULL;
}

int slow_add(struct slow *slow, struct reader *reader, hm_pid pid) {
    *reader = (struct reader){.pid = pid, .target = hold_target(slow, pid.node)};
    return reader->target ? HM_OK : HM_ENOMEM;
}

void slow_remove(struct slow *slow, struct reader *reader) {
    drop_backlog(slow, reader);
    reader->target->subscribers--;
    free_idle_target(reader->target);
}

/* ---- while a node is slow ---- */

static bool has_room(const struct slow *slow, size_t memory) {
    return slow->memory + memory <= slow->limits.kept_memory;
}

static void count_missed(struct slow *slow, struct backlog *backlog, hm_term topic) {
    struct missed *missed;
    bool room;
    slow->counters.dropped++;
    if (!backlog)
        return; /* out of memory: the loss is only counted */
    STAILQ_FOREACH (missed, &backlog->missed, link)
        if (missed->size == topic.size && memcmp(missed->topic, topic.bytes, topic.size) == 0) {
            missed->count++;
            return;
        }
    room = backlog->missed_topics < MISSED_TOPICS && has_room(slow, memory_of_missed(topic.size));
    missed = room ? malloc(memory_of_missed(topic.size)) : NULL;
    if (!missed)
        return;
    backlog->missed_topics++;
    slow->memory += memory_of_missed(topic.size);
    missed->count = 1;
    missed->size = topic.size;
    memcpy(missed->topic, topic.bytes, topic.size);
    STAILQ_INSERT_TAIL(&backlog->missed, missed, link);
}

static void drop_oldest(struct slow *slow, struct backlog *backlog) {
    struct waiting *oldest = take_oldest(slow, backlog);
    count_missed(slow, backlog, (hm_term){oldest->bytes, oldest->topic_size});
    free(oldest);
}

/* Evicts this subscriber's oldest messages. If other backlogs fill the shared memory limit, the new message is dropped. */
static bool make_room(struct slow *slow, struct backlog *backlog, size_t size) {
    const struct slow_limits *limits = &slow->limits;
    if (size > limits->kept_bytes)
        return false;
    while (backlog->kept > 0 && (backlog->kept >= limits->kept || backlog->kept_bytes + size > limits->kept_bytes ||
                                 !has_room(slow, memory_of_waiting(size))))
        drop_oldest(slow, backlog);
    return has_room(slow, memory_of_waiting(size));
}

static void keep(struct slow *slow, struct backlog *backlog, hm_term topic, hm_term message) {
    size_t size = topic.size + message.size;
    struct waiting *waiting = backlog && make_room(slow, backlog, size) ? malloc(memory_of_waiting(size)) : NULL;
    if (!waiting) {
        count_missed(slow, backlog, topic);
        return;
    }
    waiting->topic_size = topic.size;
    waiting->size = message.size;
    memcpy(waiting->bytes, topic.bytes, topic.size);
    memcpy(waiting->bytes + topic.size, message.bytes, message.size);
    STAILQ_INSERT_TAIL(&backlog->waiting, waiting, link);
    backlog->kept++;
    backlog->kept_bytes += size;
    slow->memory += memory_of_waiting(size);
    slow->counters.kept++;
}

static void disconnect(struct slow *slow, const struct target *target) {
    slow->counters.disconnected++;
    hm_log(slow->self, HM_LOG_WARN, "pubsub.disconnect", "node=%s does not read, and a subscriber there asked for a disconnect in that case",
           hm_node_name_text(target->node));
    hm_disconnect(hm_node_of(slow->self), target->node);
}

static void drain_target(struct slow *slow, struct target *target);

static enum hm_verdict on_ready(hm_process *self, void *arg) {
    struct target *target = arg;
    (void)self;
    target->awaited = false;
    drain_target(target->slow, target);
    free_idle_target(target);
    return HM_CONTINUE;
}

/* If memory runs out, the next publication tries again. */
static void wait_for(struct slow *slow, struct target *target) {
    if (!target->awaited)
        target->awaited = !hm_when_ready(slow->self, target->node, on_ready, target);
}

void slow_keep(struct slow *slow, struct reader *reader, enum slow_policy policy, hm_term topic, hm_term message) {
    struct target *target = reader->target;
    if (!target->logged) {
        target->logged = true;
        hm_log(slow->self, HM_LOG_WARN, "pubsub.slow",
               "node=%s does not read fast enough: subscribers there miss messages (a higher --output-high takes larger bursts)",
               hm_node_name_text(target->node));
    }
    if (policy == SLOW_DISCONNECT && target->busy) {
        if (is_busy(slow, target)) /* disconnect only once, not again for each subscriber there */
            disconnect(slow, target);
        return;
    }
    if (policy == SLOW_DROP_OLDEST)
        keep(slow, backlog_of(reader), topic, message);
    else
        count_missed(slow, backlog_of(reader), topic);
    wait_for(slow, target);
}

/* ---- when a node is ready again ---- */

enum progress { DONE, BUSY, ENOUGH, FAILED };

/* Sends as much of a backlog as its node accepts. An empty backlog is removed. */
static enum progress drain_reader(struct slow *slow, struct reader *reader, unsigned *left) {
    struct backlog *backlog = reader->backlog;
    struct waiting *waiting;
    struct missed *missed;
    hm_address to = hm_to_pid(reader->pid);
    for (; (missed = STAILQ_FIRST(&backlog->missed)); --*left) {
        if (!*left || is_busy(slow, reader->target))
            return *left ? BUSY : ENOUGH;
        if (hm_sendf(slow->self, to, "{pubsub_dropped, ~t, ~u}", (hm_term){missed->topic, missed->size}, missed->count))
            return FAILED;
        forget_missed(slow, backlog);
    }
    for (; (waiting = STAILQ_FIRST(&backlog->waiting)); --*left) {
        if (!*left || is_busy(slow, reader->target))
            return *left ? BUSY : ENOUGH;
        if (hm_send(slow->self, to, (hm_term){waiting->bytes + waiting->topic_size, waiting->size}))
            return FAILED;
        free(take_oldest(slow, backlog));
    }
    drop_backlog(slow, reader);
    return DONE;
}

static void drain_target(struct slow *slow, struct target *target) {
    struct backlog *backlog;
    enum progress progress = DONE;
    unsigned left = PIECES;
    while (progress == DONE && (backlog = TAILQ_FIRST(&target->backlogs)))
        progress = drain_reader(slow, backlog->reader, &left);
    if (progress == DONE)
        target->logged = false;
    else if (progress != FAILED)
        wait_for(slow, target);
    else if (!slow->timer)
        slow->timer = !hm_send_after(slow->self, AGAIN_MS, hm_build_term(slow->again), NULL);
}

bool slow_info(struct slow *slow, hm_term message) {
    hm_term term;
    hm_ref ref;
    if (!hm_match(message, "{~t, again}", &term) || !hm_get_ref(hm_node_of(slow->self), term, &ref) || !hm_ref_equal(&ref, &slow->own))
        return false;
    slow->timer = false;
    for (struct target *target = slow->targets; target; target = target->hh.next)
        if (!target->awaited && !TAILQ_EMPTY(&target->backlogs))
            drain_target(slow, target);
    return true;
}

/* ---- publications ---- */

bool slow_look(struct slow *slow) {
    bool any = false;
    for (struct target *target = slow->targets; target; target = target->hh.next) {
        bool waits = !TAILQ_EMPTY(&target->backlogs);
        target->busy = is_busy(slow, target);
        target->left = PIECES;
        any |= target->busy || waits;
        if (waits)
            wait_for(slow, target); /* an earlier attempt may have run out of memory */
    }
    return any;
}

bool slow_takes(struct slow *slow, struct reader *reader) {
    if (reader->target->busy)
        return false;
    return !reader->backlog || drain_reader(slow, reader, &reader->target->left) == DONE;
}

const struct slow_counters *slow_counters(const struct slow *slow) {
    return &slow->counters;
}
