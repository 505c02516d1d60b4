/* The engine's parts. See engine.h. */
#ifndef DRIVERS_RUNTIME_ENGINE_INT_H
#define DRIVERS_RUNTIME_ENGINE_INT_H

#include "lib/base/map.h"
#include "drivers/prepare/prepare.h"
#include "drivers/prepare/user_namespace.h"
#include "drivers/rules/unanswered.h"
#include "drivers/runtime/engine.h"
#include "drivers/runtime/shim_link.h"
#include "drivers/runtime/worker.h"
#include "kernel-glue/netlink/link_peer.h"

enum { ENGINE_UID_BYTES = 80, ENGINE_PATH_BYTES = 256, ENGINE_RECORD_BYTES = 1024 * 1024 };

struct kubelet_top { /* "pods" or "plugins" of the kubelet's directory */
    const char *name;
    char *parent; /* as drivers see it */
    int fd;       /* -1: it could not be created */
};

struct engine {
    struct engine_options o;
    struct loop *loop;
    int pods_dir, logs_dir, volumes_dir, run_dir, cgroup; /* descriptors */
    struct kubelet_top kubelet_pods, kubelet_plugins;
    int shim_program; /* sealed memory that all shims share; -1: none yet */
    int log_links; /* see log_links.h; -1: none */
    bool classic_overlay;
    struct host_check *host; /* NULL: no feature is tried */
    struct map pods, containers, sessions;
    struct workers workers;
    struct network_watch *network_watch; /* NULL until the network is set up */
    struct unanswered unanswered;
    struct check_network *check_network; /* or NULL */
    const struct runtime_events *events;
    void *events_ctx;
    struct buf message; /* one request to a shim at a time */
    unsigned settling;  /* shims that have not yet told their state */
    int64_t plugins_due_ms; /* their next GC and CHECK */
    int64_t modprobe_due_ms; /* the next attempt to load br_netfilter */
    struct list waiting; /* calls of `state` until then */
    struct list to_walk; /* calls of `usage` that wait for a walker */
    unsigned walkers;
    struct list replica_calls; /* those that have not ended, oldest first */
    uint64_t next_session;
    uint64_t *current_copy; /* shared with workers: the hash of the ID of the volume copy that may go on; or NULL */
    char boot_id[40];
};

struct sandbox {
    struct engine *e;
    char uid[ENGINE_UID_BYTES];
    char *namespace, *name, *hostname, *cgroup;
    bool host_network, host_pid, host_ipc, alive, removing;
    bool external;       /* it has an external runtime (external.h) */
    bool awaits_sandbox; /* which has not started it yet: a new engine takes it for dead */
    bool killed; /* on request, shim included */
    struct net_addr addrs[RUNTIME_MAX_ADDRS];
    size_t addr_count;
    struct net_addr joined[RUNTIME_MAX_ADDRS]; /* of net1 ... */
    size_t joined_count;
    struct link_peer host_link; /* of eth0, cached by api_access.c; index 0: unknown, -1: it has none */
    bool adding; /* CNI plug-ins or an external runtime are at work: it is told as dead, and neither made nor removed */
    bool had_containers; /* in this boot, so they may have mounted something in its volumes */
    unsigned volume_workers;
    int dir, run;     /* DATA/pods/<uid>, RUN/pods/<uid> */
    uint32_t first_id; /* of the machine's users and groups that are the pod's 0 to 65535; 0: no user namespace */
    bool early_shim;   /* of a version whose plans had no AppArmor profile, and whose records no firstId */
    pid_t shim_pid;
    int shim_pidfd;   /* -1: not our child */
    struct shim_link *link; /* NULL: no shim */
    struct list containers;
};

struct task {
    struct list link; /* in pod->containers */
    struct sandbox *pod;
    char id[ENGINE_UID_BYTES];
    char *name, *image_id, *log_path;
    uint32_t attempt;
    bool read_only_root, tty, stdin_open, stdin_once, starting;
    enum runtime_container_state state;
    struct runtime_exit exit;
    int dir;
    /* stdin_once: the log as it was last opened, or -1. It shares the reader's file offset, from
     * which the shim replays the log to the first client that attaches. */
    int log_reader;
    enum { SOURCES_CLOSED, SOURCES_OPENING, SOURCES_OPEN } sources_state;
    struct mount_sources *sources; /* NULL unless they are open and some needed a worker */
    struct reply *start;           /* while the shim starts it */
    struct loop_timer start_deadline;
};

struct session {
    uint64_t id;

