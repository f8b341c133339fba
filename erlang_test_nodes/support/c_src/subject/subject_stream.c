#include "subject_stream.h"

#include <stdlib.h>

struct stream {
    hm_pid to;
    uint64_t sent, count;
};

static enum hm_verdict go_on(hm_process *self, void *arg) {
    struct stream *stream = arg;
    int error = 0;
    while (!error && stream->sent < stream->count && hm_has_room(self, stream->to.node))
        error = hm_sendf(self, hm_to_pid(stream->to), "{stream, ~u}", ++stream->sent);
    if (error || stream->sent == stream->count || hm_when_room(self, stream->to.node, go_on, stream))
        free(stream);
    return HM_CONTINUE;
}

enum hm_verdict subject_stream_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_term term;
    hm_pid to;
    uint64_t count;
    if (!hm_match(request, "{stream, ~t, ~u}", &term, &count) || !hm_get_pid(hm_node_of(self), term, &to))
        return HM_UNKNOWN;
    struct stream *stream = malloc(sizeof *stream);
    if (!stream)
        return hm_reply(self, from, "{error, no_memory}");
    *stream = (struct stream){.to = to, .count = count};
    hm_reply(self, from, "ok");
    return go_on(self, stream);
}
