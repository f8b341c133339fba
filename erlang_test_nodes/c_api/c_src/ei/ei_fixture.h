/* The native code of ei_SUITE, for the daemon and for workers. */
#ifndef EI_FIXTURE_H
#define EI_FIXTURE_H

#include <hermod/ei_terms.h>

/* Writes a term with ei's encoders. The same seed gives the same term. */
void generate_from_seed(ei_x_buff *out, unsigned seed);
/* Reads one term with ei's decoders, and writes it again. */
bool recode_term(const char *bytes, int *index, ei_x_buff *out);
/* Reads two encodings of one term. Returns the name of a reader that sees a difference, or NULL. */
const char *readers_find_difference(hm_term a, hm_term b);

#endif
