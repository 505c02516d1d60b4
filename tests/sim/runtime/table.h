/*
 * The pods and containers of one simulated machine. The simulator holds the table, so they outlive
 * the role `runtime`, as they do in their shims. The role changes it directly, except for what
 * needs the simulator: see enum table_call.
 */
#ifndef TESTS_SIM_RUNTIME_TABLE_H
#define TESTS_SIM_RUNTIME_TABLE_H

#include "lib/port/replica.h"
#include "lib/port/runtime.h"

enum { TABLE_PODS = 96, TABLE_CONTAINERS = 256, TABLE_TEXT = 128, TABLE_PATH = 192 };

/* Has the files of configMap, secret, projected and downwardAPI volumes, as UID/VOLUME/PATH. */
#define POD_FILES "/run/pods"

#define ENCRYPTED_MARK "encrypted" /* a file in each volume that was created as encrypted */

struct fake_pod {
    char uid[TABLE_TEXT]; /* "": unused */
    char namespace[TABLE_TEXT], name[TABLE_TEXT];
    char volume[TABLE_PATH];       /* the directory of its last local volume, or "" */
    char other_volume[TABLE_PATH]; /* of the one before that */
    struct net_addr addrs[RUNTIME_MAX_ADDRS];
    size_t addr_count;
    struct runtime_usage usage; /* as a scenario has set it */
    bool alive;
};

/* What a container does. Its arguments set these, as in ["ready=5000", "stop=2000"]. */
struct fake_program {
    int64_t ready_ms;    /* an exec probe fails for so long after its start */
    int64_t exit_ms;     /* it succeeds after so long; 0: it keeps running */
    int64_t stop_ms;     /* it exits so long after SIGTERM */
    const char *failure; /* it fails with this message instead of succeeding; or NULL */
};

struct fake_container {
    struct fake_pod *pod; /* NULL: unused */
    char id[TABLE_TEXT], name[TABLE_TEXT], image[TABLE_TEXT];
    uint32_t attempt;
    struct fake_program program;
    enum runtime_container_state state;
    struct runtime_exit exit;
    int64_t ready_ns, exit_ns; /* in simulated time */
    bool stopping;             /* it has received a signal */
    unsigned hung;             /* it waits for these volumes of its pod, so it cannot exit */
    bool unreported;           /* it has exited, and the role has sent no event yet */
};

/* The backends that the kernel has for the one Service that a scenario observes. */
struct fake_service {
    struct net_addr vip; /* without its port; family 0: none is observed */
    size_t backends, fewest_backends;
};

struct pod_table {
    int64_t now_ns;            /* of the last call */
    const char *probe_failure; /* the message with which probe pods fail, or NULL */
    bool has_key, key_is_open; /* of encrypted volumes; a power cut closes it */
    struct fake_service service;
    struct fake_pod pods[TABLE_PODS];
    struct fake_container containers[TABLE_CONTAINERS];
};

/* One call of `replica`. The simulator performs its next part. */
struct replica_operation {
    struct replica_call call;
    bool begun;
    unsigned part;
    int64_t delay_ms; /* until the next part; 0: it has ended */
    struct err err;
    struct str out;
};

/* The file system of a replicated volume. */
struct replica_files {
    int rc; /* 0: all its changes are durable; -E_AGAIN: not yet; -E_NOT_FOUND: it is not mounted */
    int64_t size_bytes, used_bytes;
};

static inline bool is_replicated_path(const char *path)
{
    return strstr(path, "/" REPLICA_MOUNTS "/");
}

struct table_request {
    struct fake_container *container;
    int signal;
    const char *path, *source;
    const char *const *kept;
    struct str content;
    enum deleted_volume_action action;
    struct replica_operation *replica;
    struct replica_files *files;
};

/* Operations of world_call, with a struct table_request. Each returns the current table. */
enum table_call {
    TABLE_GET,
    TABLE_START,
    TABLE_SIGNAL,
    TABLE_WRITE_FILE,
    TABLE_REMOVE_TREE,
    TABLE_MOVE_VOLUME,    /* only announces an action on a deleted volume */
    TABLE_REPLACE_VOLUME, /* only announces it. `content` is the request */
    TABLE_COPY_FILES,     /* from the directory `source` into `path` */
    TABLE_SWEEP_COPIES,   /* in `path`, except those with the IDs in `kept` */
    TABLE_REPLICA,        /* these two need tests/sim/cluster/replicas.h */
    TABLE_REPLICA_FILES,  /* of the volume that has `path` */
};

#endif
