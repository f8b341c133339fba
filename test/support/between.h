/* An assertion for ranges. cmocka 2 deprecates assert_in_range, and cmocka 1.1.5 lacks its successors. Include this after <cmocka.h>. */
#ifndef HERMOD_TEST_BETWEEN_H
#define HERMOD_TEST_BETWEEN_H

/* Both ends belong to the range. */
#define assert_between(value, low, high) \
    do { \
        long long between_value = (long long)(value), between_low = (long long)(low), between_high = (long long)(high); \
        if (between_value < between_low || between_value > between_high) \
            fail_msg("%s is %lld, and not between %lld and %lld", #value, between_value, between_low, between_high); \
    } while (0)

#endif
