/* The node's own state, shared by node.c, pods.c and shutdown.c. Other modules use context.h. */
#ifndef NODE_NODE_INT_H
#define NODE_NODE_INT_H

#include "node/kubelet/context.h"
#include "node/kubelet/runtime_check.h"
#include "node/kubelet/status/host_features.h"

enum recovery_read { /* of the runtime's state */
                     READ_NONE,
                     READ_STATIC_PODS, /* before the API server has listed its pods */
                     READ_ALL_PODS,
};

enum recovery { RECOVERED_NOTHING, RECOVERED_STATIC_PODS, RECOVERED_ALL_PODS };

struct shutdown {
    void (*done)(void *ctx); /* NULL: the machine is not shutting down */
    bool graceful;
    bool planned; /* begun by node_terminate_pods */
    bool brief; /* the supervisor allows only SHUTDOWN_BRIEF_GRACE_MS */
    bool suspends; /* node_suspend_pods was called */
    bool holds_providers; /* pods of other nodes may still need them */
    bool is_waiting; /* only for that */
    bool supervised; /* node_shut_down was called */
    bool has_mounts; /* of network or CSI volumes, when it began; also if other nodes may have some */
    enum { SHUTDOWN_WORKLOADS, SHUTDOWN_PROVIDERS, SHUTDOWN_OVER } phase;
    unsigned stage;                       /* counts from 1, through all phases */
    int64_t priority, grace_ms, began_ms; /* of the current stage */
    int64_t running_ms; /* when one of its pods was last seen running */
    int64_t deadline_ms; /* until which the default stages are extended; if it suspends, the workloads' end */
    int64_t end_ms;      /* if it suspends: when it is over, whatever still runs */
    int64_t unmount_left_ms;
    struct loop_timer timer;
};

struct node_private {
    struct node shared; /* first */
    struct arena strings;
    struct cache_listener *pods_listener, *services_listener;
    enum recovery recovered;
    enum recovery_read last_read;
    bool reading;
    bool reached[NODE_MARKS];
    struct shutdown shutdown;
    struct runtime_check runtime_check;
    struct host_findings host;
    struct list failures;   /* status/failures.h */
    struct loop_timer tick; /* retries and orphans */
    struct loop_timer look; /* eviction monitoring */
    unsigned ticks;
    struct list removed; /* pods that are gone, but still referenced by a pending call */
};

static inline struct node_private *node_private(const struct node *n)
{
    return (struct node_private *)(uintptr_t)n;
}

void node_recover(struct node *n); /* resumes recovery, whatever it waits for */

#endif
