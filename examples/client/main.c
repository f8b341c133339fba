/* Asks a running node for the upper case of each argument: ./client NODE WORD... */
#include <stdio.h>

#include <hermod/client.h>

static int print_upper_case(hm_client *app, const char *word) {
    hm_term answer;
    struct hm_text upper;
    int error = hm_client_rpc(app, 5000, &answer, "string", "uppercase", "[~s]", word);
    if (error == HM_OK && hm_match(answer, "~s", &upper))
        printf("%.*s\n", (int)upper.size, upper.at);
    hm_term_free(answer);
    return error;
}

int main(int argc, char **argv) {
    if (argc < 3) {
        fprintf(stderr, "usage: client NODE WORD...\n");
        return 2;
    }
    hm_client *app;
    int error = hm_client_open(argv[1], NULL, &app);
    for (int i = 2; error == HM_OK && i < argc; i++)
        error = print_upper_case(app, argv[i]);
    if (error)
        fprintf(stderr, "%s\n", hm_client_why());
    hm_client_close(app);
    return error ? 1 : 0;
}
