/*
 * nif/questions: asks the VM for what only it knows or can do. The asking thread waits for the answer. README.md lists the questions.
 */
#ifndef HM_NIF_QUESTIONS_H
#define HM_NIF_QUESTIONS_H

#include "nif/link.h"

/* Builds the answer in `env`. `env` may be NULL if the answer is an atom, a small integer, a local pid or a local port. Returns the atom `false` if the VM
 * is gone. */
ERL_NIF_TERM question_ask(ErlNifEnv *env, const char *what, ERL_NIF_TERM argument);
/* Asks a question, and returns whether the answer is `true`. */
bool question_confirm(const char *what, ERL_NIF_TERM argument);
/* Like question_confirm, with the argument {First, Second}. */
bool question_confirm_pair(const char *what, ERL_NIF_TERM first, ERL_NIF_TERM second);
/* Sends a request that gets no answer. */
void question_tell(const char *what, ERL_NIF_TERM argument);

/* The reader thread calls these: with the rest of an answer frame, and when the connection has closed. */
void questions_take_answer(struct link_frame *frame);
void questions_close(void);

#endif
