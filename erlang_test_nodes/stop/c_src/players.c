/*
 * The servers s1 to s4 of stop_oracle_SUITE, of which s1 is the oldest. Each plays the steps that it is sent, and writes them to $PLAYERS_JOURNAL.
 * stop_program.erl describes the steps, and stop_twin.erl plays them as GenServers.
 */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <hermod/define.h>
#include <hermod/pubsub.h>

enum { JOB_US = 3000, CROWD = 5000, TOPIC_EVERY = 10, BULK_BYTES = 3000000, CALL_MS = 30000, MAX_CALLS = 4096 };

struct player {
    char name[16];        /* and topic */
    hm_pid pid;
    struct player *older; /* of a member of the crowd */
    hm_term last;         /* the step of terminate */
    hm_term next;         /* the step of hm_continue */
    bool has_topic, wants_poll;
};

struct job {
    hm_node *node;
    hm_term step;
    hm_from *caller;
    int64_t answer_ms, answer_bytes;
    char post_to[16];
};

static struct player players[4 + CROWD];
static size_t player_count;
static char bulk[BULK_BYTES];
static struct job *volatile calls[MAX_CALLS]; /* an open call gets no callback at the end, and must not look like a leak */
static size_t call_count;
static int journal;
static hm_pid vm, far;
static bool has_pubsub, names_crowd;
static volatile int *model; /* with the extra `shares', each handler reads it, and the first terminate frees it */
static bool is_model_freed;

static void play(hm_process *self, hm_term step);
static int player_start(hm_node *node, bool is_named);

static void note_fault(const char *fault) {
    dprintf(journal, "{fault, %s}.\n", fault);
}

static void read_model(void) {
    if (is_model_freed)
        note_fault("handler_after_free");
    if (model)
        (void)*model;
}

static hm_term keep(hm_term term) {
    hm_term copy;
    if (hm_term_copy(term, &copy))
        abort();
    return copy;
}

/* ---- jobs and calls ---- */

static struct job *job_new(hm_process *self, hm_term step) {
    struct job *job = calloc(1, sizeof *job);
    if (!job)
        abort();
    job->node = hm_node_of(self);
    job->step = keep(step);
    return job;
}

static enum hm_verdict job_free(struct job *job) {
    hm_term_free(job->step);
    hm_from_free(job->caller);
    free(job);
    return HM_CONTINUE;
}

static void job_return(void *arg) {
    (void)arg;
}

static void job_sleep(void *arg) {
    (void)arg;
    usleep(JOB_US);
}

static void job_post(void *arg) {
    const struct job *job = arg;
    usleep(JOB_US);
    hm_post(job->node, hm_to_name(job->post_to, NULL), job->step);
}

static void job_answer(void *job) {
    usleep((useconds_t)((const struct job *)job)->answer_ms * 1000);
}

static void job_fork(void *arg) {
    int status = 0;
    pid_t child = fork();
    (void)arg;
    if (child == 0) {
        poll(NULL, 0, CALL_MS);
        _exit(0);
    }
    usleep(JOB_US);
    if (child < 0 || kill(child, SIGTERM) != 0 || waitpid(child, &status, 0) != child || !WIFSIGNALED(status))
        note_fault("child_survives_sigterm");
}

static enum hm_verdict job_play(hm_process *self, void *arg) {
    struct job *job = arg;
    if (self && !job->post_to[0])
        play(self, job->step);
    if (self && job->caller)
        hm_reply(self, job->caller, "~b", bulk, (size_t)job->answer_bytes);
    return job_free(job);
}

static enum hm_verdict on_reply(hm_process *self, void *job, int error, hm_term reply) {
    (void)reply;
    return job_play(error ? NULL : self, job);
}

static enum hm_verdict job_relay(hm_process *self, void *arg) {
    unsigned char room[HM_ATOM_ROOM];
    struct job *job = arg;
    const struct player *older = self ? ((struct player *)hm_data(self))->older : NULL;
    if (older && older->has_topic)
        hm_pubsub_publish(self, hm_atom_in(room, older->name), job->step);
    else if (older)
        hm_cast(self, hm_to_pid(older->pid), job->step);
    return job_free(job);
}

/* ---- steps ---- */

static void act_on_self(hm_process *self, hm_term kind, hm_term step) {
    if (hm_is_atom(kind, "job")) {
        hm_work(self, job_sleep, job_play, job_new(self, step));
    } else if (hm_is_atom(kind, "ordered")) {
        hm_work_in_order(self, job_sleep, job_play, job_new(self, step));
    } else if (hm_is_atom(kind, "fork")) {
        hm_work(self, job_fork, job_play, job_new(self, step));
    } else if (hm_is_atom(kind, "timer")) {
        hm_send_after(self, 5, step, NULL);
    } else {
        ((struct player *)hm_data(self))->next = keep(step);
        hm_continue(self);
    }
}

