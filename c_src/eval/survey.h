/*
 * eval/survey: finds what a term would bring to the calling node: structs whose protocols may have effects there, and atoms.
 *
 * Looks into funs, too. Pure functions, one thread.
 */
#ifndef HM_EVAL_SURVEY_H
#define HM_EVAL_SURVEY_H

#include "eval/value.h"

enum { SURVEY_ATOMS = 32768 }; /* roughly how many atoms one call may add on the calling node */

struct survey {
    value structs;       /* a list of the modules of its structs, except those of eval/pure's table */
    bool too_many_atoms; /* it has more than about SURVEY_ATOMS distinct atoms */
};

struct survey survey_term(struct heap *heap, value term);

#endif
