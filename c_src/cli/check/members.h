/*
 * cli/check/members: connects to the nodes of a cluster, and reads their settings. It judges nothing.
 *
 * It never asks for all arguments of a node, because the cookie is among them.
 */
#ifndef HM_CLI_CHECK_MEMBERS_H
#define HM_CLI_CHECK_MEMBERS_H

#include "cli/check/probe.h"

enum question {
    ASK_NODES, ASK_HIDDEN, ASK_OTP, ASK_TICKTIME, ASK_KERNEL, ASK_EPMD_MODULE, ASK_PORT, ASK_CONNECT_ALL, ASK_PROTOCOL, ASK_APPLICATIONS,
    ASK_COUNT
};
enum dial_back { BACK_UNTESTED, BACK_WORKS, BACK_FAILS };

struct member {
    struct member *next;
    char name[HM_ATOM_BYTES];
    bool listed; /* it is NODE, or a member is connected to it; otherwise only the options name it */
    const struct member *neighbour; /* a reached member that is connected to it, or NULL */
    bool visited, reached, discovered;
    struct answer dial, back, answers[ASK_COUNT];
    enum dial_back dial_back;

    bool has_settings; /* the fields below are known; a C node does not report them */
    char otp[16], epmd_module[256], protocol[64];
    unsigned ticktime_s;
    unsigned dial_port;             /* where it expects other nodes; 0: it looks them up */
    unsigned port_first, port_last; /* inet_dist_listen_min and _max, or 0 */
    bool connect_all, prevents_overlap;
};

struct members {
    struct member *first;
    bool incomplete; /* there was no memory for a member, or there are too many */
};

#define MEMBERS_EACH(each, members) for (struct member *each = (members)->first; each; each = each->next)

/* Finds or appends a member. NULL: see `incomplete`. */
struct member *members_add(struct members *members, const char *name);
/* Visits the members that are new, and then the visible nodes that they are connected to. */
void members_visit(struct members *members, struct probe *probe);
void members_fini(struct members *members);

bool member_runs(const struct member *member, const char *application);
/* Whether the member has this name, or is connected to a node of this name. */
bool member_knows(const struct member *member, const char *node);
/* For a member that was not reached. False if its neighbour finds that it has never run pg, like a plain shell. */
bool member_may_have_groups(const struct member *member, struct probe *probe);
/* The value of a key in a keyword list. Its size is 0 if there is none. */
hm_term keyword_value(hm_term list, const char *key);

#endif
