#include "nif/fatal.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

void nif_fatal(const char *format, ...) {
    char text[256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    fprintf(stderr, "hermod-nif: %s\n", text);
    abort();
}
