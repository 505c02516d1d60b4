/* rest_client_*: the requests that a process makes to the API, with client-go's names and buckets.
 */
#ifndef CLIENT_REQUEST_METRICS_H
#define CLIENT_REQUEST_METRICS_H

#include "kube/client/client.h"
#include "lib/base/metrics.h"

/* Counts by HTTP status. All zero: empty. */
struct status_counts {
    struct status_count {
        int status;
        uint64_t count;
    } *at; /* for mem_free */
    size_t size;
};

/* Without memory, the sample is lost. */
void status_counts_add(struct status_counts *c, int status);

enum { REQUEST_METHODS = 5 };

struct request_metrics { /* all zero: empty */
    struct status_counts responses[REQUEST_METHODS];
    struct histogram durations[REQUEST_METHODS];
};

void request_metrics_done(struct request_metrics *m);
/* status 0: there was no response. duration_ns -1: a watch, which is not timed. */
void request_metrics_add(struct request_metrics *m, const char *method, int status,
                         int64_t duration_ns);
void request_metrics_write(const struct request_metrics *m, struct buf *out);

/* A transport that counts the requests of another, which it never closes. */
struct counting_client {
    struct client client, *inner;
    struct request_metrics metrics;
    struct list calls;
};

/* c->client is the result; its `close` cancels what is left and frees the metrics. */
void counting_client_init(struct counting_client *c, struct client *inner);

#endif
