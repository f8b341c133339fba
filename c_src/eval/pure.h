/*
 * eval/pure: which functions of the BEAM's libraries have no effects, and which funs call none that has.
 *
 * What is bound to a node (processes, messages, IO, the clock, what node() is) is not pure: it means something else
 * elsewhere. A module that is not in the list isn't, either. Pure functions, one thread.
 */
#ifndef HM_EVAL_PURE_H
#define HM_EVAL_PURE_H

#include "eval/value.h"

/* By their names. */
bool pure_function(struct bytes module, struct bytes function, size_t arity);
/* Is it one of the modules that have such functions? */
bool pure_has_module(struct bytes module);
/* Does it call the funs that it is given? Others only look at them, print them or pass them on. */
bool pure_function_calls(struct bytes module, struct bytes function);
/* Do the arguments ask for one binary of more than limit_bytes? Knows padding and repeating. */
bool pure_allocates_over(const struct heap *heap, value module, value function, value arguments, size_t limit_bytes);
/* Would a fun, and each that it has captured, do the same on another node? One of remote.c's stand-ins does, by itself. */
bool pure_fun(struct heap *heap, value fun);
/* Elixir's struct, compiled by a process that has ended: it has to be compiled again where it is used. */
bool pure_is_spent_regex(struct heap *heap, value v);

#endif
