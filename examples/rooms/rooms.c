/*
 * A chat for browsers: the server that `hermod start --channels` asks about the topics room:*.
 *
 *     hermod start --channels 4000 --channel 'room:*=rooms' --load ./rooms.so
 *
 * index.html beside this file is the page. The server is stateless: who somebody is stands in the parameters of the browser's socket, and what is said goes to
 * everybody through the service pubsub of the node that the browsers are connected to.
 */
#include <hermod/server.h>

static bool get_name(hm_term socket, struct hm_text *name) {
    return hm_match(socket, "#{params := #{\"name\" := ~b}}", name) && name->size > 0;
}

/* Everybody in the topic hears the event. */
static void tell_all(hm_process *self, hm_pid channel, hm_term topic, const char *event, struct hm_text from, hm_term text) {
    hm_castf(self, hm_to_name("pubsub", channel.node), "{publish, ~t, {~s, #{from => ~b, text => ~t}}}", topic, event, from.at, from.size, text);
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_term topic, payload, socket, pid, text;
    struct hm_text event, name;
    hm_pid channel;
    if (hm_match(request, "{join, _, _, ~t}", &socket))
        return get_name(socket, &name) ? hm_reply(self, from, "ok") : hm_reply(self, from, "{error, #{reason => \"who are you?\"}}");
    if (!hm_match(request, "{handle_in, ~b, ~t, ~t}", &event, &payload, &socket))
        return HM_UNKNOWN;
    if (event.size != 7 || memcmp(event.at, "new_msg", 7) != 0 || !hm_map_get_text(payload, "text", &text))
        return hm_reply(self, from, "{reply, {error, #{reason => \"say new_msg with a text\"}}}");
    if (hm_match(socket, "#{channel_pid := ~p, topic := ~t}", &pid, &topic) && hm_get_pid(hm_node_of(self), pid, &channel) && get_name(socket, &name))
        tell_all(self, channel, topic, "new_msg", name, text);
    return hm_reply(self, from, "{reply, ok}");
}

static const struct hm_server_class rooms_class = {.module = "rooms", .call = on_call};

/* `hermod start --load rooms.so` calls this in the daemon, and main in a program of its own. */
hm_load_function hermod_load;
int hermod_load(hm_node *node, const char *argument) {
    struct hm_start start = {.name = "rooms", .restart = true};
    (void)argument;
    return hm_server_start(node, &rooms_class, &start, NULL, NULL);
}

int main(int argc, char **argv) {
    return hm_main(argc, argv, hermod_load);
}
