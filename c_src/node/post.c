#include "node/post.h"

#include <errno.h>
#include <event2/event.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/platform.h"
#include "node/peers.h"
#include "node/registry.h"
#include "node/route.h"
#include "node/thread.h"

enum {
    BATCH = 256,        /* messages between two looks at the sockets */
    MAX_BACKLOG = 4096, /* a process with this many messages to handle is busy */
    MAX_PAUSE_MS = 16,  /* between two looks at a busy receiver */
};

struct posted {
    STAILQ_ENTRY(posted) link;
    hm_address to;
    size_t term_bytes, total_bytes;
    bool has_dialled;
    unsigned char bytes[]; /* the term, then the receiver's name */
};

STAILQ_HEAD(posted_list, posted);

struct post {
    struct hm_node *node;
    struct platform_wake wake;
    _Atomic uint64_t refusals;
    _Atomic bool breaks_loop;
    pthread_mutex_t lock;
    /* Under the lock: */
    struct posted_list incoming;
    size_t queued_bytes; /* of both lists. While it is not 0, the loop comes back without a further wake-up */
    bool is_stopped;
    /* The node's thread alone: */
    struct posted_list outgoing;
    struct alarm retry;
    int64_t pause_ms;
};

/* ---- any thread ---- */

static struct posted *posted_new(hm_address to, hm_term message) {
    size_t name_bytes = to.name ? strlen(to.name) + 1 : 0, total_bytes = sizeof(struct posted) + message.size + name_bytes;
    struct posted *posted = malloc(total_bytes);
    if (!posted)
        return NULL;
    *posted = (struct posted){.to = to, .term_bytes = message.size, .total_bytes = total_bytes};
    memcpy(posted->bytes, message.bytes, message.size);
    if (to.name)
        posted->to.name = memcpy(posted->bytes + message.size, to.name, name_bytes);
    return posted;
}

/* Under the lock. An empty queue takes a message of any size. */
static int post_enqueue(struct post *post, struct posted *posted) {
    if (post->is_stopped)
        return HM_ESTATE;
    if (post->queued_bytes && post->queued_bytes + posted->total_bytes > post->node->dist.output_high) {
        atomic_fetch_add(&post->refusals, 1);
        return HM_ELIMIT;
    }
    if (!post->queued_bytes)
        platform_wake(&post->wake);
    post->queued_bytes += posted->total_bytes;
    STAILQ_INSERT_TAIL(&post->incoming, posted, link);
    return HM_OK;
}

int hm_post(hm_node *node, hm_address to, hm_term message) {
    if (!message.size || (to.name ? !*to.name : !to.pid.node))
        return HM_EINVAL;
    struct posted *posted = posted_new(to, message);
    if (!posted)
        return HM_ENOMEM;
    struct post *post = node->post;
    pthread_mutex_lock(&post->lock);
    int error = post_enqueue(post, posted);
    pthread_mutex_unlock(&post->lock);
    if (error)
        free(posted);
    return error;
}

void post_wake(const struct hm_node *node) {
    if (node->post)
        platform_wake(&node->post->wake);
}

void post_break_loop(const struct hm_node *node) {
    atomic_store(&node->post->breaks_loop, true);
    post_wake(node);
}

/* ---- the node's thread ---- */

/* NULL: the receiver is on this node. */
static const hm_node_name *posted_peer(const struct hm_node *node, const struct posted *posted) {
    const hm_node_name *name = posted->to.name ? posted->to.node : posted->to.pid.node;
    return name == node->name ? NULL : name;
}

/* Half of a mailbox stays free for other senders, whose messages would be dropped. */
static bool mailbox_is_busy(const struct hm_node *node, hm_address to) {
    const hm_process *process = to.name ? registry_lookup(node, bytes_of(to.name, strlen(to.name))) : process_lookup(node, to.pid);
    if (!process)
        return false;
    uint32_t waiting = process->mailbox.count + process->deferred_count;
    return waiting >= node->max_mailbox - node->max_mailbox / 2 || process->mailbox.count >= MAX_BACKLOG;
}

static bool posted_must_wait(struct hm_node *node, struct posted *posted) {
    const hm_node_name *name = posted_peer(node, posted);
    if (!name)
        return mailbox_is_busy(node, posted->to);
    struct peer *peer = peers_get(node, name);
    if (!peer || peer_is_up(peer))
        return hm_is_busy(node, name);
    if (peer_can_queue(peer, posted->term_bytes))
        return false;
    if (posted->has_dialled)
        return peer_takes_signals(peer); /* it waits for one attempt to connect */
    posted->has_dialled = true;
    return peers_connect(peer, NULL, NULL) == HM_OK;
}

