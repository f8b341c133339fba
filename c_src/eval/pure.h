/*
 * eval/pure: knows which functions of the BEAM's libraries have no side effects, and which funs call only those.
 *
 * Anything that depends on the node (processes, messages, IO, the clock, node()) is impure, because it behaves differently elsewhere. Modules that
 * are not in the list count as impure. Pure functions, one thread.
 *
 * A call of such a function is forwarded to the calling node, which checks its binaries, time and atoms every 10 ms. The size of a padded or repeated
 * string is checked beforehand, but any other huge allocation completes first. If the call runs a fun back on this node, as Stream.run/1 does, that
 * time counts toward the call's limit, and all such steps together toward --eval-steps. Both counts restart when the fun waits for a message.
 *
 * Enum, Stream, Keyword.new and URI.encode_query get a map or a MapSet as a list, so they keep this node's order. A map that a function returns
 * there, or that maps:iterator/1 gets, has the calling node's order.
 */
#ifndef HM_EVAL_PURE_H
#define HM_EVAL_PURE_H

#include "eval/value.h"

/* Whether the function with this name is pure. */
bool pure_function(struct bytes module, struct bytes function, size_t arity);
/* Whether the module has any pure functions. */
bool pure_has_module(struct bytes module);
/* Whether the function calls the funs that it is given. Other functions only inspect, print or forward them. */
bool pure_function_calls(struct bytes module, struct bytes function);
/* Whether the arguments request one binary of more than limit_bytes. Covers padding and repetition. */
bool pure_allocates_over(const struct heap *heap, value module, value function, value arguments, size_t limit_bytes);
/* Whether a fun, and every fun that it captured, would behave the same on another node. The proxy funs of remote.c always do. */
bool pure_fun(struct heap *heap, value fun);
/* Whether this is an Elixir Regex that was compiled by a process that has exited. It must be recompiled where it is used. */
bool pure_is_spent_regex(struct heap *heap, value v);

#endif
