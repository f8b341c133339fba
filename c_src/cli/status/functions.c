#include "cli/status/functions.h"

#include <stdlib.h>
#include <string.h>

#include "cli/chat/text.h"
#include "cli/status/human.h"
#include "daemon/lookout.h"

enum {
    HELD_SECONDS = 1,    /* as for the log's server.blocked */
    OVERDUE_SECONDS = 5, /* the usual timeout of a call */
    NAME_COLUMNS = 40,
    SILENT_ROWS = 20,
    ANSWER_BYTES = 16 * 1024 * 1024,
};

/* ---- reading ---- */

#define AT(field) offsetof(struct function_row, field)

static const struct function_column {
    const char *metric, *key;
    const char *outcome; /* NULL: the metric has no such label */
    size_t field;
    bool is_counter;
} COLUMNS[] = {
    {"hermod_typed_calls_total", "value", NULL, AT(runs), true},
    {"hermod_typed_seconds_total", "value", NULL, AT(run_seconds), true},
    {"hermod_typed_call_seconds", "count", NULL, AT(ended), true},
    {"hermod_typed_call_seconds", "sum", NULL, AT(seconds), true},
    {"hermod_typed_outcomes_total", "value", "error", AT(errors), true},
    {"hermod_typed_outcomes_total", "value", "badarg", AT(failed), true},
    {"hermod_typed_outcomes_total", "value", "failed", AT(failed), true},
    {"hermod_typed_outcomes_total", "value", "abandoned", AT(abandoned), true},
    {"hermod_typed_waiting_calls", "value", NULL, AT(waiting), false},
    {"hermod_typed_running_calls", "value", NULL, AT(running), false},
    {"hermod_typed_running_seconds", "value", NULL, AT(running_seconds), false},
};

struct function_walk {
    struct functions *functions;
    const struct function_column *column;
    double sign;
    size_t last; /* each metric has the functions in the same order, so the search for the next one is short */
};

static bool texts_are_equal(struct hm_text one, struct hm_text other) {
    return one.size == other.size && memcmp(one.at, other.at, one.size) == 0;
}

static bool sample_has(hm_term sample, const char *label, const char *value) {
    struct hm_text text;
    return sample_label(sample, label, &text) && texts_are_equal(text, (struct hm_text){value, strlen(value)});
}

static void functions_add_row(void *arg, hm_term sample) {
    struct functions *functions = arg;
    struct function_row *row = &functions->rows[functions->count];
    char name[2 * HM_ATOM_BYTES];
    if (!sample_label(sample, "module", &row->module) || !sample_label(sample, "function", &row->function))
        return;
    size_t skipped = row->module.size > 7 && memcmp(row->module.at, "Elixir.", 7) == 0 ? 7 : 0;
    snprintf(name, sizeof name, "%.*s%c%.*s", (int)(row->module.size - skipped), row->module.at + skipped, skipped ? '.' : ':', (int)row->function.size,
             row->function.at);
    chat_text_clean(name, strlen(name), row->name, sizeof row->name);
    functions->count++;
}

static void functions_add_sample(void *arg, hm_term sample) {
    struct function_walk *walk = arg;
    struct functions *functions = walk->functions;
    struct hm_text module, function;
    if (!sample_label(sample, "module", &module) || !sample_label(sample, "function", &function) ||
        (walk->column->outcome && !sample_has(sample, "outcome", walk->column->outcome)))
        return;
    for (size_t i = 0; i < functions->count; i++) {
        struct function_row *row = &functions->rows[(walk->last + i) % functions->count];
        if (!texts_are_equal(row->function, function) || !texts_are_equal(row->module, module))
            continue;
        *(double *)(void *)((char *)row + walk->column->field) += walk->sign * sample_value(sample, walk->column->key);
        row->is_parallel |= sample_has(sample, "thread", "pool");
        functions->has_outcomes |= walk->column->outcome != NULL;
        walk->last = (size_t)(row - functions->rows);
        return;
    }
}

static bool function_holds_thread(const struct function_row *row) {
    return !row->is_parallel && row->running_seconds >= HELD_SECONDS;
}

static bool function_hangs(const struct function_row *row) {
    return function_holds_thread(row) || row->running_seconds >= OVERDUE_SECONDS;
}

static double function_mean_seconds(const struct function_row *row) {
    return row->runs > 0 ? row->run_seconds / row->runs : row->running_seconds;
}

static int functions_compare(const void *a, const void *b) {
    const struct function_row *one = a, *other = b;
    const double ranks[][2] = {
        {function_hangs(one), function_hangs(other)},
        {one->errors + one->failed > 0, other->errors + other->failed > 0},
        {function_mean_seconds(one), function_mean_seconds(other)},
        {one->waiting, other->waiting},
    };
    for (size_t i = 0; i < sizeof ranks / sizeof *ranks; i++)
        if (ranks[i][0] != ranks[i][1])
            return ranks[i][0] < ranks[i][1] ? 1 : -1;
    return strcmp(one->name, other->name);
}

