/* The annotation endpoints.kubernetes.io/last-change-trigger-time, from which service proxies
 * measure how long a change takes to reach them. Times are Unix milliseconds, and 0 is none. */
#ifndef CTL_SERVICES_TRIGGER_TIME_H
#define CTL_SERVICES_TRIGGER_TIME_H

#include "controlplane/controllers/services/service_pods.h"

struct trigger_time { /* of one Service; all-zero at first */
    bool taken;       /* before that, all pods are read, whether they have changed or not */
    int64_t ms;
};

/* For a pod whose backend has changed. Either backend may be NULL. */
void trigger_time_note(struct trigger_time *t, const struct backend *was, const struct backend *now,
                       const struct json *pod);
/* The earliest change of a pod's readiness since the last call, or the creation of a new Service.
 */
int64_t trigger_time_take(struct trigger_time *t, const struct json *service, bool is_new);
/* Sets or removes the annotation. */
void trigger_time_annotate(struct arena *a, struct json *object, int64_t ms);

#endif
