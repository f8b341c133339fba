/* The same call from a server, through the server's node. A handler must not wait, so the call runs in hm_work. */
#include <stdlib.h>

#include <hermod/client.h>

/* Work can outlive its server, so the last of them closes the client. */
struct upper {
    hm_client *app;
    unsigned users;
};

struct job {
    struct upper *upper;
    hm_from *from;
    hm_term word, answer;
    int error;
};

static void upper_release(struct upper *upper) {
    if (--upper->users)
        return;
    hm_client_close(upper->app);
    free(upper);
}

static void job_run(void *arg) {
    struct job *job = arg;
    job->error = hm_client_rpc(job->upper->app, 5000, &job->answer, "string", "uppercase", "[~t]", job->word);
}

static enum hm_verdict job_done(hm_process *self, void *arg) {
    struct job *job = arg;
    if (self && job->error)
        hm_reply(self, job->from, "{error, ~s}", hm_strerror(job->error));
    else if (self)
        hm_reply(self, job->from, "{ok, ~t}", job->answer);
    upper_release(job->upper);
    hm_from_free(job->from);
    hm_term_free(job->word);
    hm_term_free(job->answer);
    free(job);
    return HM_CONTINUE;
}

static enum hm_verdict on_call(hm_process *self, hm_term word, const hm_from *from) {
    struct job *job = malloc(sizeof *job);
    if (job) {
        *job = (struct job){.upper = hm_data(self), .from = hm_from_keep(from)};
        job->upper->users++;
        if (job->from && hm_term_copy(word, &job->word) == HM_OK && hm_work(self, job_run, job_done, job) == HM_OK)
            return HM_CONTINUE;
        job_done(NULL, job);
    }
    return hm_reply(self, from, "{error, ~s}", hm_strerror(HM_ENOMEM));
}

static int on_init(hm_process *self, void *peer) {
    struct upper *upper = malloc(sizeof *upper);
    int error = upper ? hm_client_attach(hm_node_of(self), peer, &upper->app) : HM_ENOMEM;
    if (error) {
        free(upper);
        return error;
    }
    upper->users = 1;
    hm_set_data(self, upper);
    return HM_OK;
}

static void on_terminate(hm_process *self, hm_term reason) {
    (void)reason;
    upper_release(hm_data(self));
}

hm_load_function hermod_load;

int hermod_load(hm_node *node, const char *peer) {
    static const struct hm_server_class server = {.module = "upper", .init = on_init, .call = on_call, .terminate = on_terminate};
    struct hm_start start = {.name = "upper"};
    return hm_server_start(node, &server, &start, (void *)peer, NULL);
}
