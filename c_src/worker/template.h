/*
 * worker/template: turns a worker that is set up into a template, and forks new workers from it.
 *
 * The order `f` freezes a worker. The VM's pid precedes it in decimal. The program then ends its own threads,
 * closes its sockets, wipes its cookie, and calls template_serve on the main thread.
 *
 * Each connection of the VM to the template gets a fork, whose parent is a new watchdog (watchdog/adopt.h).
 * The template reads nothing from these connections, so no fork inherits anything about another one.
 *
 * A template's TMPDIR is /proc/self/fd/3, where each fork opens its own folder, because libraries cache that name. A fork's TMPDIR is the
 * folder's real path, because some libraries refuse a link.
 */
#ifndef HM_WORKER_TEMPLATE_H
#define HM_WORKER_TEMPLATE_H

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

enum { ORDER_FREEZE = 'f' };

#define TEMPLATE_NEEDS_LINUX "only Hermod's build for Linux can fork workers"
/* What a fork's watchdog is told: the fork's pid, and the descriptors for control, output and the start. */
#define FORK_ARGUMENT "%d,%d,%d,%d"

/* The first bytes that a fork gets from its watchdog. */
struct fork_identity {
    char listen[128]; /* as the value of --listen */
    char cookie[256];
    bool has_sandbox;
    char temporary[PATH_MAX]; /* for temporary_descriptor_open */
};

/*
 * Waits until the `obey` of child_life_begin has returned. Returns only in a fork, with a static identity. The
 * fork is in its sandbox, and has its own output and crash report. It resets its state, calls child_life_resume,
 * listens, and calls child_life_report_ready.
 */
struct fork_identity *template_serve(pid_t vm);
/* Tells the VM why this worker can't be a template, and waits to be killed. The text follows "because". */
_Noreturn void template_refuse(const char *reason);

#endif