static hm_address address_of(const char *name) {
    return strcmp(name, "vm") == 0 ? hm_to_pid(vm) : hm_to_name(name, NULL);
}

static void act(hm_process *self, hm_term action) {
    hm_term kind, target, step, then;
    char name[16];
    size_t size;
    int64_t ms;
    if (hm_match(action, "{work, ~i}", &ms)) {
        if (poll(NULL, 0, (int)ms) != 0)
            note_fault("interrupted");
    } else if (hm_match(action, "{~t, self, ~t}", &kind, &step)) {
        act_on_self(self, kind, step);
    } else if (hm_match(action, "{cast, far, ~t}", &step)) {
        hm_castf(self, hm_to_pid(far), "{bulk, ~b, ~t}", bulk, sizeof bulk, step);
    } else if (hm_match(action, "{publish, ~t, ~t}", &target, &step) && has_pubsub) {
        hm_pubsub_publish(self, target, step);
    } else if (hm_match(action, "{post, ~t, ~t}", &target, &step)) {
        struct job *job = job_new(self, step);
        hm_get_text(target, job->post_to, sizeof job->post_to, &size);
        hm_work(self, job_post, job_play, job);
    } else if (hm_match(action, "{call, ~t, ~t, ~t}", &target, &step, &then) && hm_get_text(target, name, sizeof name, &size)) {
        struct job *job = calls[call_count++ % MAX_CALLS] = job_new(self, then);
        hm_call(self, address_of(name), step, CALL_MS, on_reply, job);
    } else if (hm_match(action, "{_, ~t, ~t}", &target, &step) && hm_get_text(target, name, sizeof name, &size)) {
        hm_cast(self, address_of(name), step);
    } else {
        abort();
    }
}

static void play_actions(hm_process *self, hm_term step) {
    hm_term actions, action;
    struct hm_list list;
    int64_t id;
    if (!hm_match(step, "{~i, ~t}", &id, &actions) || !hm_list_begin(actions, &list))
        abort();
    dprintf(journal, "%d.\n", (int)id);
    while (hm_list_next(&list, &action))
        act(self, action);
}

static void play(hm_process *self, hm_term step) {
    read_model();
    play_actions(self, step);
}

/* ---- typed functions: their steps only work ---- */

HM_DEF(void, alone, (term, step)) {
    play(NULL, step);
}

HM_DEF(void, parallel, (term, step)) {
    play(NULL, step);
}
HM_PARALLEL(parallel)

/* ---- endless work ---- */

static enum hm_verdict flush_done(hm_process *self, void *arg) {
    unsigned char room[HM_ATOM_ROOM];
    (void)arg;
    if (self)
        hm_send_after(self, 0, hm_atom_in(room, "flush"), NULL);
    return HM_CONTINUE;
}

static enum hm_verdict poll_done(hm_process *self, void *player) {
    if (self) {
        ((struct player *)player)->wants_poll = true;
        hm_continue(self);
    }
    return HM_CONTINUE;
}

static bool play_endless(hm_process *self, hm_term message) {
    hm_term pid;
    hm_pid other;
    if (hm_is_atom(message, "tick")) {
        hm_send_after(self, 1, message, NULL);
    } else if (hm_is_atom(message, "spin")) {
        usleep(200);
        hm_cast(self, hm_to_pid(hm_self(self)), message);
    } else if (hm_is_atom(message, "flush")) {
        hm_work_in_order(self, job_return, flush_done, NULL);
    } else if (hm_is_atom(message, "poll")) {
        poll_done(self, hm_data(self));
    } else if (hm_match(message, "{ball, ~t}", &pid) && hm_get_pid(hm_node_of(self), pid, &other)) {
        usleep(200);
        hm_castf(self, hm_to_pid(other), "{ball, ~p}", hm_self(self));
    } else {
        return false;
    }
    read_model();
    return true;
}

/* ---- the servers ---- */

static enum hm_verdict on_message(hm_process *self, hm_term message) {
    const struct player *player = hm_data(self);
    hm_term step;
    if (hm_match(message, "{relay, _}") && player->older)
        hm_work(self, job_return, job_relay, job_new(self, message));
    else if (hm_match(message, "{relay, ~t}", &step) || hm_match(message, "{bulk, _, ~t}", &step))
        play(self, step);
    else if (!play_endless(self, message))
        play(self, message);
    return HM_CONTINUE;
}

static enum hm_verdict on_heard(hm_process *self, void *arg, hm_term topic, hm_term message) {
    (void)arg;
    if (!hm_is_atom(topic, "room"))
        return on_message(self, message);
    if (names_crowd)
        hm_castf(self, hm_to_pid(vm), "{heard, ~t}", message);
    else
        usleep(10);
    return HM_CONTINUE;
}

