#include "services/request_options.h"

static bool option_store(hm_term key, hm_term value, const char *const names[], size_t count, hm_term values[]) {
    for (size_t i = 0; i < count; i++) {
        if (!hm_is_atom(key, names[i]))
            continue;
        if (!values[i].size)
            values[i] = value;
        return true;
    }
    return false;
}

bool request_options_read(hm_term options, const char *const names[], size_t count, hm_term values[]) {
    struct hm_map map;
    struct hm_list list;
    hm_term element, pair[2];
    for (size_t i = 0; i < count; i++)
        values[i] = (hm_term){0};
    if (hm_map_begin(options, &map)) {
        while (hm_map_next(&map, &pair[0], &pair[1]))
            if (!option_store(pair[0], pair[1], names, count, values))
                return false;
        return true;
    }
    if (!hm_list_begin(options, &list))
        return false;
    while (hm_list_next(&list, &element))
        if (!hm_tuple_elements(element, 2, pair) || !option_store(pair[0], pair[1], names, count, values))
            return false;
    return hm_list_end(&list, NULL);
}

bool request_options_get_flag(hm_term value, bool *flag) {
    return !value.size || hm_get_bool(value, flag);
}
