/* base/error: describes the number that an application's init or start function has returned. Any thread. */
#ifndef HM_BASE_ERROR_H
#define HM_BASE_ERROR_H

struct error_description {
    char text[96];
};

/* Returns the meaning and the number, as in "the name is taken (-4)". */
struct error_description error_describe(int error);

#endif
