/*
 * otp/functions/libraries: notices a peer whose library mistakes this node for a node of its application (docs/reference/differences.md).
 *
 * Such a library asks for a name or a module that only its own nodes have. The peer gets the usual answer for a missing name or module. The node logs one
 * warning per library, which names the setting that excludes this node. Called by node/signals (node_hooks), otp/functions/mfa and otp/bifs. Owns
 * otp.libraries_noticed. Borrows all arguments. One thread.
 *
 * Quantum and Horde use names that the application chooses, so we recognize a whereis of a name that ends in .TaskSupervisor, and a message to or a
 * monitor of one that ends in .Crdt. Other code with such names gets the warning too. libring and rpc:multicall send nothing that identifies them.
 */
#ifndef HM_OTP_FUNCTIONS_LIBRARIES_H
#define HM_OTP_FUNCTIONS_LIBRARIES_H

#include "node/process.h"

/* node_hooks.on_unknown_name */
void libraries_on_unknown_name(struct hm_node *node, const hm_node_name *peer, struct bytes name);
/* Call it when `self` has run erlang:whereis/1, and this name was not found. */
void libraries_on_failed_lookup(const hm_process *self, struct bytes name);
/* Call it when `self` has called this module, and the call failed with undef. */
void libraries_on_undef(const hm_process *self, hm_term module, hm_term arguments);

#endif
