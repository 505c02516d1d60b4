/* Parses `process` of config.json, which is also the input of exec. */
#include "node/oci/reader.h"

static void read_user(struct oci_reader *r, const struct json *process, struct container_user *user)
{
    static const char where[] = "process.user";
    const struct json *u = oci_object(r, process, "process", "user");
    const struct json *groups = oci_array(r, u, where, "additionalGids");
    uint32_t *out = oci_room(r, json_count(groups), sizeof *out);
    user->name = oci_text(r, u, where, "username");
    user->uid = oci_number(r, u, where, "uid", user->name[0] ? -1 : 0);
    user->gid = oci_number(r, u, where, "gid", user->name[0] ? -1 : 0);
    user->umask = oci_number(r, u, where, "umask", -1);
    if (user->uid < (user->name[0] ? -1 : 0) || user->uid > INT32_MAX)
        oci_wrong(r, where, "uid", "between 0 and 2147483647");
    if (user->gid < (user->name[0] ? -1 : 0) || user->gid > INT32_MAX)
        oci_wrong(r, where, "gid", "between 0 and 2147483647");
    for (const struct json *j = json_first(groups); out && j; j = j->next) {
        int64_t gid = json_i64(j, -1);
        if (!json_is(j, JSON_INT) || gid < 0 || gid > INT32_MAX)
            oci_wrong(r, where, "additionalGids", "numbers between 0 and 2147483647");
        out[user->group_count++] = (uint32_t)gid;
    }
    user->groups = out;
}

static void read_rlimits(struct oci_reader *r, const struct json *process, struct container_spec *s)
{
    static const char where[] = "process.rlimits";
    const struct json *array = oci_array(r, process, "process", "rlimits");
    struct container_rlimit *out = oci_room(r, json_count(array), sizeof *out);
    for (const struct json *j = json_first(array); out && j; j = j->next) {
        struct container_rlimit *one = &out[s->rlimit_count++];
        one->type = oci_text(r, j, where, "type");
        one->soft = (uint64_t)oci_number(r, j, where, "soft", -1);
        one->hard = (uint64_t)oci_number(r, j, where, "hard", -1);
        if (one->soft > one->hard)
            oci_wrong(r, where, one->type, "a soft limit not above the hard one");
    }
    s->rlimits = out;
}

static void read_scheduler(struct oci_reader *r, const struct json *o, struct container_spec *s)
{
    static const char where[] = "process.scheduler";
    /* Both in the kernel's order. */
    static const char *const policies[] = {"SCHED_OTHER",    "SCHED_FIFO", "SCHED_RR",
                                           "SCHED_BATCH",    "SCHED_ISO",  "SCHED_IDLE",
                                           "SCHED_DEADLINE", NULL};
    static const char *const flags[] = {"SCHED_FLAG_RESET_ON_FORK",  "SCHED_FLAG_RECLAIM",
                                        "SCHED_FLAG_DL_OVERRUN",     "SCHED_FLAG_KEEP_POLICY",
                                        "SCHED_FLAG_KEEP_PARAMS",    "SCHED_FLAG_UTIL_CLAMP_MIN",
                                        "SCHED_FLAG_UTIL_CLAMP_MAX", NULL};
    struct container_scheduler *out = o ? oci_room(r, 0, sizeof *out) : NULL;
    if (!out)
        return;
    out->policy = oci_choice(r, o, where, "policy", policies);
    out->flags = oci_choices(r, o, where, "flags", flags);
    out->nice = oci_number_in(r, o, where, "nice", -20, 19, 0);
    out->priority = oci_number_in(r, o, where, "priority", 0, 99, 0);
    out->runtime_ns = oci_number(r, o, where, "runtime", 0);
    out->deadline_ns = oci_number(r, o, where, "deadline", 0);
    out->period_ns = oci_number(r, o, where, "period", 0);
    s->scheduler = out;
}

static unsigned read_io_priority(struct oci_reader *r, const struct json *o)
{
    static const char where[] = "process.ioPriority";
    static const char *const classes[] = {"IOPRIO_CLASS_RT", "IOPRIO_CLASS_BE", "IOPRIO_CLASS_IDLE",
                                          NULL};
    enum { CLASS_SHIFT = 13 };
    if (!o)
        return 0;
    unsigned kind = 1 + oci_choice(r, o, where, "class", classes);
    return kind << CLASS_SHIFT | (unsigned)oci_number_in(r, o, where, "priority", 0, 7, 0);
}

void oci_read_process(struct oci_reader *r, const struct json *p, struct container_spec *s)
{
    static const char where[] = "process";
    const struct json *affinity = oci_object(r, p, where, "execCPUAffinity");
    const struct json *caps = oci_object(r, p, where, "capabilities");
    const struct json *size = oci_object(r, p, where, "consoleSize");
    static const char caps_where[] = "process.capabilities";
    s->args = oci_texts(r, p, where, "args");
    s->env = oci_texts(r, p, where, "env");
    s->cwd = oci_text(r, p, where, "cwd");
    s->terminal = oci_boolean(r, p, where, "terminal");
    s->no_new_privs = oci_boolean(r, p, where, "noNewPrivileges");
    s->columns = (uint16_t)oci_number(r, size, "process.consoleSize", "width", 0);
    s->rows = (uint16_t)oci_number(r, size, "process.consoleSize", "height", 0);
    s->oom_score_adj = oci_number_in(r, p, where, "oomScoreAdj", -1000, 1000, -1001);
    s->apparmor_profile = oci_text(r, p, where, "apparmorProfile");
    s->initial_cpus = oci_text(r, affinity, "process.execCPUAffinity", "initial");
    s->final_cpus = oci_text(r, affinity, "process.execCPUAffinity", "final");
    s->io_priority = read_io_priority(r, oci_object(r, p, where, "ioPriority"));
    read_scheduler(r, oci_object(r, p, where, "scheduler"), s);
    oci_refuse(r, p, where, "selinuxLabel", "SELinux is not supported");
    s->capabilities.bounding = oci_texts(r, caps, caps_where, "bounding");
    s->capabilities.effective = oci_texts(r, caps, caps_where, "effective");
    s->capabilities.permitted = oci_texts(r, caps, caps_where, "permitted");
    s->capabilities.inheritable = oci_texts(r, caps, caps_where, "inheritable");
    s->capabilities.ambient = oci_texts(r, caps, caps_where, "ambient");
    read_user(r, p, &s->user);
    read_rlimits(r, p, s);
    if (p && s->cwd[0] != '/')
        oci_wrong(r, where, "cwd", "an absolute path");
}
