/* What the scheduler tells the API: writes under way, and events about pods. */
#ifndef SCHED_REPORT_H
#define SCHED_REPORT_H

#include "kube/client/client.h"
#include "controlplane/scheduler/event_series.h"
#include "controlplane/scheduler/plugin.h"

struct reports {
    struct client *client;
    struct list under_way;
    uint64_t events; /* made so far */
};

void reports_init(struct reports *r, struct client *c);
void reports_done(struct reports *r); /* cancels what is under way: no done runs any more */

/* body NULL: none. type NULL: application/json. done may be NULL: a failure is logged. Nonzero return: done
 * never runs. */
int report_send(struct reports *r, const char *method, const char *path, const char *type,
                const struct json *body, void (*done)(void *ctx, const struct client_reply *reply),
                void *ctx) MUST_CHECK;

/* A pod as events name it. */
struct report_about {
    const char *namespace, *name, *uid;
};
struct report_event {
    struct report_about about;
    const struct report_about *related; /* or NULL */
    const char *scheduler, *type, *reason, *action, *note;
};
/* Best effort. */
void report_event(struct reports *r, const struct report_event *e);
/* The same. *ret_name gets the Event's name, for mem_free, if it was sent. */
void report_named_event(struct reports *r, const struct report_event *e, char **ret_name);

/* PodScheduled=False with the node for which room was made ("": none), and the event beside it. When
 * the pod says so already, the event is only counted. */
void report_unscheduled(struct reports *r, const struct object *o, const char *scheduler, const char *reason,
                        const char *message, const char *nominated, struct event_series *series);

/* Sets status.nominatedNodeName, unless the pod has it or has changed since this version. Best effort. */
void report_nomination(struct reports *r, const struct object *o, const char *node);

/* "/api/v1/namespaces/NS/pods/NAME/SUBRESOURCE"; NULL: the arena is full. */
char *report_pod_path(struct arena *a, const struct report_about *pod, const char *subresource);

#endif
