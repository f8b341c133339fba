/*
 * otp/functions/module: knows which modules exist on this node.
 *
 * A module exists if it has a callable function, or if it is the class of a running server. A server's callbacks cannot be called, but tools ask
 * for its behaviour. Owns nothing.
 */
#ifndef HM_OTP_FUNCTIONS_MODULE_H
#define HM_OTP_FUNCTIONS_MODULE_H

#include "otp/functions/mfa.h"
#include <hermod/server.h>

struct module {
    hm_term module; /* its name */
    bool has_functions;
    const struct hm_server_class *class;
};

/* Returns false if no module has this name. */
bool module_find(struct hm_node *node, struct module *wanted, hm_term module);
/* Whether the call is M:module_info/0,1 for a module that exists on this node. */
bool module_has_info(struct hm_node *node, hm_term module, hm_term function, long arity);
enum mfa_outcome module_info(struct hm_node *node, hm_term module, long arity, const hm_term arguments[], hm_build *result);

#endif
