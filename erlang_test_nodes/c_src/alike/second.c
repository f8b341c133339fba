/* A second library with a set-up, for typed_places_SUITE. */
#include <hermod/native.h>

static const char *rates;

HM_SETUP((string, path)) { rates = path; }
HM_DEF(string, rates) { return rates; }
