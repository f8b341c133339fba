/* The server of worker_servers_SUITE. That suite has the same server in Erlang. */
#include <hermod/native.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const struct hm_server_class device = {.module = "device"};
static int64_t digits;
static char ballast[160 << 20];

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    if (hm_is_atom(request, "start_link")) {
        hm_pid pid;
        if (hm_server_start(hm_node_of(self), &device, &(struct hm_start){.link = hm_from_pid(from)}, NULL, &pid))
            abort();
        return hm_reply(self, from, "{ok, ~p}", pid);
    }
    if (hm_is_atom(request, "crash"))
        _exit(3);
    return hm_reply(self, from, "~i", digits);
}

static enum hm_verdict on_cast(hm_process *self, hm_term message) {
    int64_t digit;
    if (hm_is_atom(message, "crash"))
        _exit(3);
    if (hm_is_atom(message, "grow"))
        memset(ballast, 1, sizeof ballast);
    else if (hm_match(message, "{append, ~i}", &digit))
        digits = 10 * digits + digit;
    else
        return hm_stop(self, "{shutdown, unplugged}");
    return HM_CONTINUE;
}

static const struct hm_server_class feed = {.module = "feed", .call = on_call, .cast = on_cast};

HM_NATIVE(HM_SERVER("feed", feed))
