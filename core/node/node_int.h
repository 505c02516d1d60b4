/*
 * What the files of core/node share. Ownership: the node owns pods, a pod its containers and
 * volumes. A call to the runtime or the API that is under way holds a reference to its pod
 * (pod_ref), so a pod is freed only when nothing can call back into it.
 */
#ifndef NODE_NODE_INT_H
#define NODE_NODE_INT_H

#include "base/arena.h"
#include "base/map.h"
#include "client/cache.h"
#include "node/node.h"
#include "node/qos.h"
#include "port/machine_layout.h"

enum { CONTAINER_ID_TEXT = 65, UID_TEXT = 64 };

struct action;
struct actions;
struct container;
struct disks;
struct env_files;
struct events;
struct eviction;
struct image_gc;
struct network;
struct node_images;
struct placement;
struct pod;
struct policies;
struct registration;
struct routes;
struct server;
struct source;
struct sources;
struct token;

/* ---- volumes (volumes.c) ---- */
struct volume {
    struct pod *pod;
    char *name;
    bool ready, applying;
    char *failure;         /* why it is not ready, or NULL */
    int64_t event_ms;      /* when FailedMount was last told; 0: never */
    uint64_t content_hash, applying_hash; /* of the files last applied, and under way */
    struct list tokens;    /* struct token */
    struct list certificates; /* struct certificate */
    char *persistent, *path; /* of a claim (claims.c): its PersistentVolume, and where that lies on this machine */
    bool read_only, unmarked; /* unmarked: the volume does not say yet that its directory was made */
    bool block;               /* path is a device, for volumeDevices */
    bool image_absent;        /* of an image (image_volume.c): it was looked for */
    int64_t pull_at_ms, pull_delay_ms;
};

/* ---- probes (probes.c) ---- */
enum probe_kind { PROBE_STARTUP, PROBE_LIVENESS, PROBE_READINESS, PROBE_KINDS };
enum probe_result { PROBE_PASSED, PROBE_FAILED, PROBE_UNKNOWN, PROBE_RESULTS };

struct probe {
    struct container *container;
    enum probe_kind kind;
    bool active;
    bool result;       /* last verdict after thresholds */
    bool last_ok;
    unsigned in_a_row; /* equal results */
    struct loop_timer timer;
    struct action *action;
};

/* ---- what clients of the CRI see (cri/events.c) ---- */
enum cri_stage { CRI_NONE, CRI_CREATED, CRI_STARTED, CRI_STOPPED, CRI_DELETED };

struct cri_sandbox {
    enum cri_stage stage;
    uint32_t attempt;
    int64_t created_ns;
};

/* ---- containers (container.c) ---- */
enum container_kind { CONTAINER_INIT, CONTAINER_SIDECAR, CONTAINER_MAIN, CONTAINER_EPHEMERAL };

enum container_state {
    CONTAINER_IDLE,        /* not begun */
    CONTAINER_PULLING,     /* looking for or fetching the image */
    CONTAINER_PULL_FAILED, /* waits for its back-off, then again */
    CONTAINER_CREATING,    /* being made by the runtime, then started */
    CONTAINER_CREATE_FAILED,
    CONTAINER_POST_START, /* runs; its postStart hook does too */
    CONTAINER_RUNNING,
    CONTAINER_PRE_STOP, /* runs; its preStop hook does too */
    CONTAINER_STOPPING, /* got its stop signal; SIGKILL when the grace is over */
    CONTAINER_REAPING,  /* ended; its termination message is being read */
    CONTAINER_EXITED,
    CONTAINER_BACKOFF, /* ended; starts again when the back-off is over */
    CONTAINER_STATES,
};

struct instance { /* one run of a container */
    char id[CONTAINER_ID_TEXT]; /* "" : there was none */
    uint32_t attempt;
    int64_t started_ns, finished_ns;
    int exit_code, signal;
    bool exited;
    const char *reason; /* Completed, Error, OOMKilled, ContainerCannotRun ...; static text */
    char *message;      /* termination message, or NULL */
    enum cri_stage stage;
};

struct usage_reading { /* of processor time */
    int64_t at_ns, cpu_ns;
};