static int subscribe(hm_process *self, const char *topic) {
    unsigned char room[HM_ATOM_ROOM];
    return hm_pubsub_subscribe(self, &(struct hm_pubsub_subscription){.topic = hm_atom_in(room, topic), .heard = on_heard});
}

/* As glog's handler does. */
static void on_sigterm(int number) {
    signal(number, SIG_DFL);
    raise(number);
}

static void add_crowd(hm_node *node, hm_term lasts) {
    struct hm_list list;
    hm_term last;
    if (!hm_list_begin(lasts, &list))
        abort();
    while (hm_list_next(&list, &last)) {
        players[player_count].older = &players[player_count - 1];
        players[player_count].last = keep(last);
        if (player_start(node, names_crowd))
            abort();
    }
}

/* Returns false if the request is a step. */
static bool set_up(hm_process *self, hm_term request) {
    hm_term first, second;
    bool finishes;
    if (hm_match(request, "{set_up, ~t, ~B, ~t}", &first, &finishes, &second) && hm_get_pid(hm_node_of(self), first, &vm)) {
        ((struct player *)hm_data(self))->last = keep(second);
        hm_finish_at_stop(self, finishes);
    } else if (hm_match(request, "{crowd, ~t}", &first)) {
        add_crowd(hm_node_of(self), first);
    } else if (hm_match(request, "{meet, ~t}", &first) && hm_get_pid(hm_node_of(self), first, &far)) {
        hm_castf(self, hm_to_pid(far), "{meet, ~p}", hm_self(self));
    } else if (hm_is_atom(request, "takes_sigterm")) {
        signal(SIGTERM, on_sigterm);
    } else if (hm_is_atom(request, "names_crowd")) {
        names_crowd = true;
    } else if (hm_is_atom(request, "shares")) {
        model = calloc(1, sizeof *model);
    } else {
        return false;
    }
    return true;
}

static enum hm_verdict on_call(hm_process *self, hm_term request, const hm_from *from) {
    hm_term step;
    int64_t ms, bytes;
    if (hm_match(request, "{late, ~i, ~i, ~t}", &ms, &bytes, &step)) {
        struct job *job = job_new(self, step);
        job->caller = hm_from_keep(from);
        job->answer_ms = ms;
        job->answer_bytes = bytes;
        hm_work_for(self, from, job_answer, job_play, job);
        return HM_CONTINUE;
    }
    if (!set_up(self, request))
        play(self, request);
    return hm_reply(self, from, "{~p, ~p}", hm_self(self), players[player_count - 1].pid);
}

static enum hm_verdict on_next(hm_process *self) {
    struct player *player = hm_data(self);
    hm_term step = player->next;
    if (player->wants_poll)
        hm_work(self, job_sleep, poll_done, player);
    player->wants_poll = false;
    player->next = (hm_term){0};
    if (step.size)
        play(self, step);
    hm_term_free(step);
    return HM_CONTINUE;
}

static int init(hm_process *self, void *arg) {
    struct player *player = arg;
    hm_set_data(self, player);
    if (player == players)
        dprintf(journal, "started.\n");
    player->pid = hm_self(self);
    player->has_topic = has_pubsub && (!player->older || (player - players) % TOPIC_EVERY == 0);
    int error = player->has_topic ? subscribe(self, player->name) : HM_OK;
    return !error && has_pubsub && player->older ? subscribe(self, "room") : error;
}

static void terminate(hm_process *self, hm_term reason) {
    struct player *player = hm_data(self);
    struct timespec now;
    (void)reason;
    if (model && !is_model_freed) {
        free((void *)model);
        is_model_freed = true;
    }
    if (player->last.size)
        play_actions(self, player->last);
    hm_term_free(player->last);
    hm_term_free(player->next);
    if (player == players && clock_gettime(CLOCK_REALTIME, &now) == 0)
        dprintf(journal, "{ended, %lld}.\n", (long long)now.tv_sec * 1000 + now.tv_nsec / 1000000);
}

static int player_start(hm_node *node, bool is_named) {
    static const struct hm_server_class class = {.module = "player", .init = init, .call = on_call, .cast = on_message, .info = on_message,
                                                 .next = on_next, .terminate = terminate};
    struct player *player = &players[player_count++];
    snprintf(player->name, sizeof player->name, "s%u", (unsigned)player_count);
    return hm_server_start(node, &class, &(struct hm_start){.name = is_named ? player->name : NULL}, player, NULL);
}

HM_API int hermod_load(hm_node *node, const char *argument) {
    const char *path = getenv("PLAYERS_JOURNAL");
    (void)argument;
    journal = path ? open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600) : -1;
    has_pubsub = hm_whereis(node, "pubsub").node != NULL; /* a worker has none */
    int error = journal < 0 || hm_export_definitions(node, "players") < 0 ? HM_ESYSTEM : HM_OK;
    while (!error && player_count < 4)
        error = player_start(node, true);
    return error;
}
