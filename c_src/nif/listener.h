/*
 * nif/listener: the socket on which the worker waits for its VM. Any local process can connect to it, so the VM authenticates with the cookie.
 */
#ifndef HM_NIF_LISTENER_H
#define HM_NIF_LISTENER_H

enum { NIF_COOKIE_MAX_BYTES = 255 };

/* `name` is a path, or @ and an abstract name. Returns the socket, or -1 and errno. */
int nif_listener_open(const char *name);
/* Waits for a peer that sends the cookie, and answers it. Closes the listener, and removes its file. Returns a blocking socket, or -1 and errno. */
int nif_listener_accept(int listener, const char *name, const char *cookie);

#endif
