#include "nif/questions.h"

#include <pthread.h>

#include "nif/fatal.h"

/* Lives on the stack of the waiting thread. */
struct question {
    uint64_t id;
    ErlNifEnv *env;
    ERL_NIF_TERM answer;
    pthread_cond_t answered;
    struct question *next;
};

static struct {
    pthread_mutex_t lock;
    struct question *waiting;
    uint64_t last_id;
    bool is_closed;
} questions = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The caller holds the lock. Returns the pointer to the question, or the NULL at the end of the list. */
static struct question **question_link(uint64_t id) {
    struct question **link = &questions.waiting;
    while (*link && (*link)->id != id)
        link = &(*link)->next;
    return link;
}

static void question_write(uint64_t id, const char *what, ERL_NIF_TERM argument) {
    ErlNifEnv env = {0};
    link_write(LINK_QUESTION, id, enif_make_tuple(&env, 2, enif_make_atom(&env, what), argument));
    enif_clear_env(&env);
}

ERL_NIF_TERM question_ask(ErlNifEnv *env, const char *what, ERL_NIF_TERM argument) {
    ErlNifEnv scratch = {0};
    struct question question = {.env = env ? env : &scratch, .answer = TERM_NONE};
    pthread_cond_init(&question.answered, NULL);
    pthread_mutex_lock(&questions.lock);
    question.id = ++questions.last_id;
    question.next = questions.waiting;
    questions.waiting = &question;
    pthread_mutex_unlock(&questions.lock);

    question_write(question.id, what, argument);

    pthread_mutex_lock(&questions.lock);
    while (question.answer == TERM_NONE && !questions.is_closed)
        pthread_cond_wait(&question.answered, &questions.lock);
    *question_link(question.id) = question.next;
    pthread_mutex_unlock(&questions.lock);
    pthread_cond_destroy(&question.answered);
    ERL_NIF_TERM answer = question.answer == TERM_NONE ? enif_make_atom(&scratch, "false") : question.answer;
    enif_clear_env(&scratch);
    return answer;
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
    question_write(0, what, argument);
}

/* The reader thread decodes the answer, because a later frame may release a handle in it. */
void questions_take_answer(struct link_frame *frame) {
    uint64_t id = reader_u64(&frame->rest);
    pthread_mutex_lock(&questions.lock);
    struct question *question = *question_link(id);
    if (!question)
        nif_fatal("the VM has answered a question that was not asked");
    question->answer = link_take_term(frame, question->env);
    pthread_cond_signal(&question->answered);
    pthread_mutex_unlock(&questions.lock);
}

void questions_close(void) {
    pthread_mutex_lock(&questions.lock);
    questions.is_closed = true;
    for (struct question *question = questions.waiting; question; question = question->next)
        pthread_cond_signal(&question->answered);
    pthread_mutex_unlock(&questions.lock);
}
