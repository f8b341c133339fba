/*
 * otp/servers/misuse: warns of mistakes in an application's handlers (server.misuse). It never changes what a server does.
 *
 * A class gets each warning once, however many servers it has. Only otp/servers/gen_server calls it. One thread.
 */
#ifndef HM_OTP_SERVERS_MISUSE_H
#define HM_OTP_SERVERS_MISUSE_H

#include "node/process.h"

enum misuse { MISUSE_OPEN_CALL, MISUSE_DISCARDED_STOP };

/* Zeroed, it is empty. When it is full, it forgets the oldest warning. */
struct misuse_memory {
    uint64_t warned[64]; /* hashes of a class's module and a mistake */
    unsigned next;
};

void misuse_warn(hm_process *self, enum misuse mistake);

#endif
