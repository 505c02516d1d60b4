/*
 * Usage history of nodes and namespaces. Each API server samples the whole cluster for itself into
 * local files, so nothing is replicated and no leader is involved. Only the last samples, and the
 * last day of pods and workloads, are in memory.
 *
 *   usage.c              when to sample
 *   usage_sample.h       one measurement
 *   usage_resources.c    NodeUsage and NamespaceUsage
 *   controlplane/api/usage/history.h  storage and queries
 *   controlplane/api/usage/recent.h   pods and workloads
 */
#ifndef API_METRICS_USAGE_H
#define API_METRICS_USAGE_H

#include "controlplane/api/metrics/object_scan.h"
#include "controlplane/api/usage/history.h"

/* The client of api_front. Others who may read pod metrics must not see machines and volumes. */
#define USAGE_SAMPLER "system:serviceaccount:kube-system:horizontal-pod-autoscaler"

/* For each so many, samples are one more minute apart; the minutes between repeat the last one. */
enum { USAGE_NODES_PER_MINUTE = 1000, USAGE_PODS_PER_MINUTE = 30000 };

/* Without this call, history is off. */
int usage_start(struct api *api, struct usage_directory directory) MUST_CHECK;
void usage_free(struct api *api); /* after the requests have ended */

/* The last sample, valid for this turn of the loop; or NULL. Adds warnings to the request. */
const struct usage_sample *usage_latest(struct api_request *r);

/* NULL while history is off. */
const struct usage_recent *usage_recent_of(const struct api *api);

/* A scan that waits for history. */
struct usage_request {
    struct usage_read read; /* the caller sets the query's scope and key */
    struct object_scan *scan;
    void (*take)(struct object_scan *s, const struct usage_result *result);
};

/* Either fails the request, or calls `take` later, which must schedule the scan's next step. */
void usage_request_start(struct usage_request *u, struct str window);
void usage_request_done(struct usage_request *u); /* accepts one that is all zero */

void serve_usage(struct api_request *r);

#endif