    char key[24], container_id[ENGINE_UID_BYTES];
    bool exec, kill_on_close;
    bool tracked; /* SHIM_F_TRACKS_SESSIONS */
    enum { SESSION_OPENING, SESSION_OPEN, SESSION_ENDED } state;
    int terminal; /* a copy for window sizes; -1: none */
    struct loop_timer close_retry;
    struct engine *e;
};

/* ---- answers ---- */
struct reply { /* kept while a request is on its way */
    struct engine *e;
    runtime_done_fn *done;
    runtime_streams_fn *streams;
    runtime_usage_fn *usage;
    void *ctx;
    char pod_uid[ENGINE_UID_BYTES], id[ENGINE_UID_BYTES];
    struct session *session;
    bool exec;
};
struct reply *reply_new(struct engine *e, void *ctx);
void engine_done(runtime_done_fn *done, void *ctx, int rc, const struct err *err);
void engine_streams_failed(runtime_streams_fn *done, void *ctx, int rc, const char *message);
struct sandbox *engine_pod(struct engine *e, const char *uid);
struct task *engine_container(struct engine *e, const char *id);

/* ---- records.c ---- */
bool record_name_ok(const char *name, size_t max); /* one path component of plain characters */
int record_write(int dir, const char *name, struct str bytes, struct err *err) MUST_CHECK;
int record_read(int dir, const char *name, struct buf *out, struct err *err) MUST_CHECK;
int record_pod_write(const struct sandbox *p, struct err *err) MUST_CHECK;
int record_pod_read(struct sandbox *p, struct err *err) MUST_CHECK;
int record_container_write(const struct task *c, struct err *err) MUST_CHECK;
int record_container_read(struct task *c, struct err *err) MUST_CHECK;
/* -E_NOT_FOUND: the shim has recorded no exit. Interrupted: it may have ended because it was told to stop. */
int record_exit_read(const struct task *c, struct runtime_exit *ret_exit, bool *ret_interrupted, struct err *err) MUST_CHECK;
/* Before a pod is created again: marks its containers as those of an earlier sandbox. */
void record_earlier_sandbox(struct sandbox *p);
bool record_is_earlier_sandbox(const struct task *c);
void record_stop_reason_write(struct task *c, uint8_t reason); /* also sets it in c->exit */
uint8_t record_stop_reason_read(const struct task *c);         /* 0: none */
/* The LinuxContainerUser that it started with. Reading replaces the IDs of *user; false: there is no record. */
void record_user_write(const struct task *c, struct str json);
bool record_user_read(const struct task *c, struct arena *a, struct container_user *user);
int record_dir(int parent, const char *path, mode_t mode, int *ret_fd, struct err *err) MUST_CHECK;
void record_boot_id(char ret_id[40]);

/* ---- specs.c ---- */
#define SPECS_DIR "specs" /* in RUN/pods/<uid>; a mount point unless RUN is in memory */
int specs_open_pod(struct sandbox *p, int *ret_fd, struct err *err) MUST_CHECK; /* always in memory */
/* The directory for files that repeat the container's config.json. */
int specs_open_dir(struct task *c, int *ret_fd, struct err *err) MUST_CHECK;
int specs_write(struct task *c, struct str text, struct err *err) MUST_CHECK;
/* -E_NOT_FOUND once its pod has stopped. */
int specs_read(const struct task *c, struct buf *out, struct err *err) MUST_CHECK;
void specs_remove(const struct task *c); /* may wait for the disk */

/* ---- pods.c ---- */
void pods_create(void *self, const struct runtime_pod *p, runtime_done_fn *done, void *ctx);
void pods_stop(void *self, const char *uid, runtime_done_fn *done, void *ctx);
void pods_remove(void *self, const char *uid, runtime_done_fn *done, void *ctx);
void pods_file(void *self, const char *uid, const char *name, struct str content, runtime_done_fn *done, void *ctx);
/* ---- pod_files_remove.c ---- */
/* In a worker, and last there: it closes descriptors. */
int pod_files_remove(const struct sandbox *p, bool keep_files, struct worker_output *out) MUST_CHECK;
/* ---- dial.c ---- */
void pods_dial(void *self, const char *uid, uint16_t port, runtime_streams_fn *done, void *ctx);
struct sandbox *pod_new(struct engine *e, const char *uid);
void pod_give_up(struct sandbox *p);
void pod_free(struct sandbox *p);
int pod_open_dirs(struct sandbox *p, struct err *err) MUST_CHECK;
int pod_connect(struct sandbox *p) MUST_CHECK;
void pod_cgroup_path(const struct sandbox *p, const char *leaf, char ret_path[ENGINE_PATH_BYTES]);
/* A new cgroup below the pod's. */
int pod_make_leaf(struct sandbox *p, const char *name, int *ret_fd, struct err *err) MUST_CHECK;
/* Source of "pod:..." mounts: an O_PATH descriptor. */
int pod_source(struct sandbox *p, struct task *c, const char *what, int *ret_fd, struct err *err) MUST_CHECK;

