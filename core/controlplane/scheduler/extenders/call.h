/* Scheduler extender configuration, and one HTTP request to an extender. Source: kubernetes.io,
 * "kube-scheduler Configuration (v1)", Extender. */
#ifndef SCHED_EXTENDERS_CALL_H
#define SCHED_EXTENDERS_CALL_H

#include "controlplane/scheduler/class.h"
#include "lib/loop/loop.h"
#include "lib/net/http/url_client.h"

struct extenders {
    const struct json *list; /* scheduler.extenders, checked; NULL: none */
    struct loop *loop;
    struct url_client *http; /* NULL: calls fail */
    struct url_tls **tls;    /* for each of the list; NULL where it has no `ca` */
};

/* Completes one whose list, loop and http are set. After a failure, too, call extenders_done. */
int extenders_init(struct extenders *all, struct err *err) MUST_CHECK;
void extenders_done(struct extenders *all);

/* From this element of the list on, the first that has the verb ("filterVerb") and cares about such
 * pods; NULL: none. */
const struct json *extender_next(const struct json *from, const char *verb,
                                 const struct sched_class *class);
/* Whether an extender counts this resource in the scheduler's place. */
bool extenders_count(const struct json *list, const char *resource);

/* A member of a response, whose names are matched without regard to case, as Go does. */
const struct json *extender_member(const struct json *object, const char *name);

struct extender_call;
/* Either a response or why there is none, which names the extender; both last for the call. */
typedef void extender_done_fn(void *ctx, const struct json *answer, const char *failure);
/* done runs once, from the loop, unless cancelled. NULL: out of memory. */
struct extender_call *extender_call(const struct extenders *all, const struct json *extender,
                                    const char *verb, const struct json *body,
                                    extender_done_fn *done, void *ctx);
void extender_cancel(struct extender_call *c); /* accepts NULL */

#endif
