/* cli/node/loop: the event loop of a command, which has one thread. */
#ifndef HM_CLI_NODE_LOOP_H
#define HM_CLI_NODE_LOOP_H

struct event_base;

/* NULL: out of memory, or errno says what. */
struct event_base *loop_new(void);

/* After everything on it was freed. base may be NULL. */
void loop_free(struct event_base *base);
/* As loop_free, but it runs no callback, because loaded code may have left events behind. A stream may then stay open until the program exits. */
void loop_discard(struct event_base *base);

#endif
