/* layer: channels
 * The query of a browser's URL: whatever it is, it is read as a map that nodes accept, of maps and text. */
#include <assert.h>

#include "channels/phoenix/params.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void walk(hm_term term, unsigned level) {
    struct hm_map map;
    hm_term key, value, first;
    if (hm_term_type(term) == HM_TYPE_BINARY)
        return;
    assert(hm_term_type(term) == HM_TYPE_MAP && level < PARAMS_LEVELS);
    hm_map_begin(term, &map);
    while (hm_map_next(&map, &key, &value)) {
        assert(hm_term_type(key) == HM_TYPE_BINARY);
        assert(hm_map_get(term, key, &first) && first.bytes == value.bytes); /* no key is there twice */
        walk(value, level + 1);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    hm_build *build = hm_build_new();
    assert(build && !params_read((struct hm_text){(const char *)data, size}, build));
    hm_term map = hm_build_term(build);
    assert(!hm_term_check(map.bytes, map.size, true, NULL, &map));
    walk(map, 0);
    hm_build_free(build);
    return 0;
}
