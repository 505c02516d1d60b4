/* See plan.h. */
#include "drivers/launch/plan.h"

/* Counts first, so that every list is allocated once. */
struct counts {
    size_t of[256];
};

static int count(struct str fields, struct counts *c)
{
    size_t at = 0;
    uint8_t tag;
    struct str bytes;
    int rc;
    while ((rc = field_next(fields, &at, &tag, &bytes)) > 0)
        c->of[tag]++;
    return rc;
}

static void *list_of(struct arena *a, size_t count, size_t size)
{
    return arena_zalloc(a, (count + 1) * size);
}

static char *text(struct arena *a, struct str s)
{
    return arena_strndup(a, s.p, s.n);
}

static int read_mount(struct arena *a, struct plan *p, uint8_t tag, struct str bytes)
{
    if (tag == PLAN_MOUNT) {
        struct plan_mount *m = &p->mounts[p->mount_count++];
        *m = (struct plan_mount){.fd = -1, .made = -1, .type = "", .source = ""};
        m->destination = text(a, bytes);
        m->options = ++p->next_option; /* behind the NULL that ends the list before */
        return 0;
    }
    if (!p->mount_count)
        return -E_SYNTAX;
    struct plan_mount *m = &p->mounts[p->mount_count - 1];
    switch (tag) {
    case PLAN_MOUNT_FD: m->fd = (int)field_u64(bytes); return 0;
    case PLAN_MOUNT_IS_DIR:
        m->is_dir = field_u64(bytes) != 0;
        m->of_image = field_u64(bytes) == 2;
        return 0;
    case PLAN_MOUNT_TYPE: m->type = text(a, bytes); return 0;
    case PLAN_MOUNT_SOURCE: m->source = text(a, bytes); return 0;
    case PLAN_MOUNT_OPTION:
        *p->next_option++ = text(a, bytes);
        m->option_count++;
        return 0;
    case PLAN_MOUNT_PROPAGATION: m->propagation = (unsigned)field_u64(bytes); return 0;
    case PLAN_MOUNT_COPY_UP: m->copy_up = true; return 0;
    case PLAN_MOUNT_AGAIN:
        m->again = true;
        m->cleared = (unsigned)field_u64(bytes);
        return 0;
    case PLAN_MOUNT_ATTRIBUTES: m->attributes = (unsigned)field_u64(bytes); return 0;
    default: return -E_SYNTAX;
    }
}

static int read_rlimit(struct plan *p, struct str b)
{
    if (b.n != 24)
        return -E_SYNTAX;
    p->rlimits[p->rlimit_count++] =
        (struct plan_rlimit){get_le(b.p, 8), get_le(b.p + 8, 8), get_le(b.p + 16, 8)};
    return 0;
}

static int read_device(struct plan *p, struct str b)
{
    if (b.n != 48 || !p->device_count)
        return -E_SYNTAX;
    struct plan_device *d = &p->devices[p->device_count - 1];
    d->type = get_le(b.p, 8);
    d->major = get_le(b.p + 8, 8);
    d->minor = get_le(b.p + 16, 8);
    d->mode = get_le(b.p + 24, 8);
    d->uid = get_le(b.p + 32, 8);
    d->gid = get_le(b.p + 40, 8);
    return 0;
}

static int read_hook(struct arena *a, struct plan *p, uint8_t tag, struct str b)
{
    if (tag == PLAN_HOOK)
        p->hooks[p->hook_count++] = (struct container_hook){.name = text(a, b), .path = "", .args = ++p->next_hook_arg,
                                                            .env = ++p->next_hook_env};
    if (!p->hook_count)
        return -E_SYNTAX;
    struct container_hook *h = &p->hooks[p->hook_count - 1];
    switch (tag) {
    case PLAN_HOOK_STAGE: h->stage = (enum container_stage)field_u64(b); break;
    case PLAN_HOOK_PATH: h->path = text(a, b); break;
    case PLAN_HOOK_ARG: *p->next_hook_arg++ = text(a, b); break;
    case PLAN_HOOK_ENV: *p->next_hook_env++ = text(a, b); break;
    case PLAN_HOOK_TIMEOUT: h->timeout_s = (int)field_u64(b); break;
    }
    return 0;
}

static int read_scheduler(struct plan *p, struct str b)
{
    int64_t v[7];
    if (b.n != sizeof v)
        return -E_SYNTAX;
    for (int i = 0; i < 7; i++)
        v[i] = (int64_t)get_le(b.p + 8 * i, 8);
    p->scheduler = (struct container_scheduler){v[0], v[1], v[2], v[3], v[4], v[5], v[6]};
    p->has_scheduler = true;
    return 0;
}

