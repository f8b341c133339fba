/* Parses the JSON of a file again and again, and prints the CPU time of one parse in microseconds: parse FILE COUNT */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <hermod/term.h>

int main(int argc, char **argv) {
    static char text[1 << 22];
    char why[200];
    FILE *file = argc == 3 ? fopen(argv[1], "rb") : NULL;
    if (!file)
        return 2;
    size_t size = fread(text, 1, sizeof text, file);
    long count = strtol(argv[2], NULL, 10);
    clock_t start = clock();
    for (long i = 0; i < count; i++) {
        hm_build *build = hm_build_new();
        if (hm_term_parse_n(text, size, HM_SYNTAX_JSON_OTP, build, why, sizeof why) != HM_OK || !hm_build_term(build).size)
            abort();
        hm_build_free(build);
    }
    printf("%f", (double)(clock() - start) * 1e6 / CLOCKS_PER_SEC / (double)count);
    return fclose(file) != 0;
}
