/*
 * Cost allocation: the current hourly cost of the cluster, attributed to its workloads. A container
 * is charged the larger of its request and its usage, at its node's prices; the rest of a node is
 * idle cost.
 *
 *   nodes -> usage (costs_usage.c) -> volumes -> pods -> idle and shared -> response
 * (costs_reply.c)
 *
 * With a time window, the rows come from usage history instead (usage.h).
 *
 * Source: the OpenCost Specification.
 */
#ifndef API_METRICS_COSTS_H
#define API_METRICS_COSTS_H

#include "controlplane/api/metrics/object_scan.h"
#include "controlplane/api/metrics/usage.h"
#include "kube/client/client.h"
#include "lib/base/map.h"
#include "lib/codec/selector.h"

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

/* One grouping of the costs. A scan can fill several. */
struct cost_view {
    struct cost_view *next;
    enum cost_by by;
    struct map rows; /* by name */
    struct cost_row shared;
    struct cost_row *pod_row; /* of the pod that is being charged */
};

/* For usage samples. Kubelets then report their machine and volumes too, and get more time. */
struct cost_observer {
    bool (*should_query)(const struct json *node);
    void (*report)(struct costs *c, const struct cost_node *n, const struct json *pod_metrics);
    void (*pod)(struct costs *c, const struct cost_node *n, const struct json *pod);
};

/* What the maps and lists hold is in the request's arena. */
struct costs {
    struct object_scan object_scan;
    bool as_metrics;
    struct cost_view view;
    const struct cost_observer *observer; /* or NULL */
    object_scan_step_fn *allocated;
    struct str by_text, label;
    struct selector pods;      /* with terms, idle and shared parts are left out */
    const struct json *prices; /* `costs` of keelson.yaml */
    struct map nodes;          /* by name */
    struct map claims;         /* "NAMESPACE/NAME" -> struct cost_volume */
    struct map use;            /* "NAMESPACE/POD/CONTAINER" -> double[COST_OF_NODES] */
    struct cost_node *first_node;
    struct cost_volume *first_volume;

    struct list link; /* on api->measuring */
    struct cost_node *unasked;
    size_t asking;
    struct loop_timer patience;
    object_scan_step_fn *measured;
    bool measuring;

    struct str window; /* empty: the current costs */
    struct usage_request history;
    int64_t sampled_minutes;

    struct cost_row **sorted;
    size_t written;
    struct buf list;
};

/* Reads the nodes and queries their kubelets. */
void costs_measure(struct costs *c, object_scan_step_fn *then);
/* After that: fills the views, then takes the step `allocated`. */
object_scan_step_fn costs_allocate;
void costs_done(struct costs *c);
/* Never NULL: a scan that has failed counts into a row that nobody will see. */
struct cost_row *costs_row(struct costs *c, struct cost_view *view, struct str name);
/* A zeroed value under a key of one of the maps. NULL: the scan has failed. */
void *costs_add(struct costs *c, struct map *m, struct str key, size_t size_bytes);
/* "NAMESPACE:KIND:NAME" of a pod's topmost controller, or of itself. In the scan's scratch arena.
 */
struct str costs_workload_of(struct object_scan *s, const struct json *pod, struct str ns);
/* Cores, GiB and GPUs of a ResourceList. */
void costs_amounts(const struct json *list, double ret[COST_OF_NODES]);

/* Asks the nodes that are ready, with a time limit, then takes the step `measured`. */
object_scan_step_fn costs_usage_measure;
void costs_usage_cancel(struct costs *c);
const double *costs_usage_of(struct costs *c, const struct json *pod,
                             const struct json *container); /* or NULL */

#define COST_ANNOTATION "costs.keelson.dev/"
/* The value of such an annotation, which is terminated. False: it is no price. */
bool costs_price_parse(struct str text, double *ret_price);

#endif
