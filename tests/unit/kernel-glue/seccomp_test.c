/* What the default filter answers, by running its program as the kernel would: also for programs of 32
 * bits, whose system calls have other numbers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <errno.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>

#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/seccomp.h"
#include "kernel-glue/abi/seccomp_calls.h"
#include "kernel-glue/abi/syscall_table.h"

enum { MOST_STEPS = 4096 };

static uint32_t run(const struct buf *program, uint32_t architecture, int number, uint64_t first)
{
    const struct seccomp_data data = {.nr = number, .arch = architecture, .args = {first}};
    const struct sock_filter *f = (const void *)program->data;
    size_t count = buf_len(program) / sizeof *f, at = 0;
    uint32_t a = 0;
    for (int steps = 0; steps < MOST_STEPS && at < count; steps++) {
        const struct sock_filter *i = &f[at++];
        bool yes = false;
        switch (i->code) {
        case BPF_LD | BPF_W | BPF_ABS: memcpy(&a, (const char *)&data + i->k, 4); continue;
        case BPF_RET | BPF_K: return i->k;
        case BPF_JMP | BPF_JA: at += i->k; continue;
        case BPF_JMP | BPF_JEQ | BPF_K: yes = a == i->k; break;
        case BPF_JMP | BPF_JGT | BPF_K: yes = a > i->k; break;
        case BPF_JMP | BPF_JGE | BPF_K: yes = a >= i->k; break;
        case BPF_JMP | BPF_JSET | BPF_K: yes = a & i->k; break;
        default: fail_msg("instruction %x", i->code);
        }
        at += yes ? i->jt : i->jf;
    }
    fail_msg("the program does not end");
    return 0;
}

static void each_architecture_has_its_own_numbers(void **state)
{
    enum { ALLOW = SECCOMP_RET_ALLOW, DENY = SECCOMP_RET_ERRNO | EPERM, MISSING = SECCOMP_RET_ERRNO | ENOSYS };
    static const struct {
        const char *what;
        uint32_t architecture, plain, admin; /* answers without and with CAP_SYS_ADMIN */
        int number;
        uint64_t first;
    } cases[] = {
        {"write", AUDIT_ARCH_X86_64, ALLOW, ALLOW, 1, 0},
        {"mount", AUDIT_ARCH_X86_64, DENY, ALLOW, 165, 0},
        {"clone of a thread", AUDIT_ARCH_X86_64, ALLOW, ALLOW, 56, 0x3d0f00},
        {"clone into a user namespace", AUDIT_ARCH_X86_64, DENY, ALLOW, 56, 0x10000000},
        {"clone3", AUDIT_ARCH_X86_64, MISSING, ALLOW, 435, 0},
        {"a call from tomorrow", AUDIT_ARCH_X86_64, MISSING, MISSING, 600, 0},
        {"write", AUDIT_ARCH_I386, ALLOW, ALLOW, 4, 0},
        {"exit", AUDIT_ARCH_I386, ALLOW, ALLOW, 1, 0},
        {"mmap2", AUDIT_ARCH_I386, ALLOW, ALLOW, 192, 0},
        {"socketcall", AUDIT_ARCH_I386, ALLOW, ALLOW, 102, 0},
        {"clock_gettime64", AUDIT_ARCH_I386, ALLOW, ALLOW, 403, 0},
        {"mount", AUDIT_ARCH_I386, DENY, ALLOW, 21, 0},
        {"unshare", AUDIT_ARCH_I386, DENY, ALLOW, 310, 0},
        {"clone of a thread", AUDIT_ARCH_I386, ALLOW, ALLOW, 120, 0x3d0f00},
        {"clone into a user namespace", AUDIT_ARCH_I386, DENY, ALLOW, 120, 0x10000000},
        {"clone3", AUDIT_ARCH_I386, MISSING, ALLOW, 435, 0},
        {"socket of a virtual machine", AUDIT_ARCH_I386, DENY, DENY, 359, 40},
        {"personality of 32 bits", AUDIT_ARCH_I386, ALLOW, ALLOW, 136, 8},
        {"write", AUDIT_ARCH_AARCH64, ALLOW, ALLOW, 64, 0},
        {"newfstatat", AUDIT_ARCH_AARCH64, ALLOW, ALLOW, 79, 0},
        {"mount", AUDIT_ARCH_AARCH64, DENY, ALLOW, 40, 0},
        {"keyctl", AUDIT_ARCH_AARCH64, DENY, DENY, 219, 0},
        {"clone of a thread", AUDIT_ARCH_AARCH64, ALLOW, ALLOW, 220, 0x3d0f00},
        {"clone into a user namespace", AUDIT_ARCH_AARCH64, DENY, ALLOW, 220, 0x10000000},
        {"clone3", AUDIT_ARCH_AARCH64, MISSING, ALLOW, 435, 0},
        {"socket of a virtual machine", AUDIT_ARCH_AARCH64, DENY, DENY, 198, 40},
        {"a call from tomorrow", AUDIT_ARCH_AARCH64, MISSING, MISSING, 600, 0},
        {"write", AUDIT_ARCH_ARM, ALLOW, ALLOW, 4, 0},
        {"send", AUDIT_ARCH_ARM, ALLOW, ALLOW, 289, 0},
        {"arm_sync_file_range", AUDIT_ARCH_ARM, ALLOW, ALLOW, 341, 0},
        {"unshare", AUDIT_ARCH_ARM, DENY, ALLOW, 337, 0},
        {"clone into a user namespace", AUDIT_ARCH_ARM, DENY, ALLOW, 120, 0x10000000},
        {"cacheflush", AUDIT_ARCH_ARM, ALLOW, ALLOW, 0xf0002, 0},
        {"usr26", AUDIT_ARCH_ARM, MISSING, MISSING, 0xf0003, 0},
        {"set_tls", AUDIT_ARCH_ARM, ALLOW, ALLOW, 0xf0005, 0},
        {"a call from tomorrow", AUDIT_ARCH_ARM, MISSING, MISSING, 517, 0},
    };
    struct buf plain CLEANUP_BUF, admin CLEANUP_BUF;
    (void)state;
    buf_init(&plain, 1 << 16);
    buf_init(&admin, 1 << 16);
    assert_int_equal(seccomp_default_filter(0, &plain), 0);
    assert_int_equal(seccomp_default_filter(CAPS_BIT(caps_number(STR("SYS_ADMIN"))), &admin), 0);
    assert_true(buf_len(&plain) / sizeof(struct sock_filter) <= BPF_MAXINSNS);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint32_t a = run(&plain, cases[i].architecture, cases[i].number, cases[i].first);
        uint32_t b = run(&admin, cases[i].architecture, cases[i].number, cases[i].first);
        bool arm = cases[i].architecture == AUDIT_ARCH_AARCH64 || cases[i].architecture == AUDIT_ARCH_ARM;
        if (arm == ARCH_IS_ARM64 ? a != cases[i].plain || b != cases[i].admin : a != MISSING || b != MISSING)
            fail_msg("%s on %x: %x and %x", cases[i].what, cases[i].architecture, a, b);
    }
}

