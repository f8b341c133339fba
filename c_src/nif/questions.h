/*
 * nif/questions: what only the VM knows or can do. The thread that asks waits for the answer. README.md lists the questions.
 */
#ifndef HM_NIF_QUESTIONS_H
#define HM_NIF_QUESTIONS_H

#include "nif/link.h"

/* The answer is made in `env`, which may be NULL for atoms, small integers, local pids and local ports. It is `false` when the VM is gone. */
ERL_NIF_TERM question_ask(ErlNifEnv *env, const char *what, ERL_NIF_TERM argument);
/* Whether the answer is `true`. */
bool question_confirm(const char *what, ERL_NIF_TERM argument);
/* The same for the argument {First, Second}. */
bool question_confirm_pair(const char *what, ERL_NIF_TERM first, ERL_NIF_TERM second);
/* Asks for no answer. */
void question_tell(const char *what, ERL_NIF_TERM argument);

/* For the reader: the rest of an answer's frame, and the end of the connection. */
void questions_take_answer(struct link_frame *frame);
void questions_close(void);

#endif
