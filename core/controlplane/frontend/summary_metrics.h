/* metrics.k8s.io for a kubelet that has only upstream's endpoints
 * (kube/machine_api/foreign_node.h). */
#ifndef FRONT_SUMMARY_METRICS_H
#define FRONT_SUMMARY_METRICS_H

#include "lib/codec/json.h"

struct summary_source {
    struct str node;            /* its name, by its certificate */
    const struct json *summary; /* its /stats/summary */
    const struct json *pods;    /* its /pods; NULL: the node's own usage is wanted */
};

/* The list that our kubelet would return for the query of /usage/nodes or /usage/pods
 * (node/kubelet/server/metrics.c). What has not been measured yet is left out. NULL: the query is
 * invalid, or the arena has failed. */
struct json *summary_metrics_list(struct arena *a, const struct summary_source *from,
                                  struct str query);

#endif
