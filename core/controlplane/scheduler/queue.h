/*
 * Pods waiting for a node: the most important first, then the one that has waited longest. Once many pods
 * of one namespace wait, namespaces take turns in rounds. See sched.h for the states.
 */
#ifndef SCHED_QUEUE_H
#define SCHED_QUEUE_H

#include "controlplane/scheduler/event_series.h"
#include "controlplane/scheduler/plugin.h"

enum sched_wait {
    SCHED_ACTIVE,        /* to be tried */
    SCHED_BACKOFF,       /* something changed for it, soon after it was refused: tried when nobody else waits */
    SCHED_ERROR,         /* something went wrong: tried when its back-off is over */
    SCHED_UNSCHEDULABLE, /* until something changes that may help it, or five minutes */
    SCHED_GATED,         /* until it changes itself */
    SCHED_TAKEN,
};

struct sched_item {
    struct list link; /* when unschedulable, gated or taken */
    struct sched_crowd *crowd; /* when unschedulable */
    struct list crowd_link;
    uint64_t scouts; /* the hash of the crowd that waits for what becomes of it, or 0 */
    size_t at;        /* in its heap else */
    enum sched_wait wait;
    int64_t due_ms;   /* end of back-off */
    int64_t flush_ms; /* when unschedulable: tried whatever happened */
    uint64_t order, round;
    unsigned failures;
    int64_t first_attempt_ns, attempt_ns; /* real time; 0: it was never tried */
    struct sched_class *class;
    const struct sched_profile *profile;
    char *namespace, *name, *uid;
    char *nominated; /* node, or NULL */
    struct event_series failures_told;
};

struct sched_refusal {
    uint32_t by;   /* bit by plugin of the profile */
    uint64_t hash; /* sched_refusal_hash: of pods that share it one is tried, and the next when that one is placed */
    bool early;    /* before any node was looked at */
};

struct sched_heap {
    struct sched_item **at;
    size_t count, size;
    bool (*before)(const struct sched_item *a, const struct sched_item *b);
};

struct sched_queue {
    struct loop *loop;
    struct sched_state *state; /* holds the classes */
    struct map items;          /* uid -> struct sched_item */
    struct sched_heap active, backoff, errors;
    struct list unschedulable; /* in the order in which they are flushed */
    struct map crowds;         /* the same pods, those together that any event means the same for */
    struct list listening;     /* crowds that a change of nodes or pods may help */
    struct list deaf;          /* the others */
    struct list aside;         /* gated, taken */
    uint64_t next_order;
    uint64_t round;       /* of the active pod that was taken last */
    struct map positions; /* namespace -> the position of its next active pod, as uint64_t; while any is active */
};

void sched_queue_init(struct sched_queue *q, struct loop *l, struct sched_state *state);
void sched_queue_done(struct sched_queue *q);

/* A pod came or changed. gated: it may not be tried now. What waits already is tried again when what matters
 * of it changed. NULL: out of memory; the cache's next list brings it back. */
struct sched_item *sched_queue_add(struct sched_queue *q, const struct object *pod, struct sched_class *class,
                                   const struct sched_profile *profile, bool gated);
void sched_queue_remove(struct sched_queue *q, const char *uid);
struct sched_item *sched_queue_find(struct sched_queue *q, const char *uid);

/* The next pod to try, now taken; NULL when none is due. Valid until removed. */
struct sched_item *sched_queue_take(struct sched_queue *q, int64_t now_ms);
/* The try has found a place. */
void sched_queue_placed(struct sched_queue *q, struct sched_item *it);
/* The try ended without a place. */
void sched_queue_refused(struct sched_queue *q, struct sched_item *it, struct sched_refusal refusal);
void sched_queue_failed(struct sched_queue *q, struct sched_item *it);
/* Something changed: pods for which one of the plugins that refused them says that it may help are tried
 * again. */
void sched_queue_event(struct sched_queue *q, const struct sched_event *event);
void sched_queue_again(struct sched_queue *q, struct sched_item *it);
/* What this plugin refused is tried again. */
void sched_queue_retry(struct sched_queue *q, const struct sched_plugin *plugin, bool early_too);
/* The number of unschedulable pods of a profile that this plugin has refused. */
size_t sched_queue_refused_by(const struct sched_queue *q, const struct sched_profile *profile,
                              const struct sched_plugin *plugin);
int64_t sched_queue_wait(const struct sched_queue *q, int64_t now_ms); /* ms to the next due pod */

#endif
