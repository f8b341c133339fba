/* Prints 10 000 values of a kind as JSON, in the function json_measured: json floats|prices|russian */
#include <stdlib.h>
#include <string.h>

#include <hermod/term.h>

enum { VALUES = 10000 };

__attribute__((noinline)) static int json_measured(hm_term term) {
    char *text = NULL;
    int error = hm_term_print(term, HM_SYNTAX_JSON, 0, &text);
    free(text);
    return error;
}

int main(int argc, char **argv) {
    hm_build *build = hm_build_new();
    hm_put_list(build, VALUES);
    for (int i = 0; i < VALUES && argc > 1; i++)
        if (strcmp(argv[1], "floats") == 0)
            hm_put_double(build, 100 * drand48());
        else if (strcmp(argv[1], "prices") == 0)
            hm_put_double(build, (double)(6400000 + lrand48() % 9999) / 100);
        else
            hm_put_text(build, "Сборка снова зелёная, всем спасибо.");
    hm_put_nil(build);
    int error = json_measured(hm_build_term(build));
    hm_build_free(build);
    return error != 0;
}
