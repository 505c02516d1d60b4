/*
 * Compiles a seccomp profile to classic BPF. For each architecture, system call numbers are split
 * into runs with the same action, and a binary search finds the run; a call with argument
 * conditions is a run of its own.
 *
 * Where rules overlap, the outcome is libseccomp's: a rule that says what the default says is
 * dropped, one without conditions wins over those with, and otherwise the first wins.
 */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>

#include "kernel-glue/abi/seccomp.h"
#include "kernel-glue/abi/syscall_table.h"
#include "lib/base/arena.h"

enum { CALLS = SYSCALL_INDEXES, SOCKETCALL = 102, IPC = 117 };
enum { ARENA_BYTES = 4 * 1024 * 1024 };
/* Targets of jumps that are filled in when their place is known. */
enum { HOLDS = 254, FAILS = 255 };

/* What i386 programs also reach through socketcall(2) and ipc(2), by their first argument. */
static const char socket_calls[][12] = {"",           "socket",   "bind",        "connect",
                                        "listen",     "accept",   "getsockname", "getpeername",
                                        "socketpair", "send",     "recv",        "sendto",
                                        "recvfrom",   "shutdown", "setsockopt",  "getsockopt",
                                        "sendmsg",    "recvmsg",  "accept4",     "recvmmsg",
                                        "sendmmsg"};
static const char ipc_calls[][12] = {
    [1] = "semop", "semget", "semctl",       "semtimedop", [11] = "msgsnd", "msgrcv",
    "msgget",      "msgctl", [21] = "shmat", "shmdt",      "shmget",        "shmctl"};

struct branch {
    struct branch *next;
    const struct seccomp_condition *conditions;
    size_t count;
    uint32_t result;
};

struct call {
    struct branch *first, *last;
    uint32_t result; /* when no branch is taken */
    bool settled;    /* by a rule without conditions */
};

struct compiler {
    struct arena *a;
    struct call calls[CALLS];
    unsigned runs[CALLS];                      /* the first number of each */
    bool wide;                                 /* arguments have 64 bits */
    struct sock_filter code[BPF_MAXINSNS + 1]; /* the last takes what does not fit */
    size_t n;
};

static uint32_t result_of(struct seccomp_verdict v)
{
    static const uint32_t results[] = {
        [SECCOMP_ALLOW] = SECCOMP_RET_ALLOW,
        [SECCOMP_ERRNO] = SECCOMP_RET_ERRNO,
        [SECCOMP_KILL] = SECCOMP_RET_KILL_THREAD,
        [SECCOMP_KILL_THREAD] = SECCOMP_RET_KILL_THREAD,
        [SECCOMP_KILL_PROCESS] = SECCOMP_RET_KILL_PROCESS,
        [SECCOMP_LOG] = SECCOMP_RET_LOG,
        [SECCOMP_NOTIFY] = SECCOMP_RET_USER_NOTIF,
        [SECCOMP_TRACE] = SECCOMP_RET_TRACE,
        [SECCOMP_TRAP] = SECCOMP_RET_TRAP,
    };
    return results[v.action] | v.data;
}

static bool permits(struct seccomp_verdict v)
{
    return v.action == SECCOMP_ALLOW || v.action == SECCOMP_LOG || v.action == SECCOMP_TRACE;
}

/* ---- from rules to calls ---- */

static void add_branch(struct compiler *c, int number, const struct seccomp_condition *conditions,
                       size_t count, uint32_t result)
{
    struct call *call = &c->calls[number];
    if (call->settled)
        return;
    if (!count) {
        *call = (struct call){.result = result, .settled = true};
        return;
    }
    struct branch *b = arena_alloc(c->a, sizeof *b);
    if (!b)
        return;
    *b = (struct branch){NULL, conditions, count, result};
    *(call->last ? &call->last->next : &call->first) = b;
    call->last = b;
}

static void add_rule(struct compiler *c, int number, const struct seccomp_rule *rule)
{
    unsigned seen = 0;
    bool any = false;
    for (size_t i = 0; i < rule->condition_count && !any; i++) {
        any = seen >> rule->conditions[i].argument & 1;
        seen |= 1u << rule->conditions[i].argument;
    }
    if (!any)
        add_branch(c, number, rule->conditions, rule->condition_count, result_of(rule->verdict));
    for (size_t i = 0; any && i < rule->condition_count && !c->a->failed; i++)
        add_branch(c, number, &rule->conditions[i], 1, result_of(rule->verdict));
}

/* There the arguments lie in memory, where no filter sees them: a condition counts against the
 * call. */
