/* node/options: the defaults of struct hm_options. hm_node_new applies them, and the option table shows them. Any thread. */
#ifndef HM_NODE_OPTIONS_H
#define HM_NODE_OPTIONS_H

#include <hermod/hermod.h>

/* Gives each number that is 0 its default. output_max and port_last stay 0, because their defaults depend on other options. */
void node_options_fill(struct hm_options *options);

#endif
