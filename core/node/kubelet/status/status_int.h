/* The state behind status.h, and what status.c, status_pod.c and status_containers.c share. */
#ifndef NODE_STATUS_STATUS_INT_H
#define NODE_STATUS_STATUS_INT_H

#include "node/kubelet/status/status.h"

/* status_pod.c, status_containers.c */
struct json *status_build(struct step *s);
void status_put_containers(struct step *s, struct json *status);
/* Adds POD_SHUTDOWN_RESTARTS to a patch of the pod, if its status shows more such restarts. */
void status_put_shutdown_restarts(struct step *s, struct json *patch);
const char *status_phase(struct step *s);
void status_recall_containers(struct pod *p, const struct json *status);

enum status_condition {
    CONDITION_READY_TO_START,
    CONDITION_INITIALIZED,
    CONDITION_READY,
    CONDITION_CONTAINERS_READY,
    CONDITION_SCHEDULED,
    CONDITION_RESIZE_PENDING,
    CONDITION_RESIZING,
    CONDITION_DISRUPTED,
    CONDITION_RESTARTING,
    CONDITIONS,
};
const char *status_condition_name(enum status_condition c);

enum { CONTAINER_ID_PREFIX = sizeof "keelson://" - 1 };

enum condition_value { CONDITION_UNSET, CONDITION_FALSE, CONDITION_TRUE };

struct pod_status {
    struct {
        enum condition_value value;
        int64_t since_ns; /* lastTransitionTime */
    } conditions[CONDITIONS];

    uint64_t hash;            /* of what the API server has accepted; 0: nothing */
    uint64_t sending;         /* the same of the pending or last patch */
    int64_t seen;             /* resourceVersion of the object that was compared with it last */
    struct client_call *call; /* NULL: no patch is pending */
    bool dirty;               /* the timer has expired, and the pod has not been synced since */
    bool running;             /* the pending or last patch says Running */
    bool start_counted;       /* in the kubelet's metrics */
    bool conditions_only; /* the whole status was just rejected: the next or pending patch has only
                             these */
    int64_t retry_ms;
    struct loop_timer timer;
    struct loop_timer rejected; /* armed while the API server lacks a status that it has rejected */
};

#endif
