/* layer: etf */
/* Any bytes as JSON: a refusal leaves the builder empty. What parses is a well-formed term, and its own JSON parses to an equal one. */
#include <stdint.h>
#include <stdlib.h>

#include "etf/json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void require(bool condition) {
    if (!condition)
        abort();
}

static void check_round_trip(hm_term term) {
    char why[128];
    struct writer text;
    hm_build *again = hm_build_new();
    writer_init(&text, SIZE_MAX / 2);
    int error = term_to_json(term, &text);
    require(error == HM_OK || error == HM_ELIMIT);
    if (!error) {
        require(hm_term_parse_n((const char *)text.at, text.size, HM_SYNTAX_JSON, again, why, sizeof why) == HM_OK);
        require(hm_term_equal(hm_build_term(again), term));
    }
    writer_fini(&text);
    hm_build_free(again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char why[128];
    struct bytes elements[5];
    hm_build *build = hm_build_new();
    hm_term term;
    long count = json_elements(bytes_of(data, size), elements, 5);
    if (hm_term_parse_n((const char *)data, size, HM_SYNTAX_JSON, build, why, sizeof why) == HM_OK) {
        hm_term built = hm_build_term(build);
        int error = hm_term_check(built.bytes, built.size, true, NULL, &term);
        require(error == HM_OK || error == HM_ELIMIT);
        require((count >= 0) == (hm_term_type(built) == HM_TYPE_LIST || hm_term_type(built) == HM_TYPE_NIL));
        if (!error)
            check_round_trip(term);
    } else {
        require(hm_build_term(build).size == 0);
    }
    hm_build_free(build);
    return 0;
}
