/* The program's own logic: a running total. It reads and writes terms with erl_interface, and the port does not change it. */
#ifndef TALLY_H
#define TALLY_H

#include <ei.h>

/*
 * Handles the request that starts at bytes[index], and encodes the answer. `to` holds the sender, and is changed if the answer goes to another process.
 *
 *     {add, Integer}    answers {total, Total}
 *     {report, Pid}     sends {report, Sender, Total} to Pid
 *     anything else     answers {error, badarg}
 */
void tally_handle(const char *bytes, int index, erlang_pid *to, ei_x_buff *answer);

#endif
