/*
 * The servers of restart_oracle_SUITE. restart_tree.erl describes `ledger` and `store`, and has their twins.
 * `spare` is a third named server, and `lasting` has .restart. The load fails once for each file ledger1 and ledger2.
 *
 * Each server answers a call with its pid and the node's OS pid. These requests exist only here:
 *
 *   exit_0, exit_1, quit   call exit, or send SIGTERM to the own node
 *   visitor                starts a server that is linked to this one, and answers with that pid
 *   {start, Name}          starts a named server, and answers with that pid
 *   {kill, spare}          kills that server
 */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <hermod/server.h>

static int journal;
static const struct hm_server_class store;

static void ledger_broadcast(hm_process *self, int64_t id) {
    hm_castf(self, hm_to_name("Elixir.App.PubSub", NULL), "{broadcast, ~s, ~i}", "ledger", id);
}

static int ledger_init(hm_process *self, void *argument) {
    (void)argument;
    ledger_broadcast(self, -(int64_t)getpid());
    return HM_OK;
}

static enum hm_verdict ledger_cast(hm_process *self, hm_term request) {
    int64_t id;
    if (hm_match(request, "{book, ~i}", &id) || hm_match(request, "{save, ~i}", &id))
        dprintf(journal, "%ld.\n", (long)id);
    if (hm_match(request, "{book, _}"))
        ledger_broadcast(self, id);
    if (hm_match(request, "{busy, ~i}", &id))
        usleep((useconds_t)id * 1000);
    while (hm_is_atom(request, "hang"))
        pause();
    return HM_CONTINUE;
}

static void ledger_end_node(hm_term request) {
    if (hm_is_atom(request, "segfault"))
        raise(SIGSEGV);
    if (hm_is_atom(request, "exit_0") || hm_is_atom(request, "exit_1"))
        exit(hm_is_atom(request, "exit_1"));
    if (hm_is_atom(request, "quit"))
        kill(getpid(), SIGTERM);
}

static enum hm_verdict ledger_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_node *node = hm_node_of(self);
    hm_pid pid = hm_self(self);
    hm_term term;
    char name[16];
    size_t size;
    ledger_cast(self, request);
    ledger_end_node(request);
    if (hm_match(request, "{stop, ~t}", &term))
        return hm_stop(self, "~t", term);
    if (hm_is_atom(request, "visitor"))
        hm_server_start(node, &store, &(struct hm_start){.link = hm_self(self)}, NULL, &pid);
    if (hm_match(request, "{start, ~t}", &term) && hm_get_text(term, name, sizeof name, &size))
        hm_server_start(node, &store, &(struct hm_start){.name = name}, NULL, &pid);
    if (hm_match(request, "{~t, spare}", &term) && hm_is_atom(term, "kill"))
        hm_exit(self, hm_whereis(node, "spare"), term);
    return hm_reply(self, from, "{~p, ~i}", pid, (int64_t)getpid());
}

static const struct hm_server_class store = {.module = "store", .call = ledger_call, .cast = ledger_cast};

HM_API int hermod_load(hm_node *node, const char *argument) {
    static const struct hm_server_class ledger = {.module = "ledger", .init = ledger_init, .call = ledger_call, .cast = ledger_cast};
    static const struct hm_start others[] = {{.name = "store"}, {.name = "spare"}, {.name = "lasting", .restart = true}};
    (void)argument;
    if (unlink("ledger1") == 0 || unlink("ledger2") == 0)
        return HM_EINVAL;
    journal = open("journal", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    int error = HM_OK;
    for (size_t i = 0; !error && i < sizeof others / sizeof *others; i++)
        error = hm_server_start(node, &store, &others[i], NULL, NULL);
    return error ? error : hm_server_start(node, &ledger, &(struct hm_start){.name = "ledger"}, NULL, NULL);
}
