/*
 * discovery/epmd_poll: what the epmds of some hosts know, asked again and again.
 *
 * Every name becomes NAME@HOST and is heard; a name that is gone is lost. A host that cannot be asked keeps its
 * names. The strategies local-epmd and hosts are this with another list of hosts.
 */
#ifndef HM_DISCOVERY_EPMD_POLL_H
#define HM_DISCOVERY_EPMD_POLL_H

#include "discovery/strategy.h"

struct epmd_poll;

/* hosts: borrowed until close; each is what stands behind the @. local: there is one host, and it is this machine, whatever it is
 * called. interval_ms 0: ask once. NULL without memory. */
struct epmd_poll *epmd_poll_open(struct discovery *discovery, const char *const *hosts, size_t count, bool local,
                                 int64_t interval_ms);
/* For a strategy that has rounds of its own. It asks only in epmd_poll_ask, and takes only the names that match pattern (fnmatch; borrowed).
 * done is called when all hosts have answered or failed, maybe before epmd_poll_ask returns. trouble: NULL, or the first failure. */
typedef void epmd_poll_done(void *arg, const char *trouble);
struct epmd_poll *epmd_poll_open_matching(struct discovery *discovery, const char *pattern, epmd_poll_done *done, void *arg);
void epmd_poll_ask(struct epmd_poll *poll, const char *const *hosts, size_t count); /* hosts: borrowed until done */
void epmd_poll_close(struct epmd_poll *poll); /* NULL is allowed */

#endif
