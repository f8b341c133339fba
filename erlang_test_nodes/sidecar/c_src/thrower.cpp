// A server of sidecar_SUITE that catches an exception. Its hermod_load gets C linkage from the header.
#include <hermod/server.h>
#include <stdexcept>

static hm_verdict thrower_call(hm_process *self, hm_term /*request*/, const hm_from *from) {
    try {
        throw std::runtime_error("bad input");
    } catch (const std::exception &error) {
        return hm_reply(self, from, "{error, ~s}", error.what());
    }
}

int hermod_load(hm_node *node, const char * /*argument*/) {
    static hm_server_class thrower;
    thrower.module = "thrower";
    thrower.call = thrower_call;
    hm_start start = {};
    start.name = "probe";
    return hm_server_start(node, &thrower, &start, nullptr, nullptr);
}
