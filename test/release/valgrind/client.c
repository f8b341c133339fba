/* Opens a client, makes one call and closes the client: client NODE */
#include <hermod/client.h>

int main(int argc, char **argv) {
    hm_client *client;
    hm_term answer;
    if (argc != 2 || hm_client_open(argv[1], NULL, &client) || hm_client_rpc(client, 60000, &answer, "erlang", "node", "[]"))
        return 2;
    hm_term_free(answer);
    return hm_client_close(client) ? 2 : 0;
}
