/* Functions that send from threads of their own. */
#include "unruly.h"

#include <hermod/pg.h>
#include <hermod/pubsub.h>
#include <hermod/rpc.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

struct poster {
    hm_node *node;
    hm_address to;
    uint64_t count, size;
};

static void *poster_run(void *arg) {
    struct poster *poster = arg;
    hm_build *build = hm_build_new();
    for (uint64_t n = 1; build && n <= poster->count; n++) {
        size_t size = n % 2 ? poster->size : 0;
        hm_build_reset(build);
        hm_put_tuple(build, 2);
        hm_put_int64(build, (int64_t)n);
        void *room = hm_put_binary_room(build, size);
        if (room)
            memset(room, 0, size);
        while (hm_post(poster->node, poster->to, hm_build_term(build)) == HM_ELIMIT)
            usleep(1000);
    }
    hm_build_free(build);
    free(poster);
    return NULL;
}

/* post_many(Pid | {posted, Pid}, Count, Size): a thread that nobody joins posts {N, Binary}. Every second binary is empty. The second form
 * sends to the name `posted` on the node of Pid. */
enum hm_outcome post_many(struct hm_function_call *call) {
    hm_node *node = hm_node_of(call->self);
    hm_term named;
    hm_pid pid;
    pthread_t thread;
    bool is_named = hm_match(call->arguments[0], "{posted, ~t}", &named);
    struct poster *poster = hm_get_pid(node, is_named ? named : call->arguments[0], &pid) ? malloc(sizeof *poster) : NULL;
    if (!poster)
        return hm_raise(call, "badarg");
    *poster = (struct poster){node, is_named ? hm_to_name("posted", pid.node) : hm_to_pid(pid), number(call, 1), number(call, 2)};
    if (pthread_create(&thread, NULL, poster_run, poster) != 0) {
        free(poster);
        return hm_raise(call, "system_limit");
    }
    pthread_detach(thread);
    return HM_VALUE;
}

static void *send_wrongly(void *arg) {
    struct hm_function_call *call = arg;
    hm_term term = call->arguments[0];
    hm_put_bool(call->result, hm_send(call->self, hm_to_pid(call->caller), term) == HM_ETHREAD && hm_pubsub_publish(call->self, term, term) == HM_ETHREAD &&
                                  hm_pg_send(call->self, "pg", term, HM_PG_ALL, term) == HM_ETHREAD &&
                                  hm_rpc_cast(call->self, &(struct hm_rpc){.arguments = term}) == HM_ETHREAD);
    hm_reply_term(call->self, NULL, term);
    return NULL;
}

/* send_on_thread(Term): whether all send functions fail on another thread. */
enum hm_outcome send_on_thread(struct hm_function_call *call) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, send_wrongly, call) != 0)
        return hm_raise(call, "system_limit");
    pthread_join(thread, NULL);
    return HM_VALUE;
}
