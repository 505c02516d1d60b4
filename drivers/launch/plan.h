/*
 * A launch plan: everything a new process of a container needs, made by drivers/prepare, executed
 * between clone and exec. It travels as a sealed memory file of fields (u8 tag, u32
 * length little endian, bytes) with the descriptors it counts beside it. The same fields, behind a
 * header, are the messages between runtime and shim (shim_msg.h).
 *
 * A shim outlives the version that started it, and refuses fields that it does not know: tags keep their
 * numbers, and a newer field is written only when it says something.
 */
#ifndef DRIVERS_LAUNCH_PLAN_H
#define DRIVERS_LAUNCH_PLAN_H

#include "lib/base/arena.h"
#include "lib/base/field.h"
#include "lib/port/container.h"

enum plan_flag {
    PLAN_EXEC = 1,           /* joins a running container: no mounts, no root of its own */
    PLAN_TERMINAL = 2,
    PLAN_NEW_PID = 4,
    PLAN_NEW_CGROUP = 8,
    PLAN_NO_NEW_PRIVS = 16,
    PLAN_ROOT_READ_ONLY = 32,
    PLAN_STDIN = 64,
    PLAN_STDIN_ONCE = 128,
    PLAN_DEVICES = 256,      /* make the standard nodes in /dev */
    PLAN_STDOUT = 512,       /* exec: which streams the caller wants */
    PLAN_STDERR = 1024,
    PLAN_SHARED_ROOT = 2048, /* bind mounts stay peers of their sources */
    PLAN_MAKE_CWD = 4096,
    PLAN_OWN_GROUPS = 8192,  /* none that the image's /etc/group names for the user */
    PLAN_STANDALONE = 1 << 14,   /* made by the launcher; outlives its parent; has exactly the groups given */
    PLAN_GATED = 1 << 15,        /* waits between create and start */
    PLAN_USERS = 1 << 16,        /* has a user namespace, whose root it becomes */
    PLAN_POD_USERS = 1 << 17,    /* and enters that first: it owns the pod's IPC namespace */
    PLAN_KEEP_KEYRING = 1 << 18,
    PLAN_NO_PIVOT = 1 << 19,
    PLAN_CHROOT = 1 << 20,       /* the mount namespace is not its own */
    PLAN_LOOPBACK = 1 << 21,     /* a new network namespace */
    PLAN_BIDIRECTIONAL = 1 << 22, /* a mount is shared with the node; the plan's other mounts must not reach that */
    PLAN_LINUX32 = 1 << 22,
    PLAN_TELL_MOUNTED = 1 << 23, /* the parent has hooks to run */
    PLAN_SANDBOX = 1 << 24,      /* starts the sandbox of an external runtime: see drivers/shim/monitor.h */
};

enum plan_tag {
    PLAN_FLAGS = 1, PLAN_ARG, PLAN_ENV, PLAN_CWD, PLAN_USER, PLAN_UID, PLAN_GID, PLAN_GROUP, PLAN_UMASK,
    PLAN_BOUNDING, PLAN_EFFECTIVE, PLAN_PERMITTED, PLAN_INHERITABLE, PLAN_AMBIENT,
    PLAN_RLIMIT,     /* three u64: resource, soft, hard */
    PLAN_OOM_ADJUST, /* u64: adjustment + 1000 */
    PLAN_MOUNT,      /* destination; the fields of this mount follow */
    PLAN_MOUNT_FD,   /* attach this descriptor; else a new file system: */
    PLAN_MOUNT_IS_DIR, /* u64 1: it is; 2: and begins as what the image has there */
    PLAN_MOUNT_TYPE, PLAN_MOUNT_SOURCE, PLAN_MOUNT_OPTION, PLAN_MOUNT_ATTRIBUTES,
    PLAN_MASK, PLAN_READ_ONLY, PLAN_SECCOMP, PLAN_COLUMNS, PLAN_ROWS,
    PLAN_DEVICE, PLAN_DEVICE_NUMBERS, /* path; type, major, minor, mode, uid, gid as u64 */
    PLAN_MOUNT_PROPAGATION, PLAN_MOUNT_COPY_UP,
    PLAN_MOUNT_AGAIN, /* no new mount: the attributes of the one that is there; u64: those to clear */
    PLAN_SECCOMP_FLAGS, PLAN_APPARMOR, PLAN_IO_PRIORITY, PLAN_INITIAL_CPUS, PLAN_FINAL_CPUS,
    PLAN_SCHEDULER,  /* seven u64, as struct container_scheduler */
    PLAN_HOSTNAME, PLAN_DOMAINNAME, PLAN_SYSCTL,
    PLAN_ROOT_PATH,  /* where the root lies until it is entered; "": it lies there already */
    PLAN_ROOT_PROPAGATION,
    PLAN_JOIN,       /* exec: the namespaces to enter, when they are not those of a pod's container */
    PLAN_KEPT_FDS,   /* how many descriptors from 3 on the program gets */
    PLAN_STATE,      /* for hook_state */
    PLAN_HOOK,       /* its name; the fields of this hook follow */
    PLAN_HOOK_STAGE, PLAN_HOOK_PATH, PLAN_HOOK_ARG, PLAN_HOOK_ENV, PLAN_HOOK_TIMEOUT,
    PLAN_CONFIG,     /* the specification, for an external runtime */
};

#define PLAN_MONITOR_CGROUP "monitor" /* with an external runtime: below the container's, for its execs too */

struct plan_mount {
    const char *destination;
    int fd; /* index of a descriptor, or -1 */
    bool is_dir, of_image;
    const char *type, *source;
    const char **options; /* NULL-terminated */
    size_t option_count;
    unsigned attributes, cleared, propagation;
    bool again, copy_up;
    int made; /* the launch's own: the new mount, while it is needed; else -1 */
};

struct plan_rlimit {
    uint64_t resource, soft, hard;
};

struct plan_device {
    const char *path;
    uint64_t type, major, minor, mode, uid, gid;
};

struct plan {
    unsigned flags;
    char **args, **env; /* NULL-terminated */
    size_t arg_count, env_count;
    const char *cwd, *user; /* user: "" when uid and gid are given */
    int64_t uid, gid;       /* -1: by name */
    uint32_t *groups;
    size_t group_count;
    unsigned umask;
    uint64_t bounding, effective, permitted, inheritable, ambient;
    struct plan_rlimit *rlimits;
    size_t rlimit_count;
    int oom_adjust; /* -1001: as it is */
    struct plan_mount *mounts;
    size_t mount_count;
    const char **masks, **read_only;
    size_t mask_count, read_only_count;
    struct plan_device *devices;
    size_t device_count;
    struct str seccomp, config;
    unsigned columns, rows;
    unsigned seccomp_flags, io_priority, root_propagation, join, kept_fds;
    bool has_scheduler;
    struct container_scheduler scheduler;
    const char *apparmor, *initial_cpus, *final_cpus, *hostname, *domainname, *root_path, *state;
    const char **sysctls;
    size_t sysctl_count;
    struct container_hook *hooks;
    size_t hook_count;
    const char **next_option, **next_hook_arg, **next_hook_env; /* while it is read */
};

/* Strings are copied. -E_SYNTAX, -E_NOMEM. */
int plan_read(struct arena *a, struct str fields, struct plan *ret_plan) MUST_CHECK;

#endif
