#include "nif/questions.h"

#include <pthread.h>
#include <stdlib.h>

#include "nif/fatal.h"
#include "nif/link.h"
#include "nif/table.h"

/* Lives on the stack of the waiting thread. */
struct waiter {
    ErlNifEnv *env;
    ERL_NIF_TERM answer;
    pthread_cond_t answered;
};

struct question {
    struct table_entry entry; /* the key is the id */
    struct exports exports;
    struct waiter *waiter; /* or NULL */
};

static struct {
    pthread_mutex_t lock;
    struct table open;
    uint64_t last_id;
    bool is_closed;
} questions = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The caller holds the lock. Frees the question. */
static void question_end(struct question *question, ERL_NIF_TERM answer) {
    if (question->waiter) {
        question->waiter->answer = answer;
        pthread_cond_signal(&question->waiter->answered);
    }
    exports_forget(&question->exports);
    free(question);
}

static void question_refuse(void *entry) {
    struct question *question = entry;
    exports_take_back(&question->exports);
    question_end(question, enif_make_atom(NULL, "false"));
}

/* Returns the id. */
static uint64_t question_open(struct exports exports, struct waiter *waiter) {
    struct question *question = nif_allocate(sizeof *question);
    pthread_mutex_lock(&questions.lock);
    uint64_t id = ++questions.last_id;
    *question = (struct question){{.key = id}, exports, waiter};
    if (questions.is_closed)
        question_refuse(question);
    else
        table_add(&questions.open, &question->entry);
    pthread_mutex_unlock(&questions.lock);
    return id;
}

/* ---- asking ---- */

struct question_draft question_draft(const char *what, ERL_NIF_TERM argument) {
    ErlNifEnv env = {0};
    struct question_draft draft;
    draft.exports = out_frame_init(&draft.frame, enif_make_tuple(&env, 2, enif_make_atom(&env, what), argument));
    enif_clear_env(&env);
    return draft;
}

ERL_NIF_TERM question_ask_draft(ErlNifEnv *env, struct question_draft *draft) {
    ErlNifEnv scratch = {0};
    struct waiter waiter = {.env = env ? env : &scratch, .answer = TERM_NONE};
    pthread_cond_init(&waiter.answered, NULL);
    link_write(LINK_QUESTION, question_open(draft->exports, &waiter), &draft->frame);
    pthread_mutex_lock(&questions.lock);
    while (waiter.answer == TERM_NONE)
        pthread_cond_wait(&waiter.answered, &questions.lock);
    pthread_mutex_unlock(&questions.lock);
    pthread_cond_destroy(&waiter.answered);
    enif_clear_env(&scratch);
    return waiter.answer;
}

/* A question with resources needs an id, because the VM may refuse it. */
void question_post_draft(struct question_draft *draft) {
    link_write_ordered(draft->exports.count ? question_open(draft->exports, NULL) : 0, &draft->frame);
}

ERL_NIF_TERM question_ask(ErlNifEnv *env, const char *what, ERL_NIF_TERM argument) {
    struct question_draft draft = question_draft(what, argument);
    return question_ask_draft(env, &draft);
}

bool question_confirm(const char *what, ERL_NIF_TERM argument) {
    const char *answer = atom_text(question_ask(NULL, what, argument), NULL);
    return answer && strcmp(answer, "true") == 0;
}

bool question_confirm_pair(const char *what, ERL_NIF_TERM first, ERL_NIF_TERM second) {
    ErlNifEnv env = {0};
    bool is_true = question_confirm(what, enif_make_tuple(&env, 2, first, second));
    enif_clear_env(&env);
    return is_true;
}

void question_tell(const char *what, ERL_NIF_TERM argument) {
    struct question_draft draft = question_draft(what, argument);
    link_write(LINK_QUESTION, 0, &draft.frame);
}

/* ---- the reader thread ---- */

/* The answer is decoded here, because a later frame may release a handle in it. */
void questions_take_answer(uint64_t id, struct in_frame *frame) {
    pthread_mutex_lock(&questions.lock);
    struct question *question = table_remove(&questions.open, id);
    if (!question)
        nif_fatal("the VM has answered a question that was not asked");
    question_end(question, question->waiter ? in_frame_take_term(frame, question->waiter->env) : TERM_NONE);
    pthread_mutex_unlock(&questions.lock);
}

void questions_take_refusal(uint64_t id) {
    pthread_mutex_lock(&questions.lock);
    struct question *question = table_remove(&questions.open, id);
    if (question)
        question_refuse(question);
    pthread_mutex_unlock(&questions.lock);
}

void questions_close(void) {
    pthread_mutex_lock(&questions.lock);
    questions.is_closed = true;
    table_clear(&questions.open, question_refuse);
    pthread_mutex_unlock(&questions.lock);
}

void questions_reopen(void) {
    pthread_mutex_lock(&questions.lock);
    questions.is_closed = false;
    pthread_mutex_unlock(&questions.lock);
}
