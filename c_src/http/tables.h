/*
 * http/tables: slices (services/scan.h) of the tables that the status page reads without a call: processes, process groups, and the chat's users.
 *
 * Each function returns what scan_end gives. It changes nothing in the node. Node thread only.
 */
#ifndef HM_HTTP_TABLES_H
#define HM_HTTP_TABLES_H

#include "otp/pg/pg.h"
#include "services/scan.h"

/* What each process had done at an earlier walk, from which its load follows. Zeroed: empty. */
struct loads {
    struct load *by_id;
    size_t count;
};
void loads_fini(struct loads *loads);

/* {Name, Waiting, Dropped, MessagesPerSecond, ShareOfTime, Messages, Calls, MeanSeconds, Suspended}. A value that is unknown is nil.
 * The scanner's own calls and their replies do not count as waiting. A search also finds a process by its whole pid.
 * Processes rank by their waiting messages, then by their share of the time in tenths of a percent, and then by their messages in a second. */
#define TABLES_PROCESS_COLUMNS "nuurrurru"
hm_build *tables_scan_processes(struct scan *scan, const hm_process *scanner, struct loads *loads);

/* {Scope, Group, Members, MembersHere}, of all scopes. The caller keeps the walk between the slices, and ends it with pg_walk_stop. */
#define TABLES_GROUP_COLUMNS "ntuu"
hm_build *tables_scan_groups(struct scan *scan, hm_node *node, struct pg_walk *walk);

/* {Nick, Node}, from the state of the process message_server. A search matches either. */
#define TABLES_CHAT_COLUMNS "tn"
hm_build *tables_scan_chat(struct scan *scan, hm_process *chat);

#endif
