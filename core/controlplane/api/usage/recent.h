/*
 * The last day of each pod, workload and namespace, in memory only: an hour by the minute, and 24
 * hours by the quarter. A series has a fixed size, whatever the length of its key.
 *
 * Each sample of the cluster is one round: usage_recent_begin, usage_recent_add for each pod that
 * is scheduled and not finished, and usage_recent_end. A pod's series ends with the pod. Others
 * stay for a day without pods, as between the runs of a CronJob, while their object exists and
 * there is room.
 */
#ifndef API_USAGE_RECENT_H
#define API_USAGE_RECENT_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

enum {
    RECENT_SERIES_MAX = 4096,
    RECENT_SERIES_PER_NAMESPACE = 1024, /* with pods */
    RECENT_IDLE_SERIES_MAX = 128,       /* without pods */
};

struct usage_recent { /* all zero is empty */
    struct map series;
    uint64_t round;
    int64_t time_s; /* of this round */
    bool limited;   /* something has found no room in it */
    int64_t last_s; /* of the last round that has ended; or 0 */
};

struct recent_pod {
    struct str namespace_key, workload_key, key;  /* of its series; the last two may be equal */
    struct str namespace_object, workload_object; /* their keys in the store; empty: unknown */
    struct str uid;
    int64_t created_s;
    bool measured;    /* its node has reported; else only the keys count */
    bool has_traffic; /* that report has received_bytes and sent_bytes */
    double cpu_millicores, memory_bytes;
    int64_t received_bytes, sent_bytes, restarts; /* since the pod began */
};

void usage_recent_done(struct usage_recent *h);
/* A round that is not ended records nothing. */
void usage_recent_begin(struct usage_recent *h, int64_t time_s);
/* What is beyond a limit gets no series. -E_NOMEM. */
int usage_recent_add(struct usage_recent *h, const struct recent_pod *pod) MUST_CHECK;
void usage_recent_end(struct usage_recent *h, bool (*exists)(void *ctx, struct str object),
                      void *ctx);

/* A UsageHistory of the last hour or day; NULL if there is no such series. */
struct json *usage_recent_history(const struct usage_recent *h, struct arena *a, struct str key,
                                  bool whole_day, int64_t now_s);

#endif