/* Returns the bytes that this frees in the queue. */
static size_t post_send_first(struct post *post) {
    struct hm_node *node = post->node;
    struct posted *posted = STAILQ_FIRST(&post->outgoing);
    size_t total_bytes = posted->total_bytes;
    STAILQ_REMOVE_HEAD(&post->outgoing, link);
    /* REG_SEND needs a sender, and a connection keeps the order of each sender. No process has the id 0. */
    hm_pid from = posted_peer(node, posted) ? (hm_pid){.node = node->name, .creation = node->dist.creation} : HM_NO_PID;
    int error = route_send(node, from, posted->to, (hm_term){posted->bytes, posted->term_bytes}, NULL);
    if (error)
        log_warn(&node->log, "server.post", "a posted message of %zu bytes was not sent: %s", posted->term_bytes, hm_strerror(error));
    free(posted);
    return total_bytes;
}

static void post_send_batch(struct post *post) {
    pthread_mutex_lock(&post->lock);
    STAILQ_CONCAT(&post->outgoing, &post->incoming);
    pthread_mutex_unlock(&post->lock);

    size_t sent_bytes = 0;
    for (int i = 0; i < BATCH && !STAILQ_EMPTY(&post->outgoing) && !posted_must_wait(post->node, STAILQ_FIRST(&post->outgoing)); i++)
        sent_bytes += post_send_first(post);

    pthread_mutex_lock(&post->lock);
    post->queued_bytes -= sent_bytes;
    bool has_more = post->queued_bytes > 0;
    pthread_mutex_unlock(&post->lock);

    if (sent_bytes || !has_more)
        post->pause_ms = 0;
    else if (post->pause_ms < MAX_PAUSE_MS)
        post->pause_ms++;
    if (post->pause_ms)
        alarm_set_ms(post->node->alarms, &post->retry, post->pause_ms);
    else if (has_more)
        platform_wake(&post->wake);
}

static void post_on_retry(struct alarm *alarm) {
    post_send_batch(alarm_owner(alarm, struct post, retry));
}

static void post_on_wake(int fd, short what, void *arg) {
    struct post *post = arg;
    (void)fd;
    (void)what;
    platform_wake_taken(&post->wake);
    thread_on_wake(post->node);
    alarm_clear(post->node->alarms, &post->retry);
    post_send_batch(post);
    if (atomic_exchange(&post->breaks_loop, false))
        event_base_loopbreak(post->node->base);
}

int post_open(struct hm_node *node) {
    struct post *post = calloc(1, sizeof *post);
    if (!post)
        return HM_ENOMEM;
    if (!platform_wake_open(&post->wake, node->base, post_on_wake, post)) {
        int error = errno == ENOMEM ? HM_ENOMEM : HM_ESYSTEM;
        free(post);
        return error;
    }
    post->node = node;
    post->retry.fire = post_on_retry;
    pthread_mutex_init(&post->lock, NULL);
    STAILQ_INIT(&post->incoming);
    STAILQ_INIT(&post->outgoing);
    node->post = post;
    post_wake(node); /* the first round of the loop shows which thread runs it */
    return HM_OK;
}

bool post_reopen(struct hm_node *node) {
    post_close(node);
    if (!platform_wake_open(&node->post->wake, node->base, post_on_wake, node->post))
        return false;
    post_wake(node); /* the queue may hold messages */
    return true;
}

void post_stop(struct hm_node *node) {
    struct post *post = node->post;
    if (!post)
        return;
    pthread_mutex_lock(&post->lock);
    post->is_stopped = true;
    post->queued_bytes = 0;
    STAILQ_CONCAT(&post->outgoing, &post->incoming);
    pthread_mutex_unlock(&post->lock);
    thread_on_wake(node);
    alarm_clear(node->alarms, &post->retry);
    while (!STAILQ_EMPTY(&post->outgoing))
        post_send_first(post);
}

void post_close(struct hm_node *node) {
    if (node->post)
        platform_wake_close(&node->post->wake);
}

void post_free(struct hm_node *node) {
    if (!node->post)
        return;
    pthread_mutex_destroy(&node->post->lock);
    free(node->post);
    node->post = NULL;
}

uint64_t post_refusals(const struct hm_node *node) {
    return node->post ? atomic_load(&node->post->refusals) : 0;
}
