/*
 * nif/messages: sends messages to the VM's processes. Any thread.
 *
 * A sender usually waits for the VM's answer. Libraries stop their threads when the receiver is gone, and the
 * wait provides backpressure. The answer `more` is a permit to send some small messages without waiting.
 */
#ifndef HM_NIF_MESSAGES_H
#define HM_NIF_MESSAGES_H

#include "nif/terms/terms.h"

/* Returns false if the process is not alive, or if the VM has refused the message. */
bool message_send(ERL_NIF_TERM pid, ERL_NIF_TERM message);
/* Sends {Pid, Message} without waiting. It arrives before all later answers to calls. */
void message_post(ERL_NIF_TERM delivery);
/* Call it whenever the library could learn that a process has exited. */
void messages_end_permits(void);

#endif
