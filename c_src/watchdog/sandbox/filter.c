/*
 * Emits classic BPF that tries the rules in order. The kernel caches the calls that are always allowed, so
 * these don't run the filter. Between two rules, the accumulator holds the number of the call.
 */
#include "watchdog/sandbox/filter.h"

#include <errno.h>
#include <linux/audit.h>
#include <linux/seccomp.h>
#include <stddef.h>

enum { X32_CALLS = 0x40000000, WORD_INSTRUCTIONS = 3 };

static void emit(struct filter *filter, struct sock_filter instruction) {
    if (filter->length < BPF_MAXINSNS)
        filter->code[filter->length] = instruction;
    filter->length++;
}

static void load(struct filter *filter, uint32_t offset) {
    emit(filter, (struct sock_filter)BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offset));
}

static void answer(struct filter *filter, uint32_t action) {
    emit(filter, (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, action));
}

/* Compares the accumulator with the value, and skips one of two numbers of instructions. */
static void skip(struct filter *filter, uint16_t test, uint32_t value, uint8_t if_true, uint8_t if_false) {
    emit(filter, (struct sock_filter)BPF_JUMP(BPF_JMP | test | BPF_K, value, if_true, if_false));
}

/* Half a condition: BPF has only 32 bits. */
struct word {
    uint32_t offset, mask, value;
};

static unsigned split_conditions(const struct rule *rule, struct word *words) {
    unsigned count = 0;
    for (unsigned i = 0; i < 2 * RULE_CONDITIONS; i++) {
        const struct condition *condition = &rule->conditions[i / 2];
        unsigned half = i % 2;
        struct word word = {.offset = offsetof(struct seccomp_data, args) + 8 * condition->argument + 4 * half,
                            .mask = (uint32_t)(condition->mask >> 32 * half),
                            .value = (uint32_t)(condition->value >> 32 * half)};
        if (word.mask)
            words[count++] = word;
    }
    return count;
}

static void emit_rule(void *arg, const struct rule *rule) {
    struct filter *filter = arg;
    struct word words[2 * RULE_CONDITIONS];
    unsigned count = split_conditions(rule, words);
    int number = filter->architecture->number_of(rule->name);
    if (number < 0)
        return;
    skip(filter, BPF_JEQ, (uint32_t)number, 0, count * WORD_INSTRUCTIONS + 1);
    for (unsigned i = 0; i < count; i++) {
        load(filter, words[i].offset);
        emit(filter, (struct sock_filter)BPF_STMT(BPF_ALU | BPF_AND | BPF_K, words[i].mask));
        skip(filter, BPF_JEQ, words[i].value, 0, (count - 1 - i) * WORD_INSTRUCTIONS + 1);
    }
    answer(filter, rule->error ? SECCOMP_RET_ERRNO | rule->error : SECCOMP_RET_ALLOW);
    if (count > 0)
        load(filter, offsetof(struct seccomp_data, nr));
}

/* x32 has the id of x86-64. The number -1 is a call that a debugger has cancelled. */
static void refuse_x32(struct filter *filter) {
    skip(filter, BPF_JGE, X32_CALLS, 0, 2);
    skip(filter, BPF_JEQ, UINT32_MAX, 1, 0);
    answer(filter, SECCOMP_RET_KILL_PROCESS);
}

bool filter_build(struct filter *filter, const struct architecture *architecture, struct policy policy) {
    filter->architecture = architecture;
    filter->length = 0;
    load(filter, offsetof(struct seccomp_data, arch));
    skip(filter, BPF_JEQ, architecture->id, 1, 0);
    answer(filter, SECCOMP_RET_KILL_PROCESS);
    load(filter, offsetof(struct seccomp_data, nr));
    if (architecture->id == AUDIT_ARCH_X86_64)
        refuse_x32(filter);
    rules_each(policy, emit_rule, filter);
    skip(filter, BPF_JGE, LAST_KNOWN_CALL + 1, 0, 1);
    answer(filter, SECCOMP_RET_ERRNO | ENOSYS);
    emit_rule(filter, &(struct rule){.name = "ioctl", .conditions = {{1, 0xff00, TERMINAL_IOCTLS << 8}}, .error = ENOTTY});
    answer(filter, policy.has_supervisor ? SECCOMP_RET_USER_NOTIF : SECCOMP_RET_ERRNO | EPERM);
    return filter->length <= BPF_MAXINSNS;
}
