/* A second library with a set-up and a handle, for typed_places_SUITE. */
#include <hermod/native.h>
#include <stdlib.h>

static const char *rates;

HM_SETUP((string, path)) { rates = path; }
HM_DEF(string, rates) { return rates; }

/* Both libraries have a handle with these names. */
static int closed;
static void counter_free(int *counter) {
    closed++;
    free(counter);
}
HM_HANDLE(counter, int, counter_free)
HM_DEF(counter, open_second) { return calloc(1, sizeof(int)); }
HM_DEF(int, closed_second) { return closed; }