struct container {
    struct pod *pod;
    char *name;
    enum container_kind kind;
    enum container_state state;
    struct instance now, last;
    const char *waiting_reason; /* static text, or NULL */
    char *waiting_message;
    char *image_id; /* of the running or next instance */
    char *image_name;
    char *repo_digest;
    char *image_config; /* JSON; only while creating */
    char *resources;    /* JSON; those that it has been given (resize.h); NULL: not known */
    bool limits_stale;  /* its cgroup is to follow a change of the pod's limits or of the shared CPUs */
    struct env_files *env_files; /* only while creating */
    bool started;       /* the startup probe has passed, or there is none */
    bool ready;
    bool was_started, was_ready; /* as told to the API before this role restarted */
    bool never_ran; /* starting failed: exit code 128 */
    bool replaced;  /* stopped to be started anew, whatever its restart policy says */
    int stop_signal;
    int64_t kill_at_ms;    /* end of the grace; in PULL_FAILED: time of the next try */
    bool kill_sent;        /* SIGKILL: nothing is sooner than that */
    int64_t pull_delay_ms; /* next back-off of the image */
    int64_t crash_delay_ms;
    struct loop_timer timer;
    struct usage_reading usage[2]; /* survey.c: the one before the last, the last */
    int64_t entered_ms;            /* its state */
    unsigned probed[PROBE_KINDS][PROBE_RESULTS];
    struct action *hook;
    struct probe probes[PROBE_KINDS];
};

/* ---- pods (pod.c) ---- */
enum pod_state {
    POD_ADMITTING, /* waits for what the decision needs */
    POD_PREPARING, /* volumes, then sandbox and its files */
    POD_RUNNING,
    POD_STOPPING, /* containers are being stopped */
    POD_ENDED,    /* phase is final, or rejected; kept until the API deletes it */
    POD_REMOVING, /* the runtime clears up */
    POD_DELETING, /* cleared up; its deletion is being told to the API */
    POD_GONE,     /* forgotten; freed when the last call has come back */
    POD_STATES,
};

enum pod_event {
    POD_EV_ADMITTED,
    POD_EV_REJECTED,
    POD_EV_PREPARED,
    POD_EV_LOST,    /* the sandbox died */
    POD_EV_STOP,    /* deleted, deadline over, evicted, or nothing left to run */
    POD_EV_STOPPED, /* no container runs any more */
    POD_EV_DELETE,  /* deleted in the API, and nothing runs */
    POD_EV_REMOVED,
    POD_EV_FORGET, /* the API knows it no more */
    POD_EVENTS,
};

enum resize_state { RESIZE_NONE, RESIZE_DEFERRED, RESIZE_INFEASIBLE, RESIZE_IN_PROGRESS, RESIZE_ERROR, RESIZE_STATES };

struct resize { /* resize.c */
    enum resize_state state;
    char *message;
    char *limits;            /* JSON; those of the pod's cgroup; NULL: not known */
    char *own, *own_done;    /* JSON; spec.resources as admitted, and as in force; NULL: none */
    struct container *refreshing;
    char **record, *writing; /* while a cgroup is written: where its success is noted, and as what */
    int64_t again_ms;        /* after a failure: not before */
};

struct pod {
    struct node *node;
    unsigned refs;
    struct object *object; /* newest version seen; NULL for an orphan */
    char *uid, *namespace, *name;
    enum pod_state state;
    bool is_static; /* of keelson.yaml (static_pods.h) */
    bool manual;    /* of a client of the CRI (cri/cri.h) */
    struct cri_sandbox sandboxes[2]; /* the newest, and the one before */
    struct object *mirror;
    struct client_call *mirror_call;
    bool api_gone;  /* the API has forgotten it */
    bool recovered; /* was running when this role started */
    bool reported;  /* by the runtime, when its state was last read */
    struct list gone_link; /* in node.removed */
    bool sandbox, sandbox_files;
    bool sandbox_once; /* there was one before: the next is a new one */
    bool host_network;
    bool deleting;
    bool initialized;
    bool restarting; /* all its containers are being ended, to begin again with the first */
    int64_t grace_ms;     /* of the deletion */
    int64_t stop_at_ms;   /* when stopping began */
    const char *phase;    /* final phase, or NULL */
    char *reason, *message;
    int64_t seen_ns;      /* startTime */
    char cgroup[96];
    enum qos qos;
    int64_t request_cpu_milli, request_memory_bytes, request_storage_bytes, request_huge_bytes[MEMORY_KINDS];
    struct net_addr addrs[RUNTIME_MAX_ADDRS];
    size_t addr_count;
    struct container **containers; /* init containers first, ephemeral ones last */
    size_t container_count, init_count, main_end;
    struct rules_host_port *ports; /* of the node, that lead here now (hostports.c) */
    size_t port_count;
    bool ports_open;
    struct volume *volumes;
    size_t volume_count;
    bool volumes_stale; /* something that volumes are made of has changed */
    bool uses_trust_bundles;
    struct list holds; /* struct hold: sources this pod looks at */
    struct loop_task work;
    struct loop_timer timer, retry;
    int64_t retry_ms;
    bool call_busy; /* pod_create or pod_remove is under way */
    unsigned files_busy; /* pod_file calls under way */
    bool files_failed;
    struct resize resize;
    bool discard, discarded;   /* once it has ended, its files go without waiting for its deletion */
    bool disrupted;            /* ended for the node's sake, not for a fault of its own */
    bool hurried;              /* it gets at most most_grace_ms to stop */
    int64_t most_grace_ms;
    bool storage_limited;
    unsigned counting; /* ephemeral.c: calls under way */

