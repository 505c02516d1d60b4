/*
 * A pod on this node: its identity, its lifecycle state (pod.c) and its containers. Everything else
 * belongs to a module, which alone defines the type behind its pointer.
 *
 * The node owns pods, and a pod its containers. A pending call to the runtime holds a reference
 * (pod_ref), so a pod is freed only when nothing can call back into it.
 */
#ifndef NODE_POD_H
#define NODE_POD_H

#include "lib/base/list.h"
#include "node/kubelet/types.h"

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

enum pod_source {
    POD_SOURCE_API,
    POD_SOURCE_STATIC, /* keelson.yaml (static_pods.h) */
    POD_SOURCE_CRI,    /* a client of the CRI (cri/cri.h) */
};

struct pod {
    struct node *node;
    struct object *object; /* newest version seen; NULL for an orphan */
    char *uid, *namespace, *name;
    enum pod_source source;
    int64_t seen_ns;   /* startTime */
    int probe_error;   /* probe_pod.h: the code of `message` */
    bool recovered;    /* was running when the kubelet started */
    bool allowed;      /* has passed admit_check_recovered */
    bool is_probe;     /* probe_pod.h */
    bool start_failed; /* runtime_check.h: since one of its containers last started */
    bool api_gone;     /* the API server no longer has it */

    uint64_t warned_features; /* status/host_features.h */

    enum pod_state state;
    const char *phase; /* final phase, or NULL */
    char *reason, *message;
    bool disrupted;          /* terminated for the node's sake, not for a fault of its own */
    unsigned shutdown_stage; /* the stage of a shutdown that terminates it; 0: none yet */
    bool suspended;          /* by that stage: it starts again with the machine */
    bool discard; /* once it has terminated, its files go without waiting for its deletion */

    struct container **containers; /* init containers first, ephemeral ones last */
    size_t container_count, init_count, main_end;
    bool initialized;
    bool restarting; /* RestartAllContainers is in progress */

    struct pod_worker *worker;         /* pod.c */
    struct pod_sandbox *sandbox;       /* sandbox.h */
    struct pod_volumes *volumes;       /* volumes/volumes.h */
    struct pod_sources *sources;       /* volumes/sources.h */
    struct pod_network *network;       /* network/network.h */
    struct pod_host_ports *host_ports; /* network/hostports.h */
    struct pod_allocation *allocation; /* resources/allocation.h */
    struct pod_status *status;         /* status/status.h */
    struct pod_mirror *mirror;         /* static_pods.h */
    struct cri_sandbox *cri_sandboxes; /* cri/cri.h */
    struct list gone_link;             /* pods.h */
};

/* The worker, with the first reference. */
int pod_worker_new(struct pod *p) MUST_CHECK;
void pod_worker_cancel(struct pod *p); /* its timers and its request to the API server */
void pod_worker_free(struct pod *p);
void pod_ref(struct pod *p);
void pod_unref(struct pod *p);
void pod_wake(struct pod *p);                         /* work on it later in this turn */
void pod_wake_after(struct pod *p, int64_t delay_ms); /* or sooner */
void pod_retry_later(struct pod *p);                  /* a call failed: woken after a back-off */
bool pod_retry_pending(const struct pod *p);
void pod_event(struct pod *p, enum pod_event e);
/* Ends the pod: final phase Failed. Text is copied; reason "" for none. */
void pod_fail(struct pod *p, const char *reason, const char *message);
/* The same for the node's sake, within grace_ms from now at the latest. Nothing once it has ended.
 */
void pod_disrupt(struct pod *p, int64_t grace_ms, const char *reason, const char *message);
/* The same with reason Evicted, and what it has on the node is removed. Nothing once it has ended.
 */
void pod_evict(struct pod *p, int64_t grace_ms, const char *message);
struct container *pod_container(const struct pod *p, const char *name);
struct container *pod_container_by_id(const struct pod *p, const char *id);
bool pod_any_running(const struct pod *p);
bool pod_is_stopped_by_restore(const struct pod *p); /* see kube/machine_api/restore_annotation.h */
bool pod_is_critical(const struct pod *p,
                     const struct json *spec); /* static, or of a system priority class */
struct json *pod_tree(const struct pod *p, struct arena *a); /* NULL: no object or no memory */
bool pod_has_grace_override(const struct pod *p); /* pod_disrupt or pod_evict has been called */
int64_t pod_grace_ms(const struct pod *p);
int64_t pod_kill_at_ms(const struct pod *p); /* while it is stopping: the end of that time */

#endif
