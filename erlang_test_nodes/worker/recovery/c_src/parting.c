/* A server whose `terminate` sends a binary to its last caller. The call gives the size, and writes to $TEST_JOURNAL without a flush. */
#include <hermod/native.h>
#include <stdio.h>
#include <stdlib.h>

static char state[4000000];
static int64_t size_bytes;
static hm_pid keeper;

static enum hm_verdict parting_call(hm_process *self, hm_term request, const hm_from *from) {
    (void)hm_match(request, "~i", &size_bytes);
    FILE *journal = fopen(getenv("TEST_JOURNAL"), "we");
    if (!journal || fputs("recorded", journal) < 0)
        abort();
    keeper = hm_from_pid(from);
    return hm_reply(self, from, "ok");
}

static void parting_terminate(hm_process *self, hm_term reason) {
    (void)reason;
    if (size_bytes)
        hm_sendf(self, hm_to_pid(keeper), "{state, ~b}", state, (size_t)size_bytes);
}

static const struct hm_server_class parting = {.module = "parting", .call = parting_call, .terminate = parting_terminate};

HM_NATIVE(HM_SERVER("parting", parting))
