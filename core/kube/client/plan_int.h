/* What write_plan.c (collecting writes) and controller.c (performing them) share. */
#ifndef CLIENT_PLAN_INT_H
#define CLIENT_PLAN_INT_H

#include "lib/base/map.h"
#include "kube/client/controller.h"
#include "kube/client/event_recorder.h"

struct sent;

struct plan_write { /* in the reconcile's arena */
    struct plan_write *next;
    const char *method, *path, *content_type;
    struct str body;
    const struct cache *seen;
    unsigned tolerate;
    bool after_barrier, may_be_refused;
    const char *uid, *namespace, *name; /* delete: what must vanish */
    struct sent *sent;                  /* while under way */
    /* Recorded when this write has succeeded or failed; the latter's message is a prefix. */
    const struct plan_event *done_event, *failed_event;
};

struct plan_event { /* in the reconcile's arena */
    struct plan_event *next;
    struct api_event event;
    bool always; /* see plan_event_always */
};

struct plan {
    struct arena *arena;
    struct plan_write *first, *last;
    struct plan_event *first_event, *last_event; /* recorded when all writes have succeeded */
    const struct plan_event *failed_event;       /* see plan_report_failures */
    void (*on_failure)(void *ctx, const char *key);
    bool failed, barrier;
    int64_t requeue_ms;
    int64_t now_ns;
    const char *failed_method, *failure; /* of the key's last plan, or NULL */
    bool transient;                      /* likewise */
};

void plan_init(struct plan *p, struct arena *a, int64_t now_ns);

#endif
