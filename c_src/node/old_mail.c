#include "node/old_mail.h"

#include <stdlib.h>

#include "node/registry.h"

struct mail_reader {
    struct process_waiter waiter; /* must be first: callbacks receive a pointer to it */
    LIST_ENTRY(mail_reader) link;
    hm_process *process;
};

struct mail_mark {
    struct message message; /* must be first: it is freed as a message */
    LIST_ENTRY(mail_mark) link;
    struct peer *peer; /* stays while it has marks; all processes end before the peers do */
    hm_pid reader;
};

static void on_reader_ended(struct process_waiter *waiter, hm_term reason) {
    struct mail_reader *reader = (struct mail_reader *)waiter;
    (void)reason;
    LIST_REMOVE(reader, link);
    free(reader);
}

int hm_no_redial(hm_process *self) {
    static const struct waiter_class class = {.ended = on_reader_ended};
    if (self->no_redial)
        return HM_OK;
    struct mail_reader *reader = malloc(sizeof *reader);
    if (!reader)
        return HM_ENOMEM;
    reader->process = self;
    LIST_INSERT_HEAD(&self->node->mail_readers, reader, link);
    process_wait(self, &reader->waiter, &class);
    self->no_redial = true;
    return HM_OK;
}

/* Also runs if the process has already exited. */
static enum hm_verdict on_mark(hm_process *self, struct message *message) {
    struct mail_mark *mark = message->arg;
    (void)self;
    LIST_REMOVE(mark, link);
    peers_drop_if_idle(mark->peer);
    return HM_CONTINUE;
}

static bool has_messages(const hm_process *process) {
    return process->mailbox.count || process->deferred_count || process->running;
}

void old_mail_mark(struct peer *peer) {
    struct mail_reader *reader;
    LIST_FOREACH(reader, &peer_node(peer)->mail_readers, link) {
        struct mail_mark *mark = has_messages(reader->process) ? malloc(sizeof *mark) : NULL;
        if (!mark)
            continue;
        *mark = (struct mail_mark){.message = {.kind = MESSAGE_CALL, .run = on_mark, .arg = mark}, .peer = peer, .reader = reader->process->pid};
        LIST_INSERT_HEAD(&peer_relations(peer)->marks, mark, link);
        process_deliver(reader->process, &mark->message);
    }
}

bool old_mail_is_left(struct peer *peer, hm_pid reader) {
    const struct mail_mark *mark;
    LIST_FOREACH(mark, &peer_relations(peer)->marks, link)
        if (hm_pid_equal(mark->reader, reader))
            return true;
    return false;
}

void old_mail_report_drop(struct peer *peer, hm_pid reader) {
    struct hm_node *node = peer_node(peer);
    const hm_process *process = process_lookup(node, reader);
    hm_count_lost(node, "peer.no_redial", 1);
    if (process)
        log_write(&node->log, LOG_INFO, "peer.no_redial", "node=%s has disconnected, so a message from %s to it is dropped",
                  hm_node_name_text(peer_name(peer)), process_label(process).text);
}
