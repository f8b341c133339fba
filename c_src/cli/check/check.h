/*
 * cli/check/check: what the files of `hermod check` share.
 *
 * A round tries the plan on the cluster, step by step. A step records findings, and corrects the plan where it can. If the plan has changed,
 * another round follows, so the recommended options have been tried themselves.
 *
 * The check uses two hidden nodes. The first reads each member's settings. The second listens as the daemon would, and each member is asked to
 * connect to it. If the daemon would start epmd, the check runs one until it exits.
 *
 * For a hidden node, a member that cannot connect back is only a note. So is one that we cannot reach, unless --connect names it, and one that does
 * not answer calls, unless it is the target. If the node shares groups, an unreachable member is asked through another one whether it has loaded pg.
 * If it has not, it is usually a developer's shell, and a note. A name on the loopback has to be free on this machine, on the target and on the
 * members of --connect, and only those are asked to connect back. With --discover or shared groups, all members count. A shorter tick time in the
 * cluster is a note, and so are changing names without --discover.
 */
#ifndef HM_CLI_CHECK_CHECK_H
#define HM_CLI_CHECK_CHECK_H

#include <sys/types.h>

#include "cli/check/members.h"
#include "cli/check/plan.h"

enum severity {
    FINDING_NOTE,    /* does not affect the exit code */
    FINDING_PROBLEM, /* the recommended command works, although the given options do not fit */
    FINDING_BLOCKER, /* no command can be recommended */
};

struct finding {
    struct finding *next;
    enum severity severity;
    const char *id;
    char text[];
};

struct check {
    const struct settings *given;
    struct node_argument target;
    const char *cookie;
    unsigned number; /* in the names of the probes */
    struct event_base *base;
    pid_t epmd; /* started for the check, or 0 */
    struct plan plan;
    struct finding *findings;
    int code; /* the exit code, if there is a more exact one than EXIT_FAILED */
    bool out_of_memory;

    /* of the current round */
    unsigned round;
    char name[NODE_NAME_BYTES]; /* that the node would have */
    const char *host;           /* in name */
    struct probe caller, listener;
    struct members members; /* NODE is the first */
};

/* ---- report.c ---- */

/* Records a finding once. The id is a static string. */
void check_find(struct check *check, enum severity severity, const char *id, const char *format, ...) __attribute__((format(printf, 4, 5)));
/* What ends a sentence after this reason: "." or nothing. */
const char *check_full_stop(const char *why);
/* Whether a finding is at least this severe. */
bool check_has(const struct check *check, enum severity severity);
/* Prints everything, and returns the exit code. */
int check_report(const struct check *check);

/* ---- identity.c ---- */

/* Gives the plan the kind of name that NODE has. */
void check_name_kind(struct check *check);
/* Sets check->name, and opens the caller. */
void check_identity(struct check *check);
void check_name_free(struct check *check);
bool check_open_probe(struct check *check, struct probe *probe, struct answer *outcome);

/* ---- needs.c ---- */

/* Whether the node should be connected to every member. */
bool check_needs_all(const struct check *check);
/* Whether the node should be connected to this member, or --discover may lead there. */
bool check_needs(const struct check *check, const struct member *member);
/* Whether the node has a loopback name and does not need this member. For such a member, the name may mean a node on its own machine. */
bool check_is_unrelated(const struct check *check, const struct member *member);
/* The index of the plan's first --connect for this member, or -1. */
ssize_t check_connect_index(const struct check *check, const struct member *member);
void check_remove_connect(struct check *check, size_t index);

/* ---- the other steps, each in the file of its name ---- */

void check_reach(struct check *check);
void check_agreement(struct check *check);
void check_dial_back(struct check *check);
void check_libraries(struct check *check);
void check_coverage(struct check *check);

/* dial_back.c: makes the node hidden, because a visible one would not work. */
void check_hide(struct check *check);

/* The libraries of docs/reference/differences.md. An application of NULL ends them. */
struct known_library {
    const char *application, *name;
    bool needs_hidden;
    const char *advice;
};
extern const struct known_library known_libraries[];
bool check_sees(const struct check *check, const struct known_library *library);

#endif
