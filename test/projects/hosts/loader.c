/* Loads a plug-in, and unloads it while its look-up is under way: loader FILE. It exits with 0 after the look-up's thread has ended. */
#include <dlfcn.h>
#include <netdb.h>
#include <semaphore.h>
#include <sys/stat.h>
#include <unistd.h>

static sem_t has_begun, may_answer;

/* Replaces the name server, so that no query leaves this process. */
int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    (void)host, (void)service, (void)hints, (void)found;
    sem_post(&has_begun);
    sem_wait(&may_answer);
    sem_post(&may_answer);
    return EAI_AGAIN;
}

/* The folder has a link for each thread, and two more. */
static int count_threads(void) {
    struct stat tasks;
    return stat("/proc/self/task", &tasks) == 0 ? (int)tasks.st_nlink - 2 : -1;
}

int main(int argc, char **argv) {
    int (*plugin_open)(void);
    sem_init(&has_begun, 0, 0);
    sem_init(&may_answer, 0, 0);
    void *plugin = argc == 2 ? dlopen(argv[1], RTLD_NOW) : NULL;
    *(void **)&plugin_open = plugin ? dlsym(plugin, "plugin_open") : NULL;
    if (!plugin_open || plugin_open() == 0)
        return 2;
    sem_wait(&has_begun);
    dlclose(plugin);
    sem_post(&may_answer);
    while (count_threads() > 1)
        usleep(1000);
    return 0;
}
