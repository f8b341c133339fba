/*
 * eval/measure: the size of a value in the external format, before anything is copied.
 *
 * A value can refer to one part many times. The heap counts that part once, but each walk and each copy meets it every time.
 * So callers measure first. That takes time in proportion to the value's memory. One thread.
 */
#ifndef HM_EVAL_MEASURE_H
#define HM_EVAL_MEASURE_H

#include "eval/value.h"

enum measure_verdict { MEASURE_FITS, MEASURE_TOO_LARGE, MEASURE_TOO_DEEP };

/* The measured size is never above the real one, and lacks only a few bytes for each atom, integer and fun.
 * A value that needs more memory than there is for measuring it is too large. */
enum measure_verdict measure_value(struct heap *heap, value v, uint64_t limit_bytes);
/* The same, with the limit of a builder. */
enum measure_verdict measure_for_build(struct heap *heap, value v);

#endif