static void a_profile_names_the_calls_of_both_word_sizes(void **state)
{
    static const char *const names[] = {"write", "set_tls", "set_thread_area", "openat2", NULL};
    const struct seccomp_rule rule = {.names = names};
    struct seccomp_profile p = {.otherwise = {SECCOMP_ERRNO, EPERM}, .architectures = ~0u, .rules = &rule, .rule_count = 1};
    const uint32_t native = ARCH_IS_ARM64 ? AUDIT_ARCH_AARCH64 : AUDIT_ARCH_X86_64;
    const uint32_t compat = ARCH_IS_ARM64 ? AUDIT_ARCH_ARM : AUDIT_ARCH_I386;
    const int write_call = ARCH_IS_ARM64 ? 64 : 1, tls_call = ARCH_IS_ARM64 ? 0xf0005 : 243;
    struct buf program CLEANUP_BUF;
    (void)state;
    buf_init(&program, 1 << 16);
    assert_int_equal(seccomp_profile_filter(&p, &program, NULL), 0);
    assert_int_equal(run(&program, native, write_call, 0), SECCOMP_RET_ALLOW);
    assert_int_equal(run(&program, native, 4, 0), SECCOMP_RET_ERRNO | EPERM);
    assert_int_equal(run(&program, compat, 4, 0), SECCOMP_RET_ALLOW);
    assert_int_equal(run(&program, compat, tls_call, 0), SECCOMP_RET_ALLOW);
    assert_int_equal(run(&program, compat, tls_call - 1, 0), SECCOMP_RET_ERRNO | EPERM);
    assert_int_equal(run(&program, compat, 517, 0), SECCOMP_RET_ERRNO | ENOSYS);
    p.architectures = 1u << SECCOMP_NATIVE;
    buf_clear(&program);
    assert_int_equal(seccomp_profile_filter(&p, &program, NULL), 0);
    assert_int_equal(run(&program, compat, 4, 0), SECCOMP_RET_KILL_THREAD);
}

static void assert_known(const char *names)
{
    for (struct str rest = str_of(names), name; str_split(&rest, ' ', &name);) {
        bool known = !name.n;
        for (enum seccomp_architecture a = 0; a < SECCOMP_ARCHITECTURES; a++)
            known |= syscall_index(name, a) >= 0;
        if (!known)
            fail_msg("no architecture has " STR_FMT, STR_ARG(name));
    }
}

static void the_default_filter_names_only_real_calls(void **state)
{
    (void)state;
    assert_known(seccomp_always);
    for (size_t i = 0; i < sizeof seccomp_with_capability / sizeof seccomp_with_capability[0]; i++)
        assert_known(seccomp_with_capability[i].names);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_architecture_has_its_own_numbers),
                                       cmocka_unit_test(a_profile_names_the_calls_of_both_word_sizes),
                                       cmocka_unit_test(the_default_filter_names_only_real_calls)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