static int read_field(struct arena *a, struct plan *p, uint8_t tag, struct str b)
{
    switch (tag) {
    case PLAN_FLAGS: p->flags = (unsigned)field_u64(b); return 0;
    case PLAN_ARG: p->args[p->arg_count++] = text(a, b); return 0;
    case PLAN_ENV: p->env[p->env_count++] = text(a, b); return 0;
    case PLAN_CWD: p->cwd = text(a, b); return 0;
    case PLAN_USER: p->user = text(a, b); return 0;
    case PLAN_UID: p->uid = (int64_t)field_u64(b); return 0;
    case PLAN_GID: p->gid = (int64_t)field_u64(b); return 0;
    case PLAN_GROUP: p->groups[p->group_count++] = (uint32_t)field_u64(b); return 0;
    case PLAN_UMASK: p->umask = (unsigned)field_u64(b); return 0;
    case PLAN_BOUNDING: p->bounding = field_u64(b); return 0;
    case PLAN_EFFECTIVE: p->effective = field_u64(b); return 0;
    case PLAN_PERMITTED: p->permitted = field_u64(b); return 0;
    case PLAN_INHERITABLE: p->inheritable = field_u64(b); return 0;
    case PLAN_AMBIENT: p->ambient = field_u64(b); return 0;
    case PLAN_RLIMIT: return read_rlimit(p, b);
    case PLAN_OOM_ADJUST: p->oom_adjust = (int)(field_u64(b) - 1000); return 0;
    case PLAN_MASK: p->masks[p->mask_count++] = text(a, b); return 0;
    case PLAN_READ_ONLY: p->read_only[p->read_only_count++] = text(a, b); return 0;
    case PLAN_SECCOMP: p->seccomp = arena_str(a, b); return 0;
    case PLAN_CONFIG: p->config = arena_str(a, b); return 0;
    case PLAN_COLUMNS: p->columns = (unsigned)field_u64(b); return 0;
    case PLAN_ROWS: p->rows = (unsigned)field_u64(b); return 0;
    case PLAN_DEVICE: p->devices[p->device_count++].path = text(a, b); return 0;
    case PLAN_DEVICE_NUMBERS: return read_device(p, b);
    case PLAN_SECCOMP_FLAGS: p->seccomp_flags = (unsigned)field_u64(b); return 0;
    case PLAN_IO_PRIORITY: p->io_priority = (unsigned)field_u64(b); return 0;
    case PLAN_ROOT_PROPAGATION: p->root_propagation = (unsigned)field_u64(b); return 0;
    case PLAN_JOIN: p->join = (unsigned)field_u64(b); return 0;
    case PLAN_KEPT_FDS: p->kept_fds = (unsigned)field_u64(b); return 0;
    case PLAN_APPARMOR: p->apparmor = text(a, b); return 0;
    case PLAN_INITIAL_CPUS: p->initial_cpus = text(a, b); return 0;
    case PLAN_FINAL_CPUS: p->final_cpus = text(a, b); return 0;
    case PLAN_HOSTNAME: p->hostname = text(a, b); return 0;
    case PLAN_DOMAINNAME: p->domainname = text(a, b); return 0;
    case PLAN_ROOT_PATH: p->root_path = text(a, b); return 0;
    case PLAN_STATE: p->state = text(a, b); return 0;
    case PLAN_SYSCTL: p->sysctls[p->sysctl_count++] = text(a, b); return 0;
    case PLAN_SCHEDULER: return read_scheduler(p, b);
    case PLAN_HOOK ... PLAN_HOOK_TIMEOUT: return read_hook(a, p, tag, b);
    default: return read_mount(a, p, tag, b);
    }
}

int plan_read(struct arena *a, struct str fields, struct plan *ret_plan)
{
    struct counts c = {0};
    struct plan p = {.uid = -1, .gid = -1, .umask = 022, .oom_adjust = -1001, .cwd = "/", .user = "",
                     .apparmor = "", .initial_cpus = "", .final_cpus = "", .hostname = "", .domainname = "",
                     .state = "{}"};
    size_t at = 0;
    uint8_t tag;
    struct str bytes;
    int rc = count(fields, &c);
    p.args = list_of(a, c.of[PLAN_ARG], sizeof *p.args);
    p.env = list_of(a, c.of[PLAN_ENV], sizeof *p.env);
    p.groups = list_of(a, c.of[PLAN_GROUP], sizeof *p.groups);
    p.rlimits = list_of(a, c.of[PLAN_RLIMIT], sizeof *p.rlimits);
    p.mounts = list_of(a, c.of[PLAN_MOUNT], sizeof *p.mounts);
    p.masks = list_of(a, c.of[PLAN_MASK], sizeof *p.masks);
    p.read_only = list_of(a, c.of[PLAN_READ_ONLY], sizeof *p.read_only);
    p.devices = list_of(a, c.of[PLAN_DEVICE], sizeof *p.devices);
    p.sysctls = list_of(a, c.of[PLAN_SYSCTL], sizeof *p.sysctls);
    p.hooks = list_of(a, c.of[PLAN_HOOK], sizeof *p.hooks);
    p.next_option = list_of(a, c.of[PLAN_MOUNT] + c.of[PLAN_MOUNT_OPTION], sizeof(char *));
    p.next_hook_arg = list_of(a, c.of[PLAN_HOOK] + c.of[PLAN_HOOK_ARG], sizeof(char *));
    p.next_hook_env = list_of(a, c.of[PLAN_HOOK] + c.of[PLAN_HOOK_ENV], sizeof(char *));
    if (rc == 0 && a->failed)
        rc = -E_NOMEM;
    while (rc == 0 && (rc = field_next(fields, &at, &tag, &bytes)) > 0)
        rc = read_field(a, &p, tag, bytes);
    if (rc == 0 && a->failed)
        rc = -E_NOMEM;
    if (rc == 0)
        *ret_plan = p;
    return rc;
}
