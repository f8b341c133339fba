/*
 * eval/terms: between the external format and values.
 *
 * Reading takes checked bytes. A closure of erl_eval (NEW_FUN_EXT of that module whose one free variable is
 * {Anno, Bindings, LocalHandler, ExternalHandler, UsedVars, Clauses [, Name]}) becomes a fun that can be
 * called here; other funs stay as they are. Writing gives it back byte for byte; a fun that was made here is
 * written in the same shape, with the identity of `origin`, the closure by which the evaluation began: a BEAM
 * knows funs of erl_eval by number and checksum. lib/stdlib/src/erl_eval.erl. One thread.
 */
#ifndef HM_EVAL_TERMS_H
#define HM_EVAL_TERMS_H

#include "eval/value.h"

value terms_read(struct heap *heap, hm_term term);
/* Appends v to build. origin: KIND_EXT or VALUE_NONE, then funs that were made here cannot be written
 * (HM_EINVAL). HM_ELIMIT: too deep or too large. */
int terms_write(struct heap *heap, hm_build *build, value v, value origin);
/* The same, with what `travel` gives in place of each fun; VALUE_NONE: it cannot be written (HM_EINVAL). */
int terms_write_funs(struct heap *heap, hm_build *build, value v, value origin, value (*travel)(void *arg, value fun), void *arg);
/* The bytes that each fun made here takes beside its clauses and variables, at least. origin may be VALUE_NONE. */
size_t terms_made_fun_bytes(value origin);
/* An origin for funs that go only to another process of this node, where no closure of a BEAM has given one. No BEAM could call them. */
value terms_local_origin(struct heap *heap);
bool terms_has_local_origin(value source);
/* binding: a KIND_ENV of the fun's environment. Does the fun use it? Others are not written. */
bool terms_is_captured(struct heap *heap, value fun, value binding);

#endif
