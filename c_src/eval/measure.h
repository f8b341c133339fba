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

/* The measured size is never above the real one, and lacks only a few bytes for each atom, integer and fun. origin is that of terms_write.
 * No limit is higher than a builder's. A value is also too large if there is no memory for measuring it. */
enum measure_verdict measure_value(struct heap *heap, value v, value origin, uint64_t limit_bytes);
/* The same with a builder's limit, before a walk that does not write funs. */
enum measure_verdict measure_for_build(struct heap *heap, value v);

#endif
