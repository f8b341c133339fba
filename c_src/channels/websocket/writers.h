/*
 * channels/websocket/writers: writes to many sockets at once, on two processors. The kernel takes longer to send a message to a browser than the node takes to
 * prepare it.
 *
 * The second thread sees only descriptors and bytes. The node's thread waits until all writes are done. No write blocks.
 */
#ifndef HM_CHANNELS_WEBSOCKET_WRITERS_H
#define HM_CHANNELS_WEBSOCKET_WRITERS_H

#include <sys/types.h>
#include <sys/uio.h>

enum { WRITE_PARTS = 8 };

struct write {
    int fd, count;
    struct iovec parts[WRITE_PARTS]; /* borrowed */
    ssize_t written;                 /* -1: nothing was written, for whatever reason */
};

struct writers;

/* Returns NULL when out of memory, or if the machine has only one processor. */
struct writers *writers_new(void);
void writers_free(struct writers *writers); /* NULL is allowed */
/* Does all writes, in any order. If writers is NULL, the calling thread does them one by one. */
void writers_write(struct writers *writers, struct write *writes, size_t count);

#endif
