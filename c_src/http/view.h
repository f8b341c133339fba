/*
 * http/view: the lists of the status page for one search: which table is asked when, and what is known of it.
 *
 * Owns a listing for each table. It reads some tables itself (tables.h), and asks the services for the others with calls (services/scan.h).
 * All views share one budget of CPU time. A slice that the budget does not cover waits, and so a walk over a large table may take many seconds.
 * The owner calls view_step when a view may go on. Call all functions on the node's thread.
 */
#ifndef HM_HTTP_VIEW_H
#define HM_HTTP_VIEW_H

#include "base/clock.h"
#include "http/json.h"
#include "http/tables.h"

enum {
    VIEW_CALL_MS = 1000,     /* a service that takes longer is silent */
    VIEW_BUDGET_PERCENT = 3, /* of a core, for all walks together */
    VIEW_BURST_MS = 200,     /* what the budget saves up */
    VIEW_RESERVE_MS = 160,   /* the part of that which only a list's first walk may use, so that a new search is quick */
};

/* What all views have in common. The owner sets the first five fields, and zeroes the rest. */
struct view_shared {
    hm_process *self;                             /* makes the calls */
    const char *const *pubsubs, *const *trackers; /* the registered names of each Phoenix.PubSub and tracker; NULL after the last */
    void (*on_reply)(void *arg);                  /* a view may go on */
    void *arg;
    struct loads loads;
    int64_t slices;   /* begun so far */
    int64_t spent_ns; /* of the burst, at that time */
    struct mono spent_at;
};

struct view;

/* Borrows shared, and keeps a copy of the search. NULL without memory. */
struct view *view_new(struct view_shared *shared, const char *search);
/* NULL is allowed. It must have no open call, unless the process has ended. */
void view_free(struct view *view);
bool view_has_calls(const struct view *view);
const char *view_search(const struct view *view);

/* Begins a walk over each table that has none running. */
void view_refresh(struct view *view);
bool view_is_walking(const struct view *view);
/* Begins at most one slice of each table. Returns after how many milliseconds to call it again, or -1 if only a reply can bring progress. */
int64_t view_step(struct view *view);
/* Puts the stopped and stalled servers and the lists, as members of an object. */
void view_put(const struct view *view, struct json *json);

#endif
