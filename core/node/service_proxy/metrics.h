/* kubeproxy_*, with kube-proxy's names and buckets. One sync covers both IP families. */
#ifndef PROXY_METRICS_H
#define PROXY_METRICS_H

#include "lib/base/metrics.h"
#include "lib/loop/loop.h"

enum proxy_change { PROXY_SERVICE_CHANGE, PROXY_ENDPOINTS_CHANGE, PROXY_CHANGES };
enum { PROXY_ARRIVALS = 16 };

/* When changes of endpoints arrived. Once it is full, the last element takes all further ones. */
struct proxy_arrivals {
    struct {
        int64_t at_ns;
        uint64_t changes;
    } at[PROXY_ARRIVALS];
    size_t count;
};

struct proxy_metrics { /* set `loop`, and zero the rest */
    struct loop *loop;
    uint64_t changes[PROXY_CHANGES], pending[PROXY_CHANGES], failures;
    struct proxy_arrivals waiting, syncing;
    int64_t began_ns, queued_ns, synced_ns; /* real time */
    struct histogram all, full, partial, programming;
};

void proxy_metrics_queued(struct proxy_metrics *m);
void proxy_metrics_changed(struct proxy_metrics *m, enum proxy_change what);
/* A sync begins, with all changes so far. */
void proxy_metrics_begin(struct proxy_metrics *m);
/* After a failure, its changes are part of the next one. */
void proxy_metrics_end(struct proxy_metrics *m, bool full, bool failed);
void proxy_metrics_write(const struct proxy_metrics *m, struct buf *out);

/* ---- proxy.c ---- */
struct proxy;
void proxy_write_metrics(const struct proxy *p, struct buf *out);

#endif
