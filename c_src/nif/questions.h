/*
 * nif/questions: asks the VM for what only it knows or can do. The asking thread waits for the answer. README.md lists the questions.
 */
#ifndef HM_NIF_QUESTIONS_H
#define HM_NIF_QUESTIONS_H

#include "nif/frames.h"

/* Builds the answer in `env`. `env` may be NULL if the answer is an atom, a small integer, a local pid or a local port. Returns the atom `false` if the VM
 * is gone or has refused the question. */
ERL_NIF_TERM question_ask(ErlNifEnv *env, const char *what, ERL_NIF_TERM argument);
/* Asks a question, and returns whether the answer is `true`. */
bool question_confirm(const char *what, ERL_NIF_TERM argument);
/* Like question_confirm, with the argument {First, Second}. */
bool question_confirm_pair(const char *what, ERL_NIF_TERM first, ERL_NIF_TERM second);
/* Sends a request that gets no answer. It must not contain resources. */
void question_tell(const char *what, ERL_NIF_TERM argument);

/* An encoded question. It borrows the large binaries of its argument. */
struct question_draft {
    struct out_frame frame;
    struct exports exports;
};

struct question_draft question_draft(const char *what, ERL_NIF_TERM argument);
/* Like question_ask. Takes the draft. */
ERL_NIF_TERM question_ask_draft(ErlNifEnv *env, struct question_draft *draft);
/* Takes the draft, and does not wait. The VM handles the question before all later answers to calls. */
void question_post_draft(struct question_draft *draft);

/* The reader thread calls these: for an answer, for a refusal, and when the connection has closed. */
void questions_take_answer(uint64_t id, struct in_frame *frame);
void questions_take_refusal(uint64_t id);
void questions_close(void);
/* Undoes questions_close, for the forks of a template. */
void questions_reopen(void);

#endif