    /* status.c */
    uint64_t status_hash; /* of what the API has accepted; 0: nothing */
    uint64_t status_sending;
    int64_t status_seen; /* version of the object that was compared with it last */
    bool status_busy, status_dirty;
    bool tallied;        /* as started */
    bool status_running; /* what is being sent, or was last, says Running */
    struct client_call *status_call, *delete_call;
    int64_t status_retry_ms;
    struct loop_timer status_timer;
    int64_t condition_ns[9]; /* lastTransitionTime */
    int8_t condition[9];     /* -1: not set yet, else status */
    bool scheduled;          /* the scheduler has written PodScheduled: it is not ours to write */
};

/* ---- the node (node.c) ---- */
struct node_watch { /* of what few pods need: opened by the first of them */
    struct cache *cache;
    struct cache_listener *listener;
};

struct tiers { /* limits.c */
    struct loop_task task;
    char *written[QOS_CLASSES];
};

struct shutdown { /* shutdown.c */
    void (*done)(void *ctx);    /* NULL: the machine is not going down */
    int64_t priority, until_ms; /* of the stage under way */
    struct loop_timer timer;
};

struct node {
    struct node_options o;
    struct arena strings;
    struct loop *loop;
    struct client *client;
    struct runtime *runtime;
    struct cache *pods_cache, *services, *self;
    struct cache_listener *pods_listener, *services_listener;
    struct map pods; /* uid -> struct pod */
    bool runtime_up, recovered, reading_state;
    bool reading_alone, statics_recovered; /* before the API has listed its pods: for static pods alone */
    struct machine_memory memory;
    int64_t pids; /* that the machine has */
    struct placement *placement;
    struct tiers tiers;
    struct shutdown shutdown;
    struct loop_timer look; /* at the machine */
    bool reached[NODE_MARKS];
    struct network *network;
    struct routes *routes;
    struct policies *policies;
    struct events *events;
    struct tally *tally; /* made when first needed */
    struct eviction *eviction;
    struct image_gc *image_gc;
    struct sources *sources;
    struct disks *disks;
    struct actions *actions;
    struct registration *registration;
    struct node_images *images;
    struct server *server;
    struct plugins *plugins;
    struct pulls *pulls;
    struct lending *lending; /* NULL: layers are not shared */
    struct cri *cri; /* NULL until its socket is open */
    struct loop_timer tick; /* retries and orphans */
    struct loop_task ports; /* hostports.c */
    struct tls_context *probe_tls; /* made when first needed */
    unsigned ticks;
    int64_t started_s; /* since the epoch */
    struct usage_reading usage[2]; /* of the machine (machine.c): the one before the last, the last */
    struct node_watch trust_bundles, certificate_requests;
    struct list removed; /* gone, but a call that is under way still refers to them */
};

/* One step of work on a pod: the decoded object in an arena that lives for the step. */
struct step {
    struct pod *pod;
    struct arena *a;
    const struct json *tree, *spec;
};

/* node.c */
void node_recover(struct node *n); /* goes on with recovery, whatever it waits for */
void node_pods_wake(struct node *n);
bool node_ready(const struct node *n); /* pods of every kind can be begun */
/* Tells whoever wants to know, the first time. */
void node_reached(struct node *n, enum node_mark mark);
/* Nothing when it is open. The handlers' ctx is the node. */
int node_watch_open(struct node *n, struct node_watch *w, const char *path, const char *field_selector,
                    const struct cache_handlers *handlers) MUST_CHECK;
void node_watch_close(struct node_watch *w);
int64_t node_now_s(struct node *n);
void node_id_new(char ret_id[CONTAINER_ID_TEXT]);
/* Replaces a string owned through *at; text NULL clears. On lack of memory it becomes NULL. */
void node_text_set(char **at, const char *text);
/* Compact, in the arena; "{}" for NULL. "" when memory ran out, which the arena remembers. */
const char *node_json_text(struct arena *a, const struct json *tree);

