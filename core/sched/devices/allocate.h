/*
 * Devices for all claims of a pod on one node: a search with backtracking and a bound on its steps.
 * Not allocated, and named in the refusal: devices that consume counters, allow multiple
 * allocations or have binding conditions.
 */
#ifndef SCHED_DEVICES_ALLOCATE_H
#define SCHED_DEVICES_ALLOCATE_H

#include "sched/devices/inventory.h"

enum { ALLOCATE_OF_CLAIM = 32, ALLOCATE_OF_POD = 256, ALLOCATE_OPTIONS = 8 };

struct pod_claim {
    struct pod_claim *next;
    const struct json *tree;
    struct json *allocation; /* that is to be written; NULL: it has one, or no node is chosen yet */
};

/* A request's `exactly`, or one of its `firstAvailable`. */
struct demand_option {
    const char *name; /* "request" or "request/subrequest" */
    const struct json *spec, *class;
    struct cel_program **selectors; /* the class's, then its own; ends with NULL */
    /* On the node that is looked at: */
    bool looked;
    struct offer **fitting;
    size_t fitting_count, needed;
};

/* A request of a claim that is not allocated. Those of one claim follow each other. */
struct demand {
    struct demand *next;
    const struct pod_claim *claim;
    const char *name;
    struct demand_option options[ALLOCATE_OPTIONS];
    size_t option_count, chosen;
};

struct picks {
    struct pick {
        const struct demand *demand;
        const struct offer *offer;
    } at[ALLOCATE_OF_POD];
    size_t count;
};

/* Errors of both are reasons for the pod's event. */
int demands_read(const struct inventory *v, struct arena *a, const struct pod_claim *claims,
                 struct demand **ret_first, struct err *err) MUST_CHECK;
/* Fills picks, which point into the arena, and sets each demand's `chosen`. */
int allocate(struct inventory *v, struct arena *a, struct demand *demands,
             const struct sched_node *node, struct picks *picks, struct err *err) MUST_CHECK;
/* The claim's status.allocation; it shares nothing with the picks. */
struct json *allocation_new(struct arena *a, const struct pod_claim *claim,
                            const struct picks *picks, const char *node);
/* Whether a constraint or configuration is about the demand's chosen option. */
bool demand_is_meant(const struct demand *d, const struct json *by);

#endif
