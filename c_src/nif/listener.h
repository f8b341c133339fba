/*
 * nif/listener: accepts the VM's connection, and then its call sockets.
 *
 * Any local process can connect, so each peer has to prove the cookie. Only the main thread uses the listener.
 */
#ifndef HM_NIF_LISTENER_H
#define HM_NIF_LISTENER_H

#include <stdbool.h>
#include <stdint.h>

enum { NIF_COOKIE_MAX_BYTES = 255 };

/* `name` is a path, or @ and an abstract name. Borrows the cookie until it is closed. Returns false and errno on failure. */
bool nif_listener_open(const char *name, const char *cookie);
/* Waits for a peer that sends the cookie, and answers it. Returns a blocking socket. */
int nif_listener_accept_connection(void);
/* Waits for a peer that greets as a call socket. Returns a blocking socket. The peer has no answer yet.
 * Returns -1 after nif_listener_interrupt. */
int nif_listener_accept_call_socket(uint16_t *index);
/* Answers that peer. Returns false if it is gone. */
bool nif_listener_confirm_call_socket(int fd);
/* Any thread may call this once the connection is accepted. Returns false if the system can't do it. */
bool nif_listener_interrupt(void);
void nif_listener_close(void);

#endif
