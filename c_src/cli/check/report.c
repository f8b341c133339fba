/* Collects the findings, and prints the report as text or JSON. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "cli/check/check.h"
#include "cli/json_text.h"
#include "cli/program/complain.h"

enum { LINE_BYTES = 4096 };

void check_find(struct check *check, enum severity severity, const char *id, const char *format, ...) {
    char text[LINE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    struct finding **place = &check->findings;
    for (; *place; place = &(*place)->next)
        if ((*place)->severity >= severity && strcmp((*place)->text, text) == 0)
            return;
    *place = malloc(sizeof **place + strlen(text) + 1);
    if (!*place) {
        check->out_of_memory = true;
        return;
    }
    **place = (struct finding){.severity = severity, .id = id};
    strcpy((*place)->text, text);
}

const char *check_full_stop(const char *why) {
    return *why && why[strlen(why) - 1] == '?' ? "" : ".";
}

bool check_has(const struct check *check, enum severity severity) {
    for (const struct finding *finding = check->findings; finding; finding = finding->next)
        if (finding->severity >= severity)
            return true;
    return false;
}

/* ---- text ---- */

/* Escapes what would act on a terminal, since peers choose their names. */
static void report_show(const char *before, const char *text) {
    char line[LINE_BYTES];
    text_show_line(bytes_of(text, strlen(text)), line, sizeof line);
    printf("%s%s", before, line);
}

static void report_member(const struct member *member) {
    static const char *const back[] = {[BACK_UNTESTED] = "", [BACK_WORKS] = ", connects back", [BACK_FAILS] = ", cannot connect back"};
    report_show("member   ", member->name);
    printf(": %s%s", member->reached ? "reached" : "not reached", back[member->dial_back]);
    if (member->has_settings) {
        report_show("; OTP ", member->otp);
        report_show(", ", member->protocol);
        printf(", tick time %u s", member->ticktime_s);
        if (member->dial_port)
            printf(", fixed port %u", member->dial_port);
        else
            report_show(", ", strcmp(member->epmd_module, "erl_epmd") == 0 ? "epmd" : member->epmd_module);
        if (member->port_first && member->port_last)
            printf(", ports %u-%u", member->port_first, member->port_last);
    }
    putchar('\n');
}

static void report_text(const struct check *check, const char *command) {
    MEMBERS_EACH(member, &check->members)
        report_member(member);
    for (const struct known_library *library = known_libraries; library->application; library++)
        if (check_sees(check, library))
            printf("library  %s: %s\n", library->name, library->advice);
    for (const struct finding *finding = check->findings; finding; finding = finding->next) {
        report_show(finding->severity == FINDING_NOTE ? "note     " : "problem  ", finding->text);
        putchar('\n');
    }
    if (!command)
        puts("\nNo working command was found. Fix the last problem, and check again.");
    else
        printf("\n%s %s the node with:\n%s\n", check_has(check, FINDING_PROBLEM) ? "These options do not fit." : "These options fit.",
               strstr(command, "$HERMOD_COOKIE") ? "Set HERMOD_COOKIE, and start" : "Start", command);
}

/* ---- JSON ---- */

static void report_json_text(const char *before, const char *text) {
    fputs(before, stdout);
    if (text)
        json_text_print(text);
    else
        fputs("null", stdout);
}

static void report_json_number(const char *key, unsigned number) {
    printf(number ? ",\"%s\":%u" : ",\"%s\":null", key, number);
}

static void report_json_member(const struct member *member) {
    static const char *const back[] = {[BACK_UNTESTED] = "null", [BACK_WORKS] = "true", [BACK_FAILS] = "false"};
    char name[HM_ATOM_BYTES];
    struct hm_list applications;
    size_t size, count = 0;
    report_json_text("{\"node\":", member->name);
    printf(",\"reached\":%s,\"connects_back\":%s", member->reached ? "true" : "false", back[member->dial_back]);
    report_json_text(",\"otp\":", member->has_settings ? member->otp : NULL);
    report_json_text(",\"protocol\":", member->has_settings ? member->protocol : NULL);
    report_json_text(",\"epmd_module\":", member->has_settings ? member->epmd_module : NULL);
    report_json_number("ticktime", member->ticktime_s);
    report_json_number("fixed_port", member->dial_port);
    report_json_number("listen_min", member->port_first);
    report_json_number("listen_max", member->port_last);
    fputs(",\"applications\":[", stdout);
    if (hm_list_begin(member->answers[ASK_APPLICATIONS].value, &applications))
        for (hm_term item, parts[3]; hm_list_next(&applications, &item);)
            if (hm_tuple_elements(item, 3, parts) && hm_get_text(parts[0], name, sizeof name, &size))
                report_json_text(count++ ? "," : "", name);
    fputs("]}", stdout);
}

static void report_json_findings(const struct check *check, bool notes) {
    size_t count = 0;
    printf(",\"%s\":[", notes ? "notes" : "problems");
    for (const struct finding *finding = check->findings; finding; finding = finding->next)
        if ((finding->severity == FINDING_NOTE) == notes) {
            report_json_text(count++ ? ",{\"id\":" : "{\"id\":", finding->id);
            report_json_text(",\"text\":", finding->text);
            putchar('}');
        }
    putchar(']');
}

static void report_json(const struct check *check, const char *command) {
    size_t count = 0;
    report_json_text("{\"node\":", check->target.text);
    printf(",\"ok\":%s,\"members\":[", check_has(check, FINDING_PROBLEM) ? "false" : "true");
    MEMBERS_EACH(member, &check->members) {
        report_json_member(member);
        fputs(member->next ? "," : "", stdout);
    }
    fputs("],\"libraries\":[", stdout);
    for (const struct known_library *library = known_libraries; library->application; library++)
        if (check_sees(check, library)) {
            report_json_text(count++ ? ",{\"name\":" : "{\"name\":", library->name);
            report_json_text(",\"advice\":", library->advice);
            putchar('}');
        }
    putchar(']');
    report_json_findings(check, false);
    report_json_findings(check, true);
    report_json_text(",\"command\":", command);
    puts("}");
}

int check_report(const struct check *check) {
    char *command = plan_command(&check->plan, check->cookie);
    if (!command)
        return give_up(EXIT_FAILED, "out of memory");
    (check->given->json ? report_json : report_text)(check, check_has(check, FINDING_BLOCKER) ? NULL : command);
    free(command);
    if (check->code)
        return check->code;
    return check_has(check, FINDING_PROBLEM) ? EXIT_FAILED : EXIT_FINE;
}
