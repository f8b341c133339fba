#include "watchdog/adopt.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "worker/template.h"

enum {
    MAX_REQUEST_BYTES = 2 << 20,
    START_SECONDS = 5 /* the watchdog reads no orders while the fork enters its sandbox */
};

static bool receive(void *bytes, size_t size) {
    return recv(STDIN_FILENO, bytes, size, MSG_WAITALL) == (ssize_t)size;
}

bool adoption_read(struct adoption *adoption, const char *numbers) {
    uint32_t length;
    int found = sscanf(numbers, FORK_ARGUMENT, &adoption->worker, &adoption->control, &adoption->output,
                       &adoption->start);
    if (found != 4 || adoption->worker <= 1 || !receive(&length, sizeof length) || ntohl(length) > MAX_REQUEST_BYTES)
        return false;
    size_t size = ntohl(length), slots = size + 2;
    adoption->arguments = calloc(slots, sizeof(char *) + 1); /* the texts follow the pointers */
    if (!adoption->arguments)
        return false;
    char *texts = (char *)(adoption->arguments + slots);
    if (!receive(texts, size))
        return false;
    adoption->count = 1;
    for (char *text = texts; text < texts + size; text += strlen(text) + 1)
        adoption->arguments[adoption->count++] = text;
    return true;
}

bool adoption_name(const struct adoption *adoption, char *const *command, bool has_sandbox, const char *temporary) {
    struct fork_identity identity = {.has_sandbox = has_sandbox};
    struct timeval limit = {.tv_sec = START_SECONDS};
    if (!command[1] || strlen(command[0]) >= sizeof identity.listen || strlen(command[1]) >= sizeof identity.cookie)
        return false;
    strcpy(identity.listen, command[0]);
    strcpy(identity.cookie, command[1]);
    snprintf(identity.temporary, sizeof identity.temporary, "%s", temporary);
    setsockopt(adoption->start, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    (void)!write(adoption->start, &identity, sizeof identity); /* if the fork has died, that is reported next */
    return true;
}
