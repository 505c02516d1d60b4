/*
 * Cost allocation: the current hourly cost of the cluster, attributed to its workloads. A container
 * is charged the larger of its request and its usage, at its node's prices; the rest of a node is
 * idle cost.
 *
 *   nodes -> usage (costs_usage.c) -> volumes -> pods -> idle and shared -> response
 * (costs_reply.c)
 *
 * Source: the OpenCost Specification.
 */
#ifndef API_METRICS_COSTS_H
#define API_METRICS_COSTS_H

#include "api/metrics/object_scan.h"
#include "base/map.h"
#include "client/client.h"
#include "codec/selector.h"

#define COST_GIB (1024.0 * 1024 * 1024)

enum cost_part {
    COST_CPU,
    COST_MEMORY,
    COST_GPU,
    COST_STORAGE,
    COST_SHARED,
    COST_IDLE,
    COST_TOTAL,
    COST_PARTS
};
enum { COST_OF_NODES = COST_GPU + 1, COST_PRICED = COST_STORAGE + 1 };
extern const char *const cost_part_names[COST_PARTS];

enum cost_by { COST_BY_NAMESPACE, COST_BY_WORKLOAD, COST_BY_NODE, COST_BY_LABEL };

enum cost_family {
    COST_NODE_PRICE,                                   /* one for each part of a node */
    COST_ALLOCATION = COST_NODE_PRICE + COST_OF_NODES, /* likewise */
    COST_NODE_TOTAL = COST_ALLOCATION + COST_OF_NODES,
    COST_NODE_GPUS,
    COST_VOLUME_PRICE,
    COST_VOLUME_ALLOCATION,
    COST_ROW,
    COST_UNMEASURED,
    COST_FAMILIES
};

struct cost_row {
    struct str name;
    double of[COST_PARTS];
    int64_t pods;
};

struct cost_node {
    struct cost_node *next;
    struct costs *costs;
    struct str name;
    double price[COST_OF_NODES], unused[COST_OF_NODES];
    bool ready, measured;
    struct client_call *call;
};

/* What the maps and lists hold is in the request's arena. */
struct costs {
    struct object_scan object_scan;
    bool as_metrics;
    enum cost_by by;
    struct str by_text, label;
    struct selector pods;      /* with terms, idle and shared parts are left out */
    const struct json *prices; /* `costs` of keelson.yaml */
    struct map nodes, rows;    /* by name */
    struct map claims;         /* "NAMESPACE/NAME" -> struct cost_volume */
    struct map use;            /* "NAMESPACE/POD/CONTAINER" -> double[COST_OF_NODES] */
    struct cost_node *first_node;
    struct cost_volume *first_volume;
    struct cost_row shared;

    struct list link; /* on api->measuring */
    struct cost_node *unasked;
    size_t asking;
    struct loop_timer patience;
    object_scan_step_fn *measured;

    struct cost_row **sorted;
    size_t written;
    struct buf list;
};

/* costs.c: fills the rows, then takes the step costs_reply. */
object_scan_step_fn costs_count, costs_reply;
/* A zeroed value under a key of one of the maps. NULL: the scan has failed. */
void *costs_add(struct costs *c, struct map *m, struct str key, size_t size_bytes);
/* Cores, GiB and GPUs of a ResourceList. */
void costs_amounts(const struct json *list, double ret[COST_OF_NODES]);

/* Asks the nodes that are ready, for a few seconds at most. */
void costs_usage_measure(struct costs *c, object_scan_step_fn *then);
void costs_usage_cancel(struct costs *c);
const double *costs_usage_of(struct costs *c, const struct json *pod,
                             const struct json *container); /* or NULL */

#endif
