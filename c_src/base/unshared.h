/*
 * base/unshared: descriptors that a forked child must not keep. A fork handler closes the child's copies.
 *
 * A child that kept a client's socket would keep its dead parent connected. Only base/platform_*.c reports descriptors, and only those count that a
 * thread opens while it has asked for it. Any thread.
 */
#ifndef HM_BASE_UNSHARED_H
#define HM_BASE_UNSHARED_H

#include <stdbool.h>

/* Sets whether the descriptors that this thread opens from now on are unshared. */
void unshared_set_thread(bool is_on);

/* Call these two around the call that opens a descriptor. No fork happens between them. unshared_end returns fd, which may be -1, and keeps errno. */
void unshared_begin(void);
int unshared_end(int fd);
/* Call it before closing a descriptor that is not a socket. A socket is recognized by its inode. */
void unshared_forget(int fd);

#endif
