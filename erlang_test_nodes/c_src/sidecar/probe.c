/*
 * The server `probe` of sidecar_SUITE. It answers each call with its OS pid. The argument of --load is the time of the load, in seconds.
 *
 *   crash        aborts
 *   overflow     writes behind a buffer
 *   print        writes 600 lines
 *   Seconds      blocks the node for that long
 */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <hermod/server.h>

static void probe_sleep(unsigned seconds) {
    while (seconds)
        seconds = sleep(seconds);
}

static void probe_overflow(size_t size) {
    volatile char *buffer = malloc(size);
    if (buffer)
        buffer[size] = 1;
    free((void *)buffer);
}

static enum hm_verdict probe_call(hm_process *self, hm_term request, const hm_from *from) {
    int64_t seconds;
    if (hm_is_atom(request, "crash"))
        abort();
    if (hm_is_atom(request, "overflow"))
        probe_overflow(request.size);
    for (int line = 0; line < 600 && hm_is_atom(request, "print"); line++)
        fprintf(stderr, "trace %d\n", line);
    if (hm_match(request, "~i", &seconds))
        probe_sleep((unsigned)seconds);
    return hm_reply(self, from, "~i", (int64_t)getpid());
}

HM_API int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class probe = {.module = "probe", .call = probe_call};
    probe_sleep((unsigned)strtoul(argument, NULL, 10));
    return hm_server_start(node, &probe, &(struct hm_start){.name = "probe"}, NULL, NULL);
}
