/*
 * otp/servers/peer_socket: asks a BEAM with which we have much traffic to read its socket more efficiently. Only with hm_options.tune_peers,
 * or if it supervises this node.
 *
 * A BEAM reads a connection in pieces of 1460 bytes (9216 in OTP 29), and polls before each piece. If it initiated the connection, the socket may also be
 * in list mode, which costs a copy of every large frame (tcp_recv and inet_port_binary_data in erts' inet_drv.c). Both limit how fast we can send to it.
 * So we send its net_kernel the request of net_kernel:setopts/2, for this connection only. We repeat the request when another buffer size suits our
 * traffic better (dist/flow/read_size.h). If the buffer has any other size, the BEAM's operator has chosen it, and we set nothing.
 *
 * We never change how the BEAM writes. Without nodelay, or with delay_send, it more often loses what it wrote just before a disconnect.
 * Only a sidecar's own VM sets delay_send (hermod_sidecar_keeper.erl).
 *
 * Nothing depends on an answer. One thread.
 */
#ifndef HM_OTP_SERVERS_PEER_SOCKET_H
#define HM_OTP_SERVERS_PEER_SOCKET_H

#include "otp/otp.h"

void peer_socket_tune(struct hm_node *node, const hm_node_name *peer, enum traffic_news news);

#endif
