/*
 * apiserver_request_* and apiserver_response_sizes, and rest_client_* for in-process clients. A
 * request costs one lookup, which finds all counters of its resource, scope and verb.
 */
#ifndef API_REQUEST_METRICS_H
#define API_REQUEST_METRICS_H

#include "controlplane/api/request.h"
#include "kube/client/request_metrics.h"
#include "lib/base/map.h"

struct api_request_metrics { /* all zero: empty */
    struct map by_labels;
    size_t pruned_count; /* of by_labels, after the last pruning */
    struct map waits;    /* address of a request that has had to wait -> int64_t, microseconds */
    struct request_metrics in_process;
};

void api_request_metrics_done(struct api_request_metrics *m);
void api_request_metrics_waited(struct api_request_metrics *m, const struct api_request *r,
                                int64_t duration_us);
void api_request_metrics_terminated(struct api_request_metrics *m, const struct api_request *r,
                                    int status);
/* The request has ended. It counts only if it has a response. */
void api_request_metrics_add(struct api_request_metrics *m, const struct api_request *r);
/* Drops the series of custom resources that are no longer served. */
void api_request_metrics_prune(struct api_request_metrics *m, struct api *api);

/* The text has 10 KB for each resource and verb, so it is written in pieces. */
struct api_request_metrics_cursor {
    struct str *keys; /* of by_labels, at the beginning */
    size_t count, at, family;
};
/* Writes the gauges of the requests that are in progress. The cursor lives in r's arena. */
struct api_request_metrics_cursor api_request_metrics_begin(const struct api_request_metrics *m,
                                                            struct api_request *r, struct buf *out);
/* False: all is written. */
bool api_request_metrics_write_next(const struct api_request_metrics *m,
                                    struct api_request_metrics_cursor *c, struct buf *out);

#endif
