/*
 * What the runtime makes a container of: OCI's config.json (runtime-spec 1.2) as plain data.
 * core/oci decodes it, drivers/launch executes it. All text belongs to the decoder's arena; lists
 * of text are NULL-terminated and never NULL themselves.
 */
#ifndef PORT_CONTAINER_H
#define PORT_CONTAINER_H

#include "lib/base/arena.h"
#include "lib/port/seccomp_profile.h"

#define CONTAINER_OCI_VERSION "1.2.1"

struct container_user {
    const char *name; /* "user[:group]" by name or number, looked up in the container; or "" */
    int64_t uid, gid; /* -1: by name */
    const uint32_t *groups;
    size_t group_count;
    int64_t umask; /* -1: 022 */
};

struct container_rlimit {
    const char *type; /* "RLIMIT_NOFILE" */
    uint64_t soft, hard;
};

struct container_id_map {
    uint32_t inside, outside, count;
};

struct container_id_maps {
    const struct container_id_map *uids, *gids;
    size_t uid_count, gid_count;
};

struct container_mount {
    const char *destination, *type, *source;
    const char *const *options;
    struct container_id_maps ids; /* of an id-mapped mount; none: the container's */
};

struct container_namespace {
    const char *type; /* "pid", "mount", "network", "ipc", "uts", "user", "cgroup", "time" */
    const char *path; /* "": a new one */
};

struct container_pair {
    const char *name, *value;
};

struct container_device {
    const char *path;
    char type; /* 'c', 'b', 'p' */
    int64_t major, minor;
    uint32_t mode, uid, gid;
};

enum container_access { CONTAINER_MKNOD = 1, CONTAINER_READ = 2, CONTAINER_WRITE = 4, CONTAINER_ANY_ACCESS = 7 };

struct container_device_rule {
    bool allow;
    char type;            /* 'c', 'b', 'a' for both */
    int64_t major, minor; /* -1: any */
    unsigned access;
};

enum container_stage {
    CONTAINER_PRESTART, CONTAINER_CREATE_RUNTIME, CONTAINER_CREATE_CONTAINER, CONTAINER_START_CONTAINER,
    CONTAINER_POSTSTART, CONTAINER_POSTSTOP, CONTAINER_STAGES
};

struct container_hook {
    enum container_stage stage;
    const char *name; /* for messages: "prestart hook #0" */
    const char *path;
    const char *const *args, *const *env;
    int timeout_s; /* 0: none */
};

/* In the numbers of sched_setattr(2). */
struct container_scheduler {
    int64_t policy, flags, nice, priority, runtime_ns, deadline_ns, period_ns;
};

/* cpu.weight (1..10000) for the shares of cgroup v1 (2..262144). */
static inline int64_t container_cpu_weight(int64_t shares)
{
    return 1 + (shares - 2) * 9999 / 262142;
}

struct container_resources {
    const struct container_pair *files; /* of cgroup v2, to be written in this order */
    size_t count;
    int64_t memory_limit; /* memory.limit once more; 0: none was given */
};

struct container_capabilities {
    const char *const *bounding, *const *effective, *const *permitted, *const *inheritable, *const *ambient;
};

struct container_spec {
    /* process */
    const char *const *args, *const *env;
    const char *cwd;
    bool terminal, no_new_privs;
    uint16_t columns, rows;
    struct container_user user;
    struct container_capabilities capabilities;
    const struct container_rlimit *rlimits;
    size_t rlimit_count;
    int64_t oom_score_adj; /* -1001: not said */
    const char *apparmor_profile;
    const struct container_scheduler *scheduler; /* NULL: not said */
    unsigned io_priority;                        /* as ioprio_set(2) takes it; 0: not said */
    const char *initial_cpus, *final_cpus;       /* "0-3,7": of an exec, before and in its cgroup */
    /* root */
    const char *root_path; /* "" in what the kubelet sends */
    bool root_read_only;
    const char *hostname, *domainname;
    const struct container_hook *hooks; /* by stage, then in their order */
    size_t hook_count;
    const struct container_mount *mounts;
    size_t mount_count;
    /* linux */
    const struct container_namespace *namespaces;
    size_t namespace_count;
    struct container_id_maps ids;
    const char *time_offsets; /* as /proc/PID/timens_offsets takes them */
    bool linux32;             /* the personality */
    const char *const *masked_paths, *const *read_only_paths;
    const struct container_pair *sysctls;
    size_t sysctl_count;
    const struct container_device *devices;
    size_t device_count;
    const struct container_device_rule *device_rules;
    size_t device_rule_count;
    struct container_resources resources;
    const char *cgroups_path, *root_propagation;
    const struct seccomp_profile *seccomp; /* NULL: none */
    const struct container_pair *annotations;
    size_t annotation_count;
};

/* Text of an annotation, or "". */
static inline const char *container_annotation(const struct container_spec *s, const char *name)
{
    for (size_t i = 0; i < s->annotation_count; i++)
        if (strcmp(s->annotations[i].name, name) == 0)
            return s->annotations[i].value;
    return "";
}

/* The path of a namespace that is joined, "" for a new one, NULL when it is the runtime's. */
static inline const char *container_namespace(const struct container_spec *s, const char *type)
{
    for (size_t i = 0; i < s->namespace_count; i++)
        if (strcmp(s->namespaces[i].type, type) == 0)
            return s->namespaces[i].path;
    return NULL;
}

/* A decoder of config.json, as core/oci has it. Strings with a NUL inside, values of the wrong type
 * and what nobody carries out are refused. -E_SYNTAX, -E_INVALID, -E_UNSUPPORTED with the path of the field. */
typedef int container_decode_fn(struct arena *a, struct str json, struct container_spec *ret_spec, struct err *err);
/* The same for a linux.resources object alone. */
typedef int container_decode_resources_fn(struct arena *a, struct str json,
                                          struct container_resources *ret_resources, struct err *err);
/* The same for a seccomp profile alone. One without a default action is refused. */
typedef int container_decode_seccomp_fn(struct arena *a, struct str json,
                                        const struct seccomp_profile **ret_profile, struct err *err);

#endif
