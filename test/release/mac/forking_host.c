/* Uses the client, opens TCP sockets of its own, and forks: hermod-host NODE. It fails if its child has lost one of those sockets. */
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <hermod/client.h>

enum { SOCKETS = 8 };

int main(int argc, char **argv) {
    hm_client *client;
    hm_term answer;
    int own[SOCKETS], lost = 0, status;
    if (argc != 2 || hm_client_open(argv[1], NULL, &client) || hm_client_rpc(client, 30000, &answer, "erlang", "node", "[]"))
        return 2;
    hm_term_free(answer);
    hm_client_close(client);
    for (int i = 0; i < SOCKETS; i++)
        own[i] = socket(AF_INET, SOCK_STREAM, 0);
    if (fork() == 0) {
        for (int i = 0; i < SOCKETS; i++)
            lost += fcntl(own[i], F_GETFD) < 0;
        _exit(lost);
    }
    return wait(&status) < 0 || status != 0;
}
