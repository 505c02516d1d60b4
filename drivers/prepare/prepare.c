/* See prepare.h. */
#include "drivers/prepare/prepare.h"

#include <sys/resource.h>

#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/seccomp.h"
#include "lib/base/assert.h"

extern const char shim_elf_start[], shim_elf_end[];

int prepare_program(int *ret_fd, struct err *err)
{
    size_t size = (size_t)(shim_elf_end - shim_elf_start);
    if (process_sealed_memory("keelson-shim", shim_elf_start, size, true, ret_fd) < 0)
        return err_set_errno(err, "program of the shim");
    return 0;
}

unsigned prepare_sysctl(char *line)
{
    static const struct {
        const char *start;
        unsigned owner;
    } rows[] = {{"net.", PROCESS_NEW_NET},       {"kernel.shm", PROCESS_NEW_IPC},
                {"kernel.msg", PROCESS_NEW_IPC}, {"kernel.sem=", PROCESS_NEW_IPC},
                {"fs.mqueue.", PROCESS_NEW_IPC}, {"kernel.domainname=", PROCESS_NEW_UTS},
                {"user.", PROCESS_NEW_USER}};
    /* As in sysctl(8): when a slash comes first, the two signs change places. */
    bool slashes = line[strcspn(line, "./=")] == '/';
    for (char *p = line; slashes && *p && *p != '='; p++)
        *p = *p == '/' ? '.' : *p == '.' ? '/' : *p;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (str_starts(str_of(line), str_of(rows[i].start)))
            return rows[i].owner;
    return 0;
}

void prepare_numbers(struct buf *plan, uint8_t tag, const uint64_t *values, size_t count)
{
    unsigned char bytes[64];
    ASSERT(8 * count <= sizeof bytes);
    for (size_t i = 0; i < count; i++)
        put_le(bytes + 8 * i, values[i], 8);
    field_put(plan, tag, str_make(bytes, 8 * count));
}

static void put_texts(struct buf *plan, uint8_t tag, const char *const *texts)
{
    for (; *texts; texts++)
        field_put_cstr(plan, tag, *texts);
}

static void put_if_said(struct buf *plan, uint8_t tag, const char *text)
{
    if (text[0])
        field_put_cstr(plan, tag, text);
}

/* ---- process ---- */

int prepare_capabilities(const char *const *names, uint64_t *ret_mask, struct err *err)
{
    uint64_t mask = 0;
    for (; *names; names++) {
        int n = caps_number(str_of(*names));
        if (n < 0)
            return err_set(err, E_INVALID, "unknown capability %s", *names);
        mask |= CAPS_BIT(n);
    }
    *ret_mask = mask;
    return 0;
}

static int put_capabilities(struct buf *plan, const struct container_capabilities *c,
                            struct err *err)
{
    const struct {
        uint8_t tag;
        const char *const *names;
    } sets[] = {{PLAN_BOUNDING, c->bounding},
                {PLAN_EFFECTIVE, c->effective},
                {PLAN_PERMITTED, c->permitted},
                {PLAN_INHERITABLE, c->inheritable},
                {PLAN_AMBIENT, c->ambient}};
    for (size_t i = 0; i < sizeof sets / sizeof sets[0]; i++) {
        uint64_t mask = 0;
        int rc = prepare_capabilities(sets[i].names, &mask, err);
        if (rc < 0)
            return rc;
        field_put_u64(plan, sets[i].tag, mask);
    }
    return 0;
}

static int put_rlimits(struct buf *plan, const struct container_spec *s, struct err *err)
{
    static const struct {
        const char *name;
        int number;
    } table[] = {{"RLIMIT_CPU", RLIMIT_CPU},           {"RLIMIT_FSIZE", RLIMIT_FSIZE},
                 {"RLIMIT_DATA", RLIMIT_DATA},         {"RLIMIT_STACK", RLIMIT_STACK},
                 {"RLIMIT_CORE", RLIMIT_CORE},         {"RLIMIT_RSS", RLIMIT_RSS},
                 {"RLIMIT_NPROC", RLIMIT_NPROC},       {"RLIMIT_NOFILE", RLIMIT_NOFILE},
                 {"RLIMIT_MEMLOCK", RLIMIT_MEMLOCK},   {"RLIMIT_AS", RLIMIT_AS},
                 {"RLIMIT_LOCKS", RLIMIT_LOCKS},       {"RLIMIT_SIGPENDING", RLIMIT_SIGPENDING},
                 {"RLIMIT_MSGQUEUE", RLIMIT_MSGQUEUE}, {"RLIMIT_NICE", RLIMIT_NICE},
                 {"RLIMIT_RTPRIO", RLIMIT_RTPRIO},     {"RLIMIT_RTTIME", RLIMIT_RTTIME}};
    unsigned seen = 0;
    for (size_t i = 0; i < s->rlimit_count; i++) {
        uint64_t v[3] = {UINT64_MAX, s->rlimits[i].soft, s->rlimits[i].hard};
        for (size_t k = 0; k < sizeof table / sizeof table[0]; k++)
            if (cstr_eq(table[k].name, s->rlimits[i].type))
                v[0] = (uint64_t)table[k].number;
        if (v[0] == UINT64_MAX)
            return err_set(err, E_INVALID, "unknown resource limit %s", s->rlimits[i].type);
        if (seen >> v[0] & 1)
            return err_set(err, E_INVALID, "resource limit %s is given twice", s->rlimits[i].type);
        seen |= 1u << v[0];
        prepare_numbers(plan, PLAN_RLIMIT, v, 3);
    }
    return 0;
}

