/*
 * A NIF library that cannot be loaded: its version is from the future. With LACKS_SYMBOL the dynamic linker refuses it even earlier.
 */
#include <erl_nif.h>

int enif_of_the_future(void);
ErlNifEntry *nif_init(void);

ErlNifEntry *nif_init(void) {
    static ErlNifEntry entry = {.major = ERL_NIF_MAJOR_VERSION, .minor = 99, .name = "probe_nif"};
#ifdef LACKS_SYMBOL
    entry.minor = enif_of_the_future();
#endif
    return &entry;
}