/* ---- recover.c ---- */
int engine_recover(struct engine *e, struct err *err) MUST_CHECK;
void engine_state(void *self, const struct runtime_state_fns *fns, runtime_done_fn *done, void *ctx);
void engine_report_when_known(struct engine *e); /* answers engine_state, unless a shim or a start is awaited */
void engine_report_host(const struct engine *e);

/* ---- containers.c ---- */
void containers_create(void *self, const struct runtime_container *c, runtime_done_fn *done, void *ctx);
void containers_start(void *self, const char *id, runtime_done_fn *done, void *ctx);
void containers_kill(void *self, const char *id, int signal, uint8_t stop_reason, runtime_done_fn *done, void *ctx);
void containers_remove(void *self, const char *id, runtime_done_fn *done, void *ctx);
void containers_update(void *self, const char *id, struct str json, runtime_done_fn *done, void *ctx);
/* Makes the cgroup if it is missing, and gives it the OCI's linux.resources. */
int engine_limit(struct engine *e, const char *cgroup, struct str json, struct err *err) MUST_CHECK;
struct task *container_new(struct sandbox *p, const char *id);
void container_free(struct task *c);
void container_exited(struct task *c, const struct runtime_exit *exit);
void container_cgroup_path(const struct task *c, char ret_path[ENGINE_PATH_BYTES]);

/* ---- prepare.c ---- */
struct prepared { /* descriptors to send, all owned */
    int *fds;
    unsigned count;
    bool has_cgroup;
    char target[ENGINE_UID_BYTES]; /* container whose PID namespace is joined, or "" */
};
/* The plan and the mounts of a start. */
int prepare_start(struct task *c, struct prepared *ret_p, struct err *err) MUST_CHECK;
int prepare_exec(struct task *c, const struct runtime_exec *x, struct prepared *ret_p, struct err *err) MUST_CHECK;
void prepared_done(struct prepared *p);
/* *ret_needs_worker: see mount_sources_need_worker. */
int prepare_check(const struct sandbox *p, struct str json, bool *ret_needs_worker, struct err *err) MUST_CHECK;
/* Initializes the arena. */
int prepare_load(const struct task *c, struct arena *a, struct container_spec *ret_spec, struct err *err) MUST_CHECK;
/* ---- prepare_mounts.c ---- */
mount_resolver_fn prepare_source; /* ctx: the task */
/* Makes the mount points that lie in read-only volumes of the pod, where the container's process cannot (upstream's
 * MakeNestedMountpoints). A read-only hostPath or persistent volume is not written to: it must have them. */
int prepare_nested_mount_points(struct task *c, const struct container_spec *s, uint64_t *progress,
                                struct err *err) MUST_CHECK;
bool prepare_has_nested_mount_points(const struct container_spec *s);
int prepare_root(struct task *c, int *ret_fd, struct err *err) MUST_CHECK;

/* ---- mount_sources.c ---- */
/* Does a mount, or a nested mount point, lie on a user's path? */
bool mount_sources_need_worker(const struct container_spec *s);
/* Opens such sources and makes the nested mount points. After a success the container exists, its pod is alive, and
 * its sources are open until they are closed or expire. */
void mount_sources_open(struct task *c, runtime_done_fn *done, void *ctx);
void mount_sources_close(struct task *c);
int mount_sources_get(const struct task *c, const char *source, struct mount_source *ret_source, struct err *err) MUST_CHECK;
/* Replaces the mounts of "device:" sources by devices. */
int mount_sources_take_devices(const struct task *c, struct arena *a, struct container_spec *s, struct err *err) MUST_CHECK;

