#include "otp/servers/peer_socket.h"

#include "node/peers.h"
#include "node/process.h"

enum {
    OLD_BUFFER_BYTES = 1460,
    /* No more, though it would be faster: a BEAM delivers all that it has read in one go, and with 136 KiB of small messages its calls to other nodes
     * took 22 times as long. */
    NEW_BUFFER_BYTES = 9216,
    ANSWER_MS = 60 * 1000, /* the question stands behind all that it has not read */
};

static bool is_default_buffer(int64_t bytes) {
    return bytes == OLD_BUFFER_BYTES || bytes == NEW_BUFFER_BYTES;
}

static enum hm_verdict on_socket_set(hm_process *self, void *arg, int error, hm_term reply) {
    bool is_set = error == HM_OK && hm_is_atom(reply, "ok");
    log_debug(&self->node->log, "peer.buffer", "node=%s %s", hm_node_name_text(arg), is_set ? "has set its buffer" : "did not set its buffer");
    return HM_CONTINUE;
}

static enum hm_verdict on_socket_told(hm_process *self, void *arg, int error, hm_term reply) {
    const struct peer *peer = peers_find(self->node, arg);
    int64_t bytes;
    if (error || !peer || !peer_is_up(peer)) /* a call would dial it again */
        return HM_CONTINUE;
    if (hm_match(reply, "{ok, [{buffer, ~i}]}", &bytes) && is_default_buffer(bytes))
        hm_callf(self, hm_to_name("net_kernel", arg), ANSWER_MS, on_socket_set, arg, "{setopts, ~a, [{buffer, ~i}, {mode, binary}]}",
                 hm_node_name_text(self->node->name), (int64_t)NEW_BUFFER_BYTES);
    else
        log_debug(&self->node->log, "peer.buffer", "node=%s keeps its buffer", hm_node_name_text(arg));
    return HM_CONTINUE;
}

void peer_socket_widen(struct hm_node *node, const hm_node_name *peer) {
    hm_process *asker = node->stopping ? NULL : process_lookup(node, otp_of(node)->net_kernel);
    if (asker)
        hm_callf(asker, hm_to_name("net_kernel", peer), ANSWER_MS, on_socket_told, (void *)peer, "{getopts, ~a, [buffer]}", hm_node_name_text(node->name));
}
