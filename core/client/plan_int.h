/* What write_plan.c (collecting writes) and controller.c (performing them) share. */
#ifndef CLIENT_PLAN_INT_H
#define CLIENT_PLAN_INT_H

#include "base/map.h"
#include "client/controller.h"

struct sent;

struct plan_write { /* in the reconcile's arena */
    struct plan_write *next;
    const char *method, *path, *content_type;
    struct str body;
    const struct cache *seen;
    unsigned tolerate;
    bool after_barrier;
    const char *uid, *namespace, *name; /* delete: what must vanish */
    struct sent *sent;                  /* while under way */
    struct plan_write *done_event;      /* sent when this write has succeeded */
    const struct plan_complaint *complaint;
};

struct plan_complaint { /* an Event to be made when a write fails: "PREFIX: what the API said" */
    const struct json *about;
    const char *reason, *component, *prefix;
};

struct plan {
    struct arena *arena;
    struct plan_write *first, *last;
    struct plan_write *first_event, *last_event; /* performed behind all writes */
    struct plan_write *first_told, *last_told;   /* due, whatever becomes of the rest */
    bool failed, barrier;
    int64_t requeue_ms;
    int64_t now_ns;
    unsigned events;
    const char *failed_method, *failure; /* of the key's last plan, or NULL */
};

/* Appends the events behind a barrier. Once, after the reconcile. */
void plan_close(struct plan *p);
/* A write has an answer: what is to be told of it becomes due. failure: NULL when it succeeded. */
void plan_tell(struct plan *p, const struct plan_write *w, const char *failure);
/* What is due, now a part of the plan's writes. */
struct plan_write *plan_take_told(struct plan *p);
void plan_init(struct plan *p, struct arena *a, int64_t now_ns);

#endif
