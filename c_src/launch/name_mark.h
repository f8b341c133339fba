/*
 * launch/name_mark: shows the commands on this machine which node names are in use, even without epmd.
 *
 * A mark is an abstract socket that receives nothing, and disappears with its process. Only Linux has such sockets.
 */
#ifndef HM_LAUNCH_NAME_MARK_H
#define HM_LAUNCH_NAME_MARK_H

#include <stdbool.h>
#include <sys/socket.h>
#include <sys/un.h>

/* Marks NAME@HOST until the process exits. A failure is ignored, because a node works without its mark. */
void name_mark_set(const char *node);
bool name_mark_exists(const char *node);
/* The address of a node's abstract socket for some purpose. Returns its size, or 0 if the system has no such sockets. */
socklen_t name_mark_address(struct sockaddr_un *address, const char *purpose, const char *node);

#endif
