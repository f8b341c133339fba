#include "launch/options/why.h"

#include <stdarg.h>
#include <stdio.h>

int complain(int error, char *why, size_t capacity, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(why, capacity, format, arguments);
    va_end(arguments);
    return error;
}
