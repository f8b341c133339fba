#include "tally.h"

#include <stdbool.h>
#include <string.h>

static long long total;

static bool add(const char *bytes, int index, ei_x_buff *answer) {
    long long amount, sum;
    if (ei_decode_longlong(bytes, &index, &amount) != 0 || __builtin_add_overflow(total, amount, &sum))
        return false;
    total = sum;
    ei_x_encode_tuple_header(answer, 2);
    ei_x_encode_atom(answer, "total");
    ei_x_encode_longlong(answer, total);
    return true;
}

static bool report(const char *bytes, int index, erlang_pid *to, ei_x_buff *answer) {
    erlang_pid receiver;
    if (ei_decode_pid(bytes, &index, &receiver) != 0)
        return false;
    ei_x_encode_tuple_header(answer, 3);
    ei_x_encode_atom(answer, "report");
    ei_x_encode_pid(answer, to);
    ei_x_encode_longlong(answer, total);
    *to = receiver;
    return true;
}

void tally_handle(const char *bytes, int index, erlang_pid *to, ei_x_buff *answer) {
    int arity;
    char command[MAXATOMLEN];
    if (ei_decode_tuple_header(bytes, &index, &arity) == 0 && arity == 2 && ei_decode_atom(bytes, &index, command) == 0) {
        if (strcmp(command, "add") == 0 && add(bytes, index, answer))
            return;
        if (strcmp(command, "report") == 0 && report(bytes, index, to, answer))
            return;
    }
    ei_x_encode_tuple_header(answer, 2);
    ei_x_encode_atom(answer, "error");
    ei_x_encode_atom(answer, "badarg");
}