static void add_multiplexed(struct compiler *c, int number, const char (*names)[12], size_t count,
                            const char *name, const struct seccomp_rule *rule)
{
    if (!name[0] || (rule->condition_count && permits(rule->verdict)))
        return;
    for (size_t i = 0; i < count; i++) {
        struct seccomp_condition *is;
        if (names[i][0] != name[0] || strcmp(names[i], name) != 0 ||
            !(is = arena_alloc(c->a, sizeof *is)))
            continue;
        *is =
            (struct seccomp_condition){0, SECCOMP_MASKED_EQ, 0xffff, i}; /* above: ipc's version */
        add_branch(c, number, is, 1, result_of(rule->verdict));
    }
}

static void fill_calls(struct compiler *c, const struct seccomp_profile *p,
                       enum seccomp_architecture architecture)
{
    int newest = -1;
    for (int i = 0; i < CALLS; i++)
        c->calls[i] = (struct call){.result = result_of(p->otherwise)};
    for (const struct seccomp_rule *rule = p->rules; rule < p->rules + p->rule_count; rule++)
        for (const char *const *name = rule->names; *name; name++) {
            int number = syscall_index(str_of(*name), architecture);
            if (number > newest && number < SYSCALL_OWN_FIRST)
                newest = number;
            if (result_of(rule->verdict) == result_of(p->otherwise))
                continue;
            if (number >= 0)
                add_rule(c, number, rule);
            if (architecture != SECCOMP_X86)
                continue;
            add_multiplexed(c, SOCKETCALL, socket_calls,
                            sizeof socket_calls / sizeof socket_calls[0], *name, rule);
            add_multiplexed(c, IPC, ipc_calls, sizeof ipc_calls / sizeof ipc_calls[0], *name, rule);
        }
    if (permits(p->otherwise) || newest < 0 || p->no_enosys)
        return;
    /* Newer than the profile: programs fall back when told that the kernel lacks it. */
    const bool has_own = architecture == SECCOMP_X32 || architecture == SECCOMP_ARM;
    for (int i = newest + 1; i < (has_own ? SYSCALL_OWN_FIRST : CALLS); i++)
        if (!c->calls[i].first)
            c->calls[i].result = SECCOMP_RET_ERRNO | ENOSYS;
}

/* ---- from calls to code ---- */

static size_t put(struct compiler *c, uint16_t code, uint32_t k, uint8_t jt, uint8_t jf)
{
    size_t at = c->n;
    c->code[at] = (struct sock_filter){code, jt, jf, k};
    c->n += at < BPF_MAXINSNS;
    return at;
}

static void load(struct compiler *c, size_t offset)
{
    put(c, BPF_LD | BPF_W | BPF_ABS, (uint32_t)offset, 0, 0);
}

/* Jumps to `target` among the code since `from` now lead to the next instruction. */
static void resolve(struct compiler *c, size_t from, uint8_t target)
{
    for (size_t at = from; at < c->n; at++) {
        if (c->code[at].jt == target)
            c->code[at].jt = (uint8_t)(c->n - at - 1);
        if (c->code[at].jf == target)
            c->code[at].jf = (uint8_t)(c->n - at - 1);
    }
}

static void put_condition(struct compiler *c, const struct seccomp_condition *is)
{
    static const struct {
        uint16_t jump;
        bool negated;
    } tests[] = {[SECCOMP_EQ] = {BPF_JEQ, false},       [SECCOMP_NE] = {BPF_JEQ, true},
                 [SECCOMP_GE] = {BPF_JGE, false},       [SECCOMP_LT] = {BPF_JGE, true},
                 [SECCOMP_GT] = {BPF_JGT, false},       [SECCOMP_LE] = {BPF_JGT, true},
                 [SECCOMP_MASKED_EQ] = {BPF_JEQ, false}};
    size_t from = c->n, low = offsetof(struct seccomp_data, args) + 8 * is->argument;
    bool masked = is->op == SECCOMP_MASKED_EQ;
    uint64_t value = masked ? is->masked & is->value : is->value;
    uint8_t yes = tests[is->op].negated ? FAILS : HOLDS, no = tests[is->op].negated ? HOLDS : FAILS;
    if (c->wide) {
        load(c, low + 4);
        if (masked)
            put(c, BPF_ALU | BPF_AND, (uint32_t)(is->value >> 32), 0, 0);
        if (tests[is->op].jump != BPF_JEQ)
            put(c, BPF_JMP | BPF_JGT, (uint32_t)(value >> 32), yes, 0);
        put(c, BPF_JMP | BPF_JEQ, (uint32_t)(value >> 32), 0, no);
    }
    load(c, low);
    if (masked)
        put(c, BPF_ALU | BPF_AND, (uint32_t)is->value, 0, 0);
    put(c, BPF_JMP | tests[is->op].jump, (uint32_t)value, yes, no);
    resolve(c, from, HOLDS);
}

