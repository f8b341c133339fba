#include "channels/phoenix/presences.h"

#include "channels/phoenix/message.h"

/* #{Key => #{metas => [Meta]}} */
static bool put_list(hm_term presences, hm_build *build) {
    struct hm_map map;
    hm_term key, value;
    uint32_t count = 0;
    if (!hm_map_begin(presences, &map))
        return false;
    while (hm_map_next(&map, &key, &value))
        count += hm_is_json(key) && hm_is_json(value);
    hm_put_map(build, count);
    hm_map_begin(presences, &map);
    while (hm_map_next(&map, &key, &value))
        if (hm_is_json(key) && hm_is_json(value)) {
            hm_put_term(build, key);
            hm_put_term(build, value);
        }
    return true;
}

bool presences_put_sayable(struct hm_text event, hm_term payload, hm_build *build) {
    hm_term joins, leaves;
    if (message_word(event, "presence_state"))
        return put_list(payload, build);
    if (!message_word(event, "presence_diff") || !hm_map_get_atom(payload, "joins", &joins) || !hm_map_get_atom(payload, "leaves", &leaves))
        return false;
    hm_put_map(build, 2);
    hm_put_atom(build, "joins");
    if (!put_list(joins, build))
        return false;
    hm_put_atom(build, "leaves");
    return put_list(leaves, build);
}
