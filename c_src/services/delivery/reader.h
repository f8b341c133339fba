/*
 * services/delivery/reader: one process of a node that is behind, with its backlog and its losses.
 *
 * A reader lives while it has a holder, or while anything waits for it. It does not decide when to send.
 */
#ifndef HM_SERVICES_DELIVERY_READER_H
#define HM_SERVICES_DELIVERY_READER_H

#include "services/delivery/state.h"

struct reader *reader_find(const struct target *target, hm_pid pid);
/* Returns NULL without memory. */
struct reader *reader_hold(struct target *target, hm_pid pid);
void reader_release(struct reader *reader); /* NULL is allowed */
/* Frees the released readers for which nothing waits any more. */
void readers_collect(struct target *target);

/* Counts dropped messages that the caller has added to the reader's losses. */
void reader_note_losses(struct reader *reader, uint64_t count);
void reader_lose(struct reader *reader, const struct delivery_message *message);
/* Copies the message into the backlog, whose oldest messages may become losses. */
void reader_keep(struct reader *reader, const struct delivery_message *message);
void reader_lose_backlog(struct reader *reader);
/* Forgets the losses and the backlog. */
void reader_clear(struct reader *reader);

/* Sends a message that was taken from the queue. Without memory, it becomes a loss. */
void reader_send(struct reader *reader, const struct delivery_message *message);
/* Each sends one message, and returns its bytes. 0 means that there is none, or no memory. */
size_t reader_send_loss(struct reader *reader);
size_t reader_send_kept(struct reader *reader);
/* Sends losses and backlog until the node is busy or *left messages are sent. Returns false if memory ran out. */
bool reader_flush(struct reader *reader, unsigned *left);

#endif
