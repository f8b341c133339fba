#include "services/pubsub/subscribe.h"

#include "services/request_options.h"

static bool subscribe_read_policy(hm_term value, uint32_t *options) {
    static const struct {
        const char *name;
        uint32_t option;
    } POLICIES[] = {{"drop_newest", DISPATCH_DROP_NEWEST}, {"drop_oldest", DISPATCH_DROP_OLDEST}, {"disconnect", DISPATCH_DISCONNECT}};
    for (size_t i = 0; i < sizeof POLICIES / sizeof *POLICIES; i++)
        if (hm_is_atom(value, POLICIES[i].name)) {
            *options |= POLICIES[i].option | DISPATCH_CHOSEN;
            return true;
        }
    return false;
}

bool subscribe_read_options(hm_term term, enum subscribe_service service, enum topic_form *form, uint32_t *options) {
    enum { POLICY, TAGGED, ROUTED, SELF, LITERAL, OPTIONS };
    static const char *const NAMES[OPTIONS] = {[POLICY] = "policy", [TAGGED] = "tagged", [ROUTED] = "routed", [SELF] = "self", [LITERAL] = "$literal"};
    hm_term values[OPTIONS];
    bool flags[OPTIONS] = {[SELF] = true};
    if (!request_options_read(term, NAMES, OPTIONS, values))
        return false;
    if (service == SUBSCRIBE_PHOENIX ? values[ROUTED].size || values[SELF].size : values[LITERAL].size != 0)
        return false;
    for (size_t i = TAGGED; i < OPTIONS; i++)
        if (!request_options_get_flag(values[i], &flags[i]))
            return false;
    *form = flags[TAGGED] ? TOPIC_TAGGED : flags[ROUTED] ? TOPIC_ROUTED : flags[LITERAL] ? TOPIC_LITERAL : TOPIC_PLAIN;
    *options |= flags[SELF] ? 0 : DISPATCH_NOT_OWN;
    return !values[POLICY].size || subscribe_read_policy(values[POLICY], options);
}

const char *subscribe_refusal_of(int error) {
    switch (error) {
    case HM_ELIMIT: return "limit";
    case HM_EINVAL: return "invalid_pattern";
    case HM_ENOENT: return "not_subscribed";
    default: return "no_memory";
    }
}
