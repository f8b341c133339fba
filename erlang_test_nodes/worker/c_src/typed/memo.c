/* A term and a pid that the worker keeps between calls, for worker_name_SUITE. */
#include <hermod/native.h>
#include <stdlib.h>

static hm_term memo;
static hm_pid memo_reader;

HM_DEF(void, remember, (pid, reader), (term, value)) {
    hm_term_free(memo);
    if (hm_term_copy(value, &memo))
        abort();
    memo_reader = reader;
}

/* Sends the term to the pid. Returns whether both equal the arguments. */
HM_DEF(bool, recall, (pid, reader), (term, value)) {
    hm_send(hm_current_call()->self, hm_to_pid(memo_reader), memo);
    return hm_pid_equal(reader, memo_reader) && hm_term_equal(value, memo);
}
