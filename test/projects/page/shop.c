/* Ten typed functions for the status page. One is slow, one fails, and two can hang until a file exists. */
#include <hermod/define.h>
#include <unistd.h>

static void await_file(const char *path) {
    while (access(path, F_OK) != 0)
        usleep(10 * 1000);
}

HM_DEF(int, price, (int, item)) { return 100 * item; }
HM_DEF(int, tax, (int, cents)) { return cents / 5; }
HM_DEF(int, discount, (int, cents)) { return cents / 10; }
HM_DEF(int, shipping, (int, grams)) { return 400 + grams / 100; }
HM_DEF(boolean, in_stock, (int, item)) { return item % 7 != 0; }
HM_DEF(void, reindex, (int, ms)) { usleep(1000 * (unsigned)ms); }
HM_DEF(void, backup, (string, path)) { await_file(path); }

HM_DEF(void, import, (string, path)) { await_file(path); }
HM_PARALLEL(import)

HM_DEF(void, thumbnail, (int, ms)) { usleep(1000 * (unsigned)ms); }
HM_PARALLEL(thumbnail)

HM_DEF(int, charge, (int, cents)) {
    if (cents % 2)
        hm_fail("the card was declined");
    return cents;
}
