/*
 * Stopping a container. The sequence is that of upstream's killContainer, for every reason:
 *
 *   1. The preStop hook runs, if there is a grace period.
 *   2. In a pod that stops, a sidecar waits for the containers after it (KEP-753).
 *   3. The stop signal is sent, at the latest when the grace period ends. It is sent again if
 *      that fails, as it does while the runtime restarts.
 *   4. SIGKILL follows when the grace period has ended, and two seconds or more after step 3.
 *
 * The reason belongs to the run, and decides with the exit code whether there is another. The
 * runtime stores it, so it outlasts a restart of the kubelet.
 */
#ifndef NODE_CONTAINERS_STOP_H
#define NODE_CONTAINERS_STOP_H

#include "node/kubelet/types.h"

/* The numbers are stored. */
enum stop_reason {
    STOP_NONE,
    STOP_POD, /* the pod terminates, or needs a new sandbox */
    STOP_LIVENESS_PROBE,
    STOP_STARTUP_PROBE,
    STOP_POST_START_HOOK,
    STOP_IMAGE_CHANGED,
    STOP_RESIZE,
    STOP_RESTART_ALL,
    STOP_CRI,     /* its grace period is exact: with none, there is only SIGKILL */
    STOP_SUSPEND, /* the pod starts again with the machine */
    STOP_REASONS,
};

enum stop_outcome {
    STOP_BY_EXIT_CODE,
    STOP_AS_FAILURE,  /* restartPolicy OnFailure applies, whatever the exit code */
    STOP_AND_RESTART, /* without back-off, whatever the restart policy */
};

struct container_stop {
    struct loop_timer timer;
    int64_t deadline_ms, signalled_ms;
    unsigned kills;
    bool waits_for_others, signal_failed;
};

void stop_init(struct container *c);
/* Starts the sequence if the container is running, with the grace period that its spec has for
 * that reason. */
void stop_container(struct container *c, enum stop_reason reason);
/* The same with a given grace period. A later call can shorten it, or end the waiting of step 2,
 * but the first reason stays. */
void stop_container_within(struct container *c, enum stop_reason reason, int64_t grace_ms,
                           bool waits_for_others);
/* Starts the sequence again if a restart of the kubelet has interrupted it. */
void stop_resume(struct container *c);
void stop_hook_done(struct container *c);
enum stop_outcome stop_outcome(const struct container *c); /* of its latest run */
/* SIGKILL for a run that should not exist. */
void stop_stray_run(struct container *c, const char *id);

#endif
