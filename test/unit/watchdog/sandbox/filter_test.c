/* libseccomp compiles the same rules with its own numbers. Both filters must decide every call alike. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <seccomp.h>
#include <stdio.h>
#include <string.h>

#include "watchdog/sandbox/filter.h"

#define CALL(name, x86_64, generic) {#name, x86_64, generic},
static const struct row {
    const char *name;
    int x86_64, generic;
} rows[] = {
#include "watchdog/sandbox/system_calls.inc"
};

static struct filter ours, oracle;

/* Also finds a misspelt name in a rule. */
static const struct row *row_of(const char *name) {
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (strcmp(rows[i].name, name) == 0)
            return &rows[i];
    fail_msg("the table lacks %s", name);
    return rows;
}

static int on_x86_64(const char *name) {
    return row_of(name)->x86_64;
}

static int on_arm(const char *name) {
    return row_of(name)->generic;
}

static uint32_t decide(const struct filter *filter, const struct seccomp_data *call) {
    uint32_t value = 0;
    for (unsigned at = 0; at < filter->length; at++) {
        struct sock_filter step = filter->code[at];
        switch (step.code) {
        case BPF_LD | BPF_ABS: memcpy(&value, (const char *)call + step.k, sizeof value); break;
        case BPF_ALU | BPF_AND: value &= step.k; break;
        case BPF_JMP | BPF_JA: at += step.k; break;
        case BPF_JMP | BPF_JEQ: at += value == step.k ? step.jt : step.jf; break;
        case BPF_JMP | BPF_JGE: at += value >= step.k ? step.jt : step.jf; break;
        case BPF_RET: return step.k;
        default: fail_msg("unknown instruction %#x", step.code);
        }
    }
    fail_msg("the filter runs past its end");
    return 0;
}

static void add_to_oracle(void *context, const struct rule *rule) {
    struct scmp_arg_cmp comparisons[RULE_CONDITIONS];
    unsigned count = 0;
    if (seccomp_syscall_resolve_name_arch(ours.architecture->id, rule->name) < 0)
        return;
    for (; count < RULE_CONDITIONS && rule->conditions[count].mask; count++) {
        struct condition wanted = rule->conditions[count];
        comparisons[count] = SCMP_CMP(wanted.argument, SCMP_CMP_MASKED_EQ, wanted.mask, wanted.value);
    }
    uint32_t action = rule->error ? SCMP_ACT_ERRNO(rule->error) : SCMP_ACT_ALLOW;
    int number = seccomp_syscall_resolve_name(rule->name);
    assert_int_equal(seccomp_rule_add_array(context, action, number, count, comparisons), 0);
}

static void build_oracle(struct policy policy) {
    assert_int_equal(seccomp_api_set(5), 0); /* it need not ask the kernel about listeners */
    scmp_filter_ctx context = seccomp_init(policy.has_supervisor ? SCMP_ACT_NOTIFY : SCMP_ACT_ERRNO(EPERM));
    FILE *file = tmpfile();
    assert_int_equal(seccomp_attr_set(context, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS), 0);
    assert_int_equal(seccomp_arch_remove(context, SCMP_ARCH_NATIVE), 0);
    assert_int_equal(seccomp_arch_add(context, ours.architecture->id), 0);
    rules_each(policy, add_to_oracle, context);
    assert_int_equal(seccomp_export_bpf(context, fileno(file)), 0);
    rewind(file);
    oracle.length = (unsigned)fread(oracle.code, sizeof *oracle.code, BPF_MAXINSNS, file);
    fclose(file);
    seccomp_release(context);
}

static void compare(struct seccomp_data call) {
    uint32_t got = decide(&ours, &call), wanted = decide(&oracle, &call);
    bool has_no_rule = wanted == SCMP_ACT_NOTIFY || wanted == SCMP_ACT_ERRNO(EPERM);
    if (has_no_rule && (unsigned)call.nr > LAST_KNOWN_CALL)
        wanted = SCMP_ACT_ERRNO(ENOSYS);
    else if (has_no_rule && call.nr == ours.architecture->number_of("ioctl") && (uint8_t)(call.args[1] >> 8) == 'T')
        wanted = SCMP_ACT_ERRNO(ENOTTY);
    if (got != wanted)
        fail_msg("call %d of %#x: %#x instead of %#x", call.nr, call.arch, got, wanted);
}

/* Tries arguments that match the rule, and all that differ from them in one bit. */
static void compare_around(void *other_bits, const struct rule *rule) {
    struct seccomp_data call = {.nr = ours.architecture->number_of(rule->name), .arch = ours.architecture->id};
    for (unsigned i = 0; i < RULE_CONDITIONS; i++) {
        struct condition wanted = rule->conditions[i];
        if (wanted.mask)
            call.args[wanted.argument] = wanted.value | (*(uint64_t *)other_bits & ~wanted.mask);
    }
    compare(call);
    for (unsigned bit = 0; rule->conditions[0].mask && bit < 8 * sizeof call.args; bit++) {
        struct seccomp_data changed = call;
        changed.args[bit / 64] ^= 1ULL << bit % 64;
        compare(changed);
    }
}

static void compare_filters(const struct architecture *architecture) {
    static const uint32_t ids[] = {SCMP_ARCH_X86_64, SCMP_ARCH_X86, SCMP_ARCH_AARCH64, SCMP_ARCH_ARM};
    static const struct policy policies[] = {
        {.worker = 4711, .has_supervisor = true},
        {.worker = 4711},
        {.worker = 4711, .may_exec = true, .may_share_memory = true, .landlock_covers_truncate = true,
         .landlock_covers_signals = true},
    };
    for (size_t kind = 0; kind < sizeof policies / sizeof *policies; kind++) {
        struct policy policy = policies[kind];
        assert_true(filter_build(&ours, architecture, policy));
        build_oracle(policy);
        rules_each(policy, compare_around, &(uint64_t){0});
        rules_each(policy, compare_around, &(uint64_t){UINT64_MAX});
        for (size_t i = 0; i < sizeof ids / sizeof *ids; i++)
            for (int number = -2; number < 1024; number++) {
                compare((struct seccomp_data){.nr = number, .arch = ids[i]});
                compare((struct seccomp_data){.nr = number + 0x40000000, .arch = ids[i]}); /* x32 */
            }
    }
}

static void compare_architecture(const struct architecture *architecture) {
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        int number = seccomp_syscall_resolve_name_arch(architecture->id, rows[i].name);
        assert_int_equal(architecture->number_of(rows[i].name), number < 0 ? -1 : number);
        assert_true(number <= LAST_KNOWN_CALL);
    }
    compare_filters(architecture);
}

static void x86_64_agrees_with_libseccomp(void **state) {
    compare_architecture(&(struct architecture){SCMP_ARCH_X86_64, on_x86_64});
}

static void arm_agrees_with_libseccomp(void **state) {
    compare_architecture(&(struct architecture){SCMP_ARCH_AARCH64, on_arm});
}

static void this_machine_agrees_with_libseccomp(void **state) {
    assert_int_equal(native_architecture.id, seccomp_arch_native());
    compare_architecture(&native_architecture);
    assert_string_equal(system_call_name(SCMP_SYS(ptrace)), "ptrace");
    assert_null(system_call_name(-1));
    assert_null(system_call_name(1000));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(x86_64_agrees_with_libseccomp),
        cmocka_unit_test(arm_agrees_with_libseccomp),
        cmocka_unit_test(this_machine_agrees_with_libseccomp),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
