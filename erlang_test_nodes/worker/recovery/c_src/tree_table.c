/* The library of tree_table.erl. Each dependent starts its part with one of the first four functions, and gets the worker's pid, or 0 for a failure. */
#include <stdlib.h>
#include <unistd.h>

#include <hermod/native.h>

enum { PARTS = 4 }; /* counted from 1 */

static int starts[PARTS];
static int database_of_table[PARTS]; /* which start of the earlier part has this part's table */

static int part_start(int part, bool is_possible) {
    starts[part] += is_possible;
    return is_possible ? getpid() : 0;
}

HM_DEF(int, repeatable, (int, part)) {
    return part_start(part, true);
}

HM_DEF(int, lock, (int, part)) {
    return part_start(part, starts[part] == 0);
}

HM_DEF(int, session, (int, part)) {
    return part_start(part, starts[part - 1] > 0);
}

/* Each start of the earlier part opens an empty database, in which the table can be created once. */
HM_DEF(int, table, (int, part)) {
    bool is_missing = database_of_table[part] != starts[part - 1];
    database_of_table[part] = starts[part - 1];
    return part_start(part, is_missing);
}

HM_DEF(bool, is_usable, (int, part)) {
    return starts[part] > 0 && (!database_of_table[part] || database_of_table[part] == starts[part - 1]);
}

HM_DEF(void, crash) {
    abort();
}

HM_DEF(void, hang) {
    for (;;)
        pause();
}
