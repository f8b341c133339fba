/* hm_client_fd: a socket pair that holds one byte while hm_client_receive has something to report. A client that is never polled has none. */
#include <errno.h>
#include <event2/util.h>
#include <unistd.h>

#include "api/client/private.h"
#include "base/unshared.h"

void descriptor_update(hm_client *client) {
    struct descriptor *descriptor = &client->descriptor;
    char byte = 0;
    if (!descriptor->is_open || descriptor->is_readable == inbox_is_ready(client))
        return;
    if (descriptor->is_readable) {
        (void)!read(descriptor->ends[0], &byte, 1);
        descriptor->is_readable = false;
    } else {
        descriptor->is_readable = send(descriptor->ends[1], &byte, 1, MSG_NOSIGNAL) == 1;
    }
}

static int descriptor_open(hm_client *client) {
    int *ends = client->descriptor.ends;
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0)
        return client_fail(HM_ESYSTEM, "cannot create the client's descriptor: %s", strerror(errno));
    unshared_set_thread(true);
    for (size_t i = 0; i < 2; i++) {
        evutil_make_socket_closeonexec(ends[i]);
        evutil_make_socket_nonblocking(ends[i]);
        unshared_begin();
        unshared_end(ends[i]);
    }
    unshared_set_thread(client->own && own_node_is_this_thread(client->own));
    client->descriptor.is_open = true;
    descriptor_update(client);
    return HM_OK;
}

void descriptor_close(struct descriptor *descriptor) {
    if (!descriptor->is_open)
        return;
    close(descriptor->ends[0]);
    close(descriptor->ends[1]);
    descriptor->is_open = false;
}

int hm_client_fd(hm_client *client) {
    int error = caller_enter(client);
    if (error)
        return error;
    pthread_mutex_lock(&client->lock);
    error = client->descriptor.is_open ? HM_OK : descriptor_open(client);
    int fd = client->descriptor.ends[0];
    pthread_mutex_unlock(&client->lock);
    caller_leave(client);
    return error ? error : fd;
}
