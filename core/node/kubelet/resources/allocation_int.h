/* The state behind allocation.h, for the files of this folder. */
#ifndef NODE_RESOURCES_ALLOCATION_INT_H
#define NODE_RESOURCES_ALLOCATION_INT_H

#include "node/kubelet/resources/allocation.h"
#include "node/kubelet/resources/resize.h"

struct resize { /* resize.c */
    enum resize_state state;
    char *message;
    char *limits;         /* JSON; those of the pod's cgroup; NULL: not known */
    char *own, *own_done; /* JSON; spec.resources as admitted, and as in force; NULL: none */
    struct container *refreshing;
    char **record,
        *writing;     /* while a cgroup is written: where its success is noted, and as what */
    int64_t again_ms; /* after a failure: not before */
    int64_t pending_since_ns; /* wall clock; while deferred or infeasible */
};

struct pod_allocation {
    enum qos qos;
    char cgroup[96];
    struct pod_requests requests;
    struct resize resize;
    bool storage_limited;
    unsigned storage_checks; /* ephemeral.c: pending calls */
};

struct container_allocation {
    char *resources;   /* JSON; those that it has been given (resize.h); NULL: not known */
    bool restart_due;  /* a limit that it inherits has changed, and its policy is to restart */
    bool limits_stale; /* its cgroup is to follow a change of the pod's limits or of the shared CPUs
                        */
};

#endif
