/*
 * DRA allocator: assigns devices to all ResourceClaims of a pod on one node, by a backtracking
 * search with a step limit.
 */
#ifndef SCHED_DEVICES_ALLOCATE_H
#define SCHED_DEVICES_ALLOCATE_H

#include "controlplane/scheduler/devices/counters.h"

enum { ALLOCATE_OF_POD = 256, ALLOCATE_OPTIONS = 8 };

struct pod_claim {
    struct pod_claim *next;
    const struct json *tree; /* without a uid: it is to be created */
    struct json *allocation; /* that is to be written; NULL: it has one, or no node is chosen yet */
};

/* A device for a request, and what it then consumes. */
struct assignment {
    const struct device_request *device_request;
    const struct candidate *candidate;
    struct consumption *counters, *capacity;
};

/* A request's `exactly`, or one of its `firstAvailable`. */
struct device_request_option {
    const char *name; /* "request" or "request/subrequest" */
    const struct json *spec, *class;
    struct cel_program **selectors; /* the class's, then its own; ends with NULL */
    /* On the node that is looked at: */
    bool looked;
    struct assignment *fitting;
    size_t fitting_count, needed;
};

/* A request of a claim that is not allocated. Those of one claim follow each other. */
struct device_request {
    struct device_request *next;
    const struct pod_claim *claim;
    const char *name;
    struct device_request_option options[ALLOCATE_OPTIONS];
    size_t option_count, chosen;
};

struct assignments {
    struct assignment at[ALLOCATE_OF_POD];
    size_t count;
};

/* Sets the option's class, by its name, and compiles the selectors. */
int device_option_read(const struct inventory *v, struct arena *a, const char *name,
                       struct device_request_option *o, struct err *err) MUST_CHECK;
/* Errors of both are reasons for the pod's event. */
int device_requests_read(const struct inventory *v, struct arena *a, const struct pod_claim *claims,
                         struct device_request **ret_first, struct err *err) MUST_CHECK;
/* Fills assignments, which point into the arena, and sets each demand's `chosen`.
 * -E_INVALID: a selector has failed, which is an error in the claim or its class. */
int allocate(struct inventory *v, struct arena *a, struct device_request *device_requests,
             const struct sched_node *node, struct assignments *assignments,
             struct err *err) MUST_CHECK;
/* How many devices of the class a node reaches, and how many of them are in use. None if a selector
 * fails. */
struct device_count {
    int64_t all, used;
};
struct device_count devices_of_class(struct inventory *v, const char *class,
                                     const struct sched_node *node);
/* The claim's status.allocation; it shares nothing with the assignments. */
struct json *allocation_new(struct arena *a, const struct pod_claim *claim,
                            const struct assignments *assignments, const char *node,
                            int64_t now_us);
/* Whether a constraint or configuration is about the demand's chosen option. */
bool device_request_is_named(const struct device_request *d, const struct json *by);

#endif