/* pod.c */
void pod_ref(struct pod *p);
void pod_unref(struct pod *p);
void pod_init_work(struct pod *p);
void pod_wake(struct pod *p); /* work on it later in this turn */
void pod_wake_after(struct pod *p, int64_t delay_ms); /* or sooner */
void pod_retry_later(struct pod *p); /* a call failed: woken after a back-off */
void pod_event(struct pod *p, enum pod_event e);
/* Ends the pod: final phase Failed. Text is copied; reason "" for none. */
void pod_fail(struct pod *p, const char *reason, const char *message);
/* The same for the node's sake, within grace_ms. Nothing once it has ended. */
void pod_disrupt(struct pod *p, int64_t grace_ms, const char *reason, const char *message);
/* The same with reason Evicted, and what it has on the node is removed. Nothing once it has ended. */
void pod_evict(struct pod *p, int64_t grace_ms, const char *message);
struct container *pod_container(const struct pod *p, const char *name);
struct container *pod_container_by_id(const struct pod *p, const char *id);
bool pod_any_running(const struct pod *p);
bool pod_is_critical(const struct pod *p, const struct json *spec); /* static, or of a system priority class */
struct json *pod_tree(const struct pod *p, struct arena *a); /* NULL: no object or no memory */
const char *container_list(const struct container *c); /* of the spec: "containers", ... */
/* The container's entry there. */
struct json *container_spec(const struct json *spec, const struct container *c);
const char *pod_state_name(enum pod_state s);

/* pods.c */
int pods_start(struct node *n) MUST_CHECK;
struct pod *pods_get(const struct node *n, const char *uid);
/* From the API's object; NULL when out of memory. */
struct pod *pods_add(struct node *n, struct object *o);
struct pod *pods_add_orphan(struct node *n, const char *uid, const char *ns, const char *name);
void pods_forget(struct pod *p);
/* Has the API delete just this pod, at once. As client_do. */
int pods_delete(struct node *n, struct arena *a, const struct object *o, client_reply_fn *done, void *ctx,
                struct client_call **ret_call) MUST_CHECK;
/* Now and then: finds orphans, and pods whose deletion the watch has missed. */
void pods_reconcile(struct node *n);
void pods_reading_state(struct node *n); /* before the runtime's state is read */
void pods_state_read(struct node *n);    /* after: what was not reported is lost */
struct pod *pods_find(const struct node *n, const char *ns, const char *name);
void pods_free(struct pod *p);
/* Ephemeral containers that the object has got since. */
void pods_add_ephemeral(struct pod *p, const struct json *spec);

/* container.c */
void container_init(struct container *c, struct pod *p, const char *name, enum container_kind kind);
void container_done(struct container *c);
/* From IDLE: looks for the image, makes and starts. */
void container_begin(struct container *c);
/* Stops it if it runs, within grace_ms; again with less: sooner. why: for the Killing event, or
 * NULL. */
void container_stop(struct container *c, int64_t grace_ms, const char *why);
/* If it runs: stops it within the pod's grace period, to be started again at once. */
void container_replace(const struct step *s, struct container *c, const char *why);
void container_enter(struct container *c, enum container_state state); /* asserts that it may */
void container_ended(struct container *c, const struct runtime_exit *e);
void container_lost(struct container *c); /* its sandbox died */
/* After recovery: what the API remembers as running and the runtime does not know has ended. */
void container_settle(struct container *c, bool sandbox);
/* What the runtime reports when its state is read; what is known already changes nothing. */
void container_adopt(struct container *c, const char *id, uint32_t attempt, const char *image_id,
                     enum runtime_container_state state, const struct runtime_exit *e);
/* After EXITED: IDLE again at once or when the back-off is over. */
void container_restart(struct container *c);
bool container_alive(const struct container *c);   /* a process may be running */
bool container_running(const struct container *c); /* it runs and is to go on running */
bool container_waiting(const struct container *c); /* between two runs, or before the first */
void container_wait_reason(struct container *c, const char *reason, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
void container_wait_for(struct container *c, enum container_state state, int64_t delay_ms);
void container_signal_stop(struct container *c, int64_t grace_ms);
void container_now_running(struct container *c);
void container_instance_clear(struct instance *i);

/* termination.c: reads the termination message of the instance that ended, then calls done. */
void termination_read(struct container *c, void (*done)(struct container *c));
/* "<ns>_<pod>_<uid>/<container>/<attempt>.log" in the arena. */
const char *container_log_path(struct arena *a, const struct container *c, uint32_t attempt);

/* image.c: ends in container_create, or in PULL_FAILED. */
void container_pull(struct container *c);
/* In PULLING, when a call has come back. False, and IDLE again: the pod was stopped meanwhile. */
bool container_still_wanted(struct container *c);
/* From PULL_FAILED: shows ImagePullBackOff and waits on; false when it is time for another try. */
bool container_pull_backoff(struct container *c);

/* create.c: the container is made and started; ends in RUNNING, CREATE_FAILED or EXITED. */
void container_create(struct container *c);
/* That of a manual pod is IDLE again once it is made, until this. */
int container_launch(struct container *c) MUST_CHECK;

#endif
