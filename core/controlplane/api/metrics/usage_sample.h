/*
 * One measurement of all nodes and namespaces. It is a cost allocation (metrics/costs.h) in an
 * internal request, so it works in bounded steps and sends one request to each kubelet.
 */
#ifndef API_METRICS_USAGE_SAMPLE_H
#define API_METRICS_USAGE_SAMPLE_H

#include "controlplane/api/request.h"
#include "controlplane/api/usage/recent.h"
#include "controlplane/api/usage/table.h"

struct usage_volume {
    struct usage_volume *next;
    struct str name; /* of the PersistentVolumeClaim */
    int64_t time_s;
    int64_t used_bytes, capacity_bytes;
    int64_t directory_bytes; /* negative: unknown */
};

struct usage_current {
    int64_t time_s;          /* up to 5 minutes before the sample's, if that could not measure it */
    double of[USAGE_VALUES]; /* without costs */
    int64_t disk_capacity_bytes, cpu_ns, up_ns; /* of a node */
    int64_t unmeasured_pods;                    /* of a namespace */
    struct usage_volume *volumes;
};

struct usage_sample {
    struct arena arena;
    int64_t time_s;
    struct map current; /* a key of table.h -> struct usage_current */
    struct buf rows;    /* for history (record.h) */
    size_t excess_rows;
    size_t nodes, pods;
    size_t queried_nodes, measured_nodes; /* if none was measured, the sample has no rows */
};

/* Takes the sample over. NULL: out of memory. */
typedef void usage_sample_fn(void *ctx, struct usage_sample *sample);

/* done runs once, from the loop, unless api_request_cancel ends the request. previous (or NULL)
 * and recent, to which it adds a round, must live until then. Returns NULL if out of memory. */
struct api_request *usage_sample_take(struct api *api, const struct usage_sample *previous,
                                      struct usage_recent *recent, usage_sample_fn *done,
                                      void *ctx);
/* The key in recent.h of a subject of costs_workload_of, or with an empty one of the namespace. */
struct str usage_recent_key(struct arena *a, struct str namespace_uid, struct str subject);
void usage_sample_free(struct usage_sample *sample); /* accepts NULL */
/* Whether a Node is Ready, and a kubelet has published its port. */
bool usage_node_can_report(const struct json *node);

#endif
