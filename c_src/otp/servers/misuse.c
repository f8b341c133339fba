#include "otp/servers/misuse.h"

#include <string.h>

#include <hermod/hash.h>

#include "node/registry.h"
#include "otp/otp.h"

static const char *const EXPLANATIONS[] = {
    [MISUSE_OPEN_CALL] = "has returned from a call without a reply, so its `from` is invalid now. "
                         "Return hm_reply(...), or call hm_from_keep to reply later",
    [MISUSE_DISCARDED_STOP] = "keeps running after hm_stop. Write `return hm_stop(...)` in its own handler, or use hm_exit to stop another server",
};

static bool misuse_is_new(struct misuse_memory *memory, const char *module, enum misuse mistake) {
    enum { COUNT = sizeof memory->warned / sizeof *memory->warned };
    uint64_t key = hm_secret_hash_bytes(module, strlen(module)) + mistake;
    for (unsigned i = 0; i < COUNT; i++)
        if (memory->warned[i] == key)
            return false;
    memory->warned[memory->next++ % COUNT] = key;
    return true;
}

void misuse_warn(hm_process *self, enum misuse mistake) {
    const char *module = process_class_name(self);
    if (self->role == ROLE_APPLICATION && misuse_is_new(&otp_of(self->node)->misuse, module, mistake))
        log_warn(&self->node->log, "server.misuse", "%s (class %s) %s", process_label(self).text, module, EXPLANATIONS[mistake]);
}
