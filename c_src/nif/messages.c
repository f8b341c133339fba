#include "nif/messages.h"

#include "base/clock.h"
#include "nif/questions.h"

enum { PERMIT_MESSAGES = 32, PERMIT_MESSAGE_BYTES = 1024, PERMIT_MS = 10 };

struct permit {
    ERL_NIF_TERM pid;
    unsigned messages;
    uint64_t epoch;
    struct mono end;
};

static _Atomic uint64_t permit_epoch;
static _Thread_local struct permit permit;

void messages_end_permits(void) {
    permit_epoch++;
}

static bool permit_covers(ERL_NIF_TERM pid, const struct question_draft *draft) {
    return permit.messages && permit.pid == pid && permit.epoch == permit_epoch && !draft->exports.count &&
           draft->frame.encoder.size <= PERMIT_MESSAGE_BYTES && mono_now().ns < permit.end.ns;
}

bool message_send(ERL_NIF_TERM pid, ERL_NIF_TERM message) {
    ErlNifEnv env = {0};
    struct question_draft draft = question_draft("send", enif_make_tuple(&env, 2, pid, message));
    enif_clear_env(&env);
    if (permit_covers(pid, &draft)) {
        permit.messages--;
        question_post_draft(&draft);
        return true;
    }
    uint64_t epoch = permit_epoch;
    ERL_NIF_TERM answer = question_ask_draft(NULL, &draft);
    bool has_permit = answer == enif_make_atom(&env, "more");
    permit = (struct permit){pid, has_permit ? PERMIT_MESSAGES : 0, epoch, mono_after_ms(mono_now(), PERMIT_MS)};
    return has_permit || answer == enif_make_atom(&env, "true");
}

void message_post(ERL_NIF_TERM delivery) {
    struct question_draft draft = question_draft("send", delivery);
    question_post_draft(&draft);
}
