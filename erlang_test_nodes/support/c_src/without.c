/*
 * `without landlock|seccomp PROGRAM ARGUMENT...` runs a program as on a kernel that lacks one of the two: its system call fails with ENOSYS.
 * `without listener ...` takes the one seccomp listener that Linux allows, as WSL 2 does.
 * `without` alone exits with 0 if this system can enforce a sandbox. `without landlock` does so if it has Landlock.
 */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { LANDLOCK_CREATE_RULESET = 444, ASK_VERSION = 1 };

static int open_listener(void) {
    struct sock_filter allow = BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
    struct sock_fprog filter = {1, &allow};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    return (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
}

/* The listener counts only while it is open, so this process stays. */
static int run_below_listener(char **command) {
    int status;
    if (open_listener() < 0)
        return 2;
    if (fork() == 0)
        execvp(command[0], command);
    return wait(&status) > 0 && WIFEXITED(status) ? WEXITSTATUS(status) : 2;
}

/* Linux 5.14 is the first to know the flag 2, SECCOMP_ADDFD_FLAG_SEND. It then looks at the descriptor. */
static bool can_hand_over_files(void) {
    struct seccomp_notif_addfd invalid = {.flags = 2, .srcfd = ~0U};
    int listener = open_listener();
    return listener >= 0 && ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, &invalid) < 0 && errno == EBADF;
}

int main(int argc, char **argv) {
    if (argc < 3)
        return syscall(LANDLOCK_CREATE_RULESET, NULL, 0, ASK_VERSION) < 0 && (argc == 2 || !can_hand_over_files());
    if (strcmp(argv[1], "listener") == 0)
        return run_below_listener(argv + 2);
    struct sock_filter instructions[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, strcmp(argv[1], "landlock") == 0 ? LANDLOCK_CREATE_RULESET : SYS_seccomp, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof instructions / sizeof *instructions, instructions};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0)
        execvp(argv[2], argv + 2);
    perror("without");
    return 2;
}
