/* A container of a pod: its state machine (container.c), and its current and previous run. */
#ifndef NODE_CONTAINERS_CONTAINER_H
#define NODE_CONTAINERS_CONTAINER_H

#include "lib/codec/json_list_index.h"
#include "node/kubelet/containers/stop.h"
#include "node/kubelet/types.h"

/* What clients of the CRI have been told of a run or a sandbox (cri/events.c). */
enum cri_stage { CRI_NONE, CRI_CREATED, CRI_STARTED, CRI_STOPPED, CRI_DELETED };

enum container_kind { CONTAINER_INIT, CONTAINER_SIDECAR, CONTAINER_MAIN, CONTAINER_EPHEMERAL };

enum container_state {
    CONTAINER_IDLE,        /* not begun */
    CONTAINER_PULLING,     /* looking for or fetching the image */
    CONTAINER_PULL_FAILED, /* waits for its back-off, then again */
    CONTAINER_CREATING,    /* being made by the runtime, then started */
    CONTAINER_CREATE_FAILED,
    CONTAINER_POST_START, /* runs; its postStart hook does too */
    CONTAINER_RUNNING,
    CONTAINER_PRE_STOP, /* runs; waits for its preStop hook, or for other containers to exit */
    CONTAINER_STOPPING, /* got its stop signal; SIGKILL when the grace is over */
    CONTAINER_REAPING,  /* ended; its termination message is being read */
    CONTAINER_EXITED,
    CONTAINER_BACKOFF, /* ended; starts again when the back-off is over */
    CONTAINER_STATES,
};

struct instance {               /* one run of a container */
    char id[CONTAINER_ID_TEXT]; /* "" : there was none */
    uint32_t attempt;
    int64_t started_ns, finished_ns;
    int exit_code, signal;
    bool exited;
    bool earlier_sandbox; /* recovery found it, and it did not run in the pod's current sandbox */
    const char *reason;   /* Completed, Error, OOMKilled, ContainerCannotRun ...; static text */
    char *message;        /* termination message, or NULL */
    char *user;           /* LinuxContainerUser as JSON, or NULL */
    bool log_read;        /* a current kubectl prints the log before it attaches */
    enum cri_stage stage;
    enum stop_reason stop_reason;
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
    char *image_config;          /* JSON; only while creating */
    struct env_files *env_files; /* only while creating */
    bool never_ran;              /* starting failed: exit code 128 */
    bool repeats; /* an init container that has succeeded, and runs again in a new sandbox */
    uint32_t
        resumed_attempt; /* the latest run that only a suspension has made necessary; 0: none */
    int stop_signal;
    struct container_stop stop;
    int64_t pull_at_ms;    /* in PULL_FAILED: the time of the next try */
    int64_t pull_delay_ms; /* next back-off of the image */
    int64_t crash_delay_ms;
    struct loop_timer timer;
    struct usage_reading usage[2];          /* snapshot.c: the one before the last, the last */
    int64_t entered_ms;                     /* its state */
    void (*refreshed)(struct container *c); /* see container_refresh; or NULL */
    struct action *hook;
    struct container_probes *probes;         /* probes/probes.h */
    struct container_allocation *allocation; /* resources/allocation.h */
};

/* pod.c */
const char *container_list(const struct container *c); /* of the spec: "containers", ... */
/* The container's entry there. */
struct json *container_spec(const struct json *spec, const struct container *c);
struct json *step_container(const struct step *s, const struct container *c); /* of s->spec */

/* The same for a loop over a pod's containers. Set `spec`, and zero the rest. */
struct container_specs {
    const struct json *spec;
    struct json_list_index init, main, ephemeral;
};
struct json *container_specs_get(struct container_specs *x, const struct container *c);
void container_specs_done(struct container_specs *x);
#define CLEANUP_CONTAINER_SPECS __attribute__((cleanup(container_specs_done)))

/* container.c */
struct container *pod_container_new(struct pod *p, const char *name,
                                    enum container_kind kind); /* NULL: out of memory */
void pod_container_free(struct container *c);
/* From IDLE: looks for the image, makes and starts. */
void container_begin(struct container *c);
/* In PULLING: calls `next` once the pod's ConfigMaps, Secrets and their volumes are current, or the
 * API server has failed to respond. Until then, each sync of the pod calls container_resume. */
void container_refresh(struct container *c, void (*next)(struct container *c));
void container_resume(struct container *c);
void container_enter(struct container *c, enum container_state state); /* asserts that it may */
void container_ended(struct container *c, const struct runtime_exit *e);
void container_lost(struct container *c); /* its sandbox died */
/* After recovery: what the API remembers as running and the runtime does not know has ended. */
void container_settle(struct container *c, bool sandbox);
/* What the runtime reports when its state is read; what is known already changes nothing. */
void container_adopt(struct container *c, const char *id, uint32_t attempt, const char *image_id,
                     enum runtime_container_state state, const struct runtime_exit *e);
enum { CONTAINER_MAX_BACKOFF_S = 300 }; /* the default */
/* After EXITED: IDLE again at once or when the back-off is over. */
void container_restart(struct container *c);
bool container_alive(const struct container *c);   /* a process may be running */
bool container_running(const struct container *c); /* it runs and is to go on running */
bool container_waiting(const struct container *c); /* between two runs, or before the first */
void container_wait_reason(struct container *c, const char *reason, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
void container_wait_for(struct container *c, enum container_state state, int64_t delay_ms);
void container_now_running(struct container *c);
void container_instance_clear(struct instance *i);

/* termination.c: reads the termination message of the instance that ended, then calls done. */
void termination_read(struct container *c, void (*done)(struct container *c));
/* "<pod_log_dir>/<container>/<attempt>.log" in the arena. */
const char *container_log_path(struct arena *a, const struct container *c, uint32_t attempt);

/* image.c: ends in container_create, or in PULL_FAILED. */
void container_pull(struct container *c);
/* In PULLING, when a call has come back. False, and IDLE again: the pod was stopped meanwhile. */
bool container_still_wanted(struct container *c);
/* From PULL_FAILED: shows ImagePullBackOff and waits on; false when it is time for another try. */
bool container_pull_backoff(struct container *c);

/* create.c: the container is made and started; ends in RUNNING, CREATE_FAILED or EXITED. */
void container_create(struct container *c);
/* That of a CRI pod is IDLE again once it is made, until this. */
int container_launch(struct container *c) MUST_CHECK;

#endif