int functions_read(hm_term before, hm_term now, struct functions *functions) {
    hm_term samples;
    long count = now.size && hm_map_get_atom(now, COLUMNS[0].metric, &samples) ? hm_list_length(samples) : 0;
    *functions = (struct functions){0};
    if (count <= 0)
        return HM_OK;
    if (!(functions->rows = calloc((size_t)count, sizeof *functions->rows)))
        return HM_ENOMEM;
    metrics_each(now, COLUMNS[0].metric, functions_add_row, functions);
    for (const struct function_column *column = COLUMNS; column < COLUMNS + sizeof COLUMNS / sizeof *COLUMNS; column++) {
        metrics_each(now, column->metric, functions_add_sample, &(struct function_walk){functions, column, 1, 0});
        if (column->is_counter)
            metrics_each(before, column->metric, functions_add_sample, &(struct function_walk){functions, column, -1, 0});
    }
    qsort(functions->rows, functions->count, sizeof *functions->rows, functions_compare);
    return HM_OK;
}

double thread_busy_share(hm_term before, hm_term now) {
    static const char BUSY[] = "hermod_thread_busy_seconds_total", UPTIME[] = "hermod_uptime_seconds";
    double seconds = metrics_number(now, UPTIME) - metrics_number(before, UPTIME), busy = metrics_number(now, BUSY) - metrics_number(before, BUSY);
    if (seconds <= 0 || metrics_number(now, BUSY) == 0)
        return -1;
    return busy < seconds ? busy / seconds : 1;
}

/* ---- writing ---- */

struct function_note {
    char text[96];
};

static struct function_note function_note(const struct function_row *row) {
    struct function_note note = {""};
    if (function_holds_thread(row))
        snprintf(note.text, sizeof note.text, "  has held the node's thread for %s", human_duration(row->running_seconds).text);
    else if (function_hangs(row))
        snprintf(note.text, sizeof note.text, "  parallel, a call has run for %s", human_duration(row->running_seconds).text);
    else if (row->is_parallel)
        snprintf(note.text, sizeof note.text, "  parallel");
    return note;
}

static struct human mean_time_of(double seconds, double count) {
    return count > 0 ? human_time(seconds / count) : (struct human){"-"};
}

void functions_put_table(const struct functions *functions, size_t most, FILE *out) {
    size_t shown = functions->count < most ? functions->count : most;
    int width = 4;
    for (size_t i = 0; i < shown; i++) {
        int size = (int)strlen(functions->rows[i].name);
        width = size > width && size <= NAME_COLUMNS ? size : width;
    }
    fprintf(out, "typed functions: %zu\n  %*s  %7s  %9s", functions->count, width, "", "calls", "mean time");
    if (functions->has_outcomes)
        fprintf(out, "  %9s  %7s  %7s  %9s  %7s", "with wait", "errors", "failed", "abandoned", "waiting");
    for (const struct function_row *row = functions->rows; row < functions->rows + shown; row++) {
        fprintf(out, "\n  %-*s  %7s  %9s", width, row->name, human_count(row->runs).text, mean_time_of(row->run_seconds, row->runs).text);
        if (functions->has_outcomes)
            fprintf(out, "  %9s  %7s  %7s  %9s  %7s%s", mean_time_of(row->seconds, row->ended).text, human_count(row->errors).text,
                    human_count(row->failed).text, human_count(row->abandoned).text, human_count(row->waiting).text, function_note(row).text);
    }
    fputc('\n', out);
    if (shown < functions->count)
        fprintf(out, "  and %zu more\n", functions->count - shown);
}

/* ---- a node that does not answer ---- */

bool functions_explain_silence(struct tool *tool) {
    struct functions functions = {0};
    struct writer answer;
    hm_term metrics;
    writer_init(&answer, ANSWER_BYTES);
    if (lookout_ask(tool->target.text, tool->settings->node.epmd_port, &answer) && hm_term_check(answer.at, answer.size, true, NULL, &metrics) == HM_OK)
        functions_read((hm_term){0}, metrics, &functions);
    bool is_held = functions.count > 0 && function_holds_thread(functions.rows); /* no other function runs meanwhile, so it is the first */
    if (is_held && !tool->settings->json) {
        functions_put_table(&functions, tool->settings->all ? SIZE_MAX : SILENT_ROWS, tool->line);
        tool_print(tool);
    }
    if (is_held)
        tool_say(tool, EXIT_TIMEOUT, "no answer from %s: the function %s has held the node's thread for %s", tool->target.text, functions.rows->name,
                 human_duration(functions.rows->running_seconds).text);
    free(functions.rows);
    writer_fini(&answer);
    return is_held;
}