static void put_user(struct buf *plan, const struct container_user *u)
{
    field_put_cstr(plan, PLAN_USER, u->name);
    if (u->uid >= 0)
        field_put_u64(plan, PLAN_UID, (uint64_t)u->uid);
    if (u->gid >= 0)
        field_put_u64(plan, PLAN_GID, (uint64_t)u->gid);
    for (size_t i = 0; i < u->group_count; i++)
        field_put_u64(plan, PLAN_GROUP, u->groups[i]);
    if (u->umask >= 0)
        field_put_u64(plan, PLAN_UMASK, (uint64_t)u->umask);
}

static int put_seccomp(struct buf *plan, const struct seccomp_profile *profile, struct err *err)
{
    struct buf program CLEANUP_BUF;
    buf_init(&program, PREPARE_PLAN_BYTES);
    int rc = seccomp_profile_filter(profile, &program, err);
    field_put(plan, PLAN_SECCOMP, buf_str(&program));
    field_put_u64(plan, PLAN_SECCOMP_FLAGS, seccomp_profile_flags(profile));
    return rc;
}

static void put_priorities(struct preparation *p, const struct container_spec *s)
{
    const struct container_scheduler *c = s->scheduler;
    if (c) {
        int64_t v[] = {c->policy,     c->flags,       c->nice,     c->priority,
                       c->runtime_ns, c->deadline_ns, c->period_ns};
        prepare_numbers(&p->plan, PLAN_SCHEDULER, (const uint64_t *)v, sizeof v / sizeof v[0]);
    }
    if (s->io_priority)
        field_put_u64(&p->plan, PLAN_IO_PRIORITY, s->io_priority);
    if (s->oom_score_adj >= -1000)
        field_put_u64(&p->plan, PLAN_OOM_ADJUST, (uint64_t)(s->oom_score_adj + 1000));
    if (p->flags & PLAN_EXEC) {
        put_if_said(&p->plan, PLAN_INITIAL_CPUS, s->initial_cpus);
        put_if_said(&p->plan, PLAN_FINAL_CPUS, s->final_cpus);
    }
}

int prepare_process(struct preparation *p, const struct container_spec *s, struct err *err)
{
    struct buf *plan = &p->plan;
    p->flags |= (s->no_new_privs ? PLAN_NO_NEW_PRIVS : 0) | (s->terminal ? PLAN_TERMINAL : 0) |
                (s->linux32 ? PLAN_LINUX32 : 0);
    put_texts(plan, PLAN_ARG, s->args);
    put_texts(plan, PLAN_ENV, s->env);
    put_if_said(plan, PLAN_CWD, s->cwd);
    put_if_said(plan, PLAN_APPARMOR, s->apparmor_profile);
    field_put_u64(plan, PLAN_COLUMNS, s->columns);
    field_put_u64(plan, PLAN_ROWS, s->rows);
    put_user(plan, &s->user);
    put_priorities(p, s);
    int rc = put_capabilities(plan, &s->capabilities, err);
    if (rc == 0)
        rc = put_rlimits(plan, s, err);
    return rc == 0 && s->seccomp ? put_seccomp(plan, s->seccomp, err) : rc;
}

/* ---- container ---- */

static void put_hook(struct buf *plan, const struct container_hook *h)
{
    if (h->stage != CONTAINER_CREATE_CONTAINER && h->stage != CONTAINER_START_CONTAINER)
        return;
    field_put_cstr(plan, PLAN_HOOK, h->name);
    field_put_u64(plan, PLAN_HOOK_STAGE, h->stage);
    field_put_cstr(plan, PLAN_HOOK_PATH, h->path);
    put_texts(plan, PLAN_HOOK_ARG, h->args);
    put_texts(plan, PLAN_HOOK_ENV, h->env);
    field_put_u64(plan, PLAN_HOOK_TIMEOUT, (uint64_t)h->timeout_s);
}

/* The root is never a peer of the machine's mounts: what is mounted in it would show there. */
static int put_propagation(struct preparation *p, const char *word, struct err *err)
{
    enum mount_propagation kind = prepare_propagation(word);
    if (word[0] && !kind)
        return err_set(
            err, E_INVALID,
            "linux.rootfsPropagation: \"%s\" is none of shared, slave, private, unbindable", word);
    if (kind == MOUNT_SHARED) {
        p->flags |= PLAN_SHARED_ROOT;
        p->propagation = MOUNT_KEEP;
    } else if (kind == MOUNT_PRIVATE)
        p->propagation = MOUNT_PRIVATE;
    if (kind >= MOUNT_SHARED)
        field_put_u64(&p->plan, PLAN_ROOT_PROPAGATION, kind);
    if (mount_set(p->root_fd, 0, 0, kind == MOUNT_PRIVATE ? MOUNT_PRIVATE : MOUNT_SLAVE, true) < 0)
        return err_set_errno(err, "propagation of the root");
    return 0;
}

int prepare_container(struct preparation *p, const struct container_spec *s, struct err *err)
{
    const char *cgroups = container_namespace(s, "cgroup");
    p->flags |= PLAN_MAKE_CWD | PLAN_DEVICES | (s->root_read_only ? PLAN_ROOT_READ_ONLY : 0) |
                (cgroups && !cgroups[0] ? PLAN_NEW_CGROUP : 0) |
                (p->users_fd >= 0 ? PLAN_USERS : 0);
    put_texts(&p->plan, PLAN_MASK, s->masked_paths);
    put_texts(&p->plan, PLAN_READ_ONLY, s->read_only_paths);
    for (size_t i = 0; i < s->hook_count; i++)
        put_hook(&p->plan, &s->hooks[i]);
    int rc = put_propagation(p, s->root_propagation, err);
    for (size_t i = 0; rc == 0 && i < s->mount_count; i++)
        rc = prepare_mount(p, &s->mounts[i], err);
    return rc == 0 ? prepare_devices(p, s, err) : rc;
}