/* ---- security.c ---- */
/* Puts the default filter into the plan, or a profile from a file into the specification. */
int security_filter(struct task *c, struct arena *a, struct container_spec *s, struct buf *plan, struct err *err) MUST_CHECK;
int security_profile_check(struct engine *e, struct arena *a, struct container_spec *s, struct err *err) MUST_CHECK;
/* From its file, if it has one. The default profile is none where it cannot be loaded. */
int security_load_apparmor(struct task *c, struct arena *a, struct container_spec *s, struct err *err) MUST_CHECK;
/* Of a pod with users of its own: chooses first_id, and makes the namespaces that its shim will join. */
int security_users_hold(struct sandbox *p, unsigned namespaces, struct namespace_holder *ret_holder, struct err *err) MUST_CHECK;
int security_users_open(const struct sandbox *p, int *ret_fd, struct err *err) MUST_CHECK;
int security_mapped_root(struct task *c, struct str layers, int *ret_fd, struct err *err) MUST_CHECK;

/* ---- sessions.c ---- */
void sessions_exec(void *self, const struct runtime_exec *x, runtime_streams_fn *done, void *ctx);
void sessions_attach(void *self, const struct runtime_exec *x, runtime_streams_fn *done, void *ctx);
void sessions_resize(void *self, uint64_t session, uint16_t columns, uint16_t rows);
void sessions_close(void *self, uint64_t session);
void sessions_exec_exited(struct engine *e, const struct shim_msg *m);
void sessions_of_exited(struct engine *e, const char *container_id);
void sessions_of_gone(struct engine *e, const char *container_id);
void session_free(struct session *s);

/* ---- deleted_volumes.c ---- */

void deleted_volumes_call(void *self, enum deleted_volume_action action, const char *path, struct str record,
                          runtime_streams_fn *done, void *ctx);

/* ---- replicas.c ---- */
void replicas_call(void *self, const struct replica_call *call, runtime_streams_fn *done, void *ctx);
void replicas_close(struct engine *e);

/* ---- local_volumes.c ---- */
struct statvfs;
struct local_volumes local_volumes_own(const struct engine *e, char path[PATH_MAX]);
struct runtime_room local_volumes_room_of(const struct statvfs *fs);
/* Of RUNTIME_VOLUME_PATH. */
void local_volumes_set(struct engine *e, const struct runtime_volume *v, runtime_done_fn *done, void *ctx);
void local_volumes_room(void *self, const char *path, runtime_room_fn *done, void *ctx);
void local_volumes_remove(void *self, const char *name, runtime_done_fn *done, void *ctx);

/* ---- volume_copies.c ---- */
void volume_copies_call(void *self, const struct volume_copy_call *request, runtime_done_fn *done, void *ctx);
void volume_copies_close(struct engine *e);

/* ---- disk_space.c ---- */
void disk_space_measure(void *self, const struct disk_space_request *request, runtime_disk_space_fn *done, void *ctx);

/* ---- image_volumes.c ---- */
int image_volumes_set(struct sandbox *p, int volumes, const struct runtime_volume *v, struct err *err) MUST_CHECK;
const struct sandbox *image_volumes_user(struct engine *e, const char *image_id); /* or NULL */

/* ---- files.c ---- */
void files_log_open(void *self, const char *path, runtime_streams_fn *done, void *ctx);
void files_log_rotate(void *self, const char *id, runtime_done_fn *done, void *ctx);
void files_termination_open(void *self, const char *id, runtime_streams_fn *done, void *ctx);

/* ---- pod_volumes.c ---- */
void pod_volumes_set(void *self, const struct runtime_volume *v, runtime_done_fn *done, void *ctx);
void pod_volumes_read(void *self, const char *path, runtime_streams_fn *done, void *ctx);
void pod_volumes_host_path(void *self, const char *path, const char *type, bool make_parents, runtime_done_fn *done, void *ctx);
/* O_PATH. Does not wait for what a container has mounted there. */
int pod_volumes_open(const struct sandbox *p, const char *name, int *ret_fd, struct err *err) MUST_CHECK;
void pod_volumes_path(const struct sandbox *p, const char *name, char ret_path[PATH_MAX]);
/* In a worker: waits until no other worker changes the pod's volumes, and keeps them out until it exits. */
int pod_volumes_lock(const struct sandbox *p, struct worker_output *out) MUST_CHECK;

/* ---- volume_dirs.c ---- */
void volume_dirs_call(void *self, const struct volume_dir_call *request, runtime_streams_fn *done, void *ctx);

/* ---- usage.c ---- */
void usage_measure(void *self, const char *id, runtime_usage_fn *done, void *ctx);
/* ---- inspect.c ---- */
void inspect_open(struct engine *e, const char *id, runtime_streams_fn *done, void *ctx);
/* ---- counters.c ---- */
void counters_read(void *self, bool disks, runtime_streams_fn *done, void *ctx);

#endif
