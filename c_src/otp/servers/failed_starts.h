/*
 * otp/servers/failed_starts: the servers whose start failed before the event loop had run.
 *
 * A stop ends processes by their slots (api/stop.c). A server that starts on a later attempt gets the slot of its first attempt.
 * So it ends as if that attempt had succeeded. Attempts belong together if they have the same class, and the same name or none.
 * The server may have waited for one that has started since then. So it never gets a slot in which it would outlast such a server.
 * Servers that failed in a row take their slots in the order of their recovery.
 * Node thread only.
 */
#ifndef HM_OTP_SERVERS_FAILED_STARTS_H
#define HM_OTP_SERVERS_FAILED_STARTS_H

#include <hermod/server.h>

struct start_attempt {
    const struct hm_server_class *class;
    const char *name; /* may be NULL */
};

/* Copies the attempt. Does nothing once the loop has run, or without memory. */
void failed_starts_add(hm_node *node, struct start_attempt attempt, uint32_t slot);
/* Returns a slot for process_spawn_in, or 0. */
uint32_t failed_starts_claim_slot(hm_node *node, struct start_attempt attempt);
void failed_starts_free(hm_node *node);

#endif