static void put_call(struct compiler *c, const struct call *call)
{
    for (const struct branch *b = call->first; b; b = b->next) {
        size_t from = c->n;
        for (size_t i = 0; i < b->count; i++)
            put_condition(c, &b->conditions[i]);
        put(c, BPF_RET, b->result, 0, 0);
        resolve(c, from, FAILS);
    }
    put(c, BPF_RET, call->result, 0, 0);
}

/* A jump over what follows, when the test holds; `land` says how far. */
static size_t leap(struct compiler *c, uint16_t test, uint32_t k)
{
    return put(c, BPF_JMP | test, k, 0, 0);
}

static void land(struct compiler *c, size_t from)
{
    if (c->n == BPF_MAXINSNS)
        return;
    size_t over = c->n - from - 1;
    if (over <= UINT8_MAX) {
        c->code[from].jt = (uint8_t)over;
        return;
    }
    /* Too far for a conditional jump. What lies between jumps only within itself, and may move. */
    memmove(&c->code[from + 2], &c->code[from + 1], over * sizeof c->code[0]);
    c->code[from].jf = 1;
    c->code[from + 1] = (struct sock_filter){BPF_JMP | BPF_JA, 0, 0, (uint32_t)over};
    c->n++;
}

static void put_search(struct compiler *c, const unsigned *runs, size_t count,
                       enum seccomp_architecture architecture)
{
    size_t half = count / 2;
    if (count == 1) {
        put_call(c, &c->calls[runs[0]]);
        return;
    }
    size_t upper = leap(c, BPF_JGE, syscall_number(runs[half], architecture));
    put_search(c, runs, half, architecture);
    land(c, upper);
    put_search(c, runs + half, count - half, architecture);
}

/* With the call's number loaded. */
static void put_architecture(struct compiler *c, const struct seccomp_profile *p,
                             enum seccomp_architecture architecture)
{
    size_t count = 0;
    if (!(p->architectures >> architecture & 1)) {
        put(c, BPF_RET, SECCOMP_RET_KILL_THREAD, 0, 0);
        return;
    }
    fill_calls(c, p, architecture);
    c->wide = architecture == SECCOMP_NATIVE;
    for (const struct call *call = c->calls; call < c->calls + CALLS; call++)
        if (call == c->calls || call->first || call[-1].first || call->result != call[-1].result)
            c->runs[count++] = (unsigned)(call - c->calls);
    put_search(c, c->runs, count, architecture);
}

int seccomp_profile_filter(const struct seccomp_profile *p, struct buf *out, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ARENA_BYTES);
    struct compiler *c = arena_alloc(&a, sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    c->a = &a;
    c->n = 0;
    load(c, offsetof(struct seccomp_data, arch));
    size_t compat = leap(c, BPF_JEQ, syscall_audit_architecture(SECCOMP_COMPAT));
    load(c, offsetof(struct seccomp_data, nr));
    size_t x32 = leap(c, BPF_JGE, SYSCALL_X32_BIT);
    put_architecture(c, p, SECCOMP_NATIVE);
    land(c, x32);
    if (ARCH_IS_ARM64) {
        put(c, BPF_RET, result_of(p->otherwise), 0, 0);
    } else {
        put(c, BPF_JMP | BPF_JEQ, UINT32_MAX, 0, 1); /* a tracer skips the call */
        put(c, BPF_RET, result_of(p->otherwise), 0, 0);
        put_architecture(c, p, SECCOMP_X32);
    }
    land(c, compat);
    load(c, offsetof(struct seccomp_data, nr));
    put_architecture(c, p, SECCOMP_COMPAT);
    if (c->n == BPF_MAXINSNS || a.failed)
        return err_set(err, E_LIMIT,
                       "the seccomp profile exceeds the kernel's limit of %d instructions",
                       BPF_MAXINSNS);
    buf_append(out, c->code, c->n * sizeof c->code[0]);
    return out->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

unsigned seccomp_profile_flags(const struct seccomp_profile *p)
{
    unsigned flags = 0; /* TSYNC holds by itself: there is one thread */
    if (p->flags >> SECCOMP_LOG_ALL & 1)
        flags |= SECCOMP_FILTER_FLAG_LOG;
    if (p->flags >> SECCOMP_SPEC_ALLOW & 1)
        flags |= SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    if (p->notifies)
        flags |= SECCOMP_FILTER_FLAG_NEW_LISTENER;
    if (p->notifies && p->flags >> SECCOMP_WAIT_KILLABLE & 1)
        flags |= SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
    return flags;
}
