/*
 * The time limits of a shutdown that the kubelet and the supervisor share. The kubelet's part is
 * in node/kubelet/shutdown.c: workloads, their volumes, then the pods that may serve volumes.
 */
#ifndef PORT_SHUTDOWN_H
#define PORT_SHUTDOWN_H

#include <stdbool.h>
#include <stdint.h>

enum {
    /* Between SIGTERM and SIGKILL without graceful node shutdown. Many pods ignore SIGTERM. */
    SHUTDOWN_BRIEF_GRACE_MS = 4 * 1000,
    SHUTDOWN_REPORT_MS = 3 * 1000,   /* after a stage's grace period, for the kill and the status */
    SHUTDOWN_UNMOUNT_MS = 20 * 1000, /* of waiting for volumes, in all stages together */
    /* For the pods' own grace periods, in all stages together, if keelson.yaml sets no stages: */
    SHUTDOWN_PLANNED_MS = 30 * 60 * 1000,  /* before the machine agent turns to the supervisor */
    SHUTDOWN_UNPLANNED_MS = 5 * 60 * 1000, /* once the supervisor waits, as in a rollback */
};

/* For pods that are stopped gracefully, and start again with the machine. */
struct suspend_request {
    int64_t within_ms;
    bool
        holds_providers; /* while time allows: other nodes may still use their storage or network */
};

enum suspend_progress { SUSPEND_WORKLOADS, SUSPEND_PROVIDERS, SUSPEND_DONE };

/* The longest that the supervisor has to wait for the kubelet. stages_ms: of its stages, or 0
 * without graceful shutdown. */
static inline uint64_t shutdown_limit_ms(uint64_t stages_ms)
{
    return SHUTDOWN_UNMOUNT_MS +
           (stages_ms ? 2 * stages_ms : SHUTDOWN_BRIEF_GRACE_MS + SHUTDOWN_REPORT_MS);
}

#endif
