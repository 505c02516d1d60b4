/*
 * What a plugin of the scheduler is: upstream's Scheduling Framework with its extension points, one
 * file a plugin in plugins/, and the profiles in profile.h.
 *
 *   enqueue -> pre_filter -> filter (each node) -> pre_score -> score (each node that passed) -> normalise
 *           -> reserve -> pre_bind (may wait for the API) -> the pod is bound
 *
 * A plugin decides and never writes to the API, except in post_filter and pre_bind.
 * Any function may be NULL.
 *
 * Source: kubernetes.io, "Scheduling Framework".
 */
#ifndef SCHED_PLUGIN_H
#define SCHED_PLUGIN_H

#include "controlplane/scheduler/state.h"

enum { SCHED_SCORE_MAX = 100, SCHED_PLUGINS = 24 };
enum { SCHED_REASON = 352 };   /* bytes; it holds the longest name of a resource or an object */
enum { SCHED_MESSAGE = 2048 }; /* bytes of a failure's message */

enum sched_verdict {
    SCHED_YES,
    SCHED_SKIP,  /* of pre_filter: this pod is none of its business, but for scores; of pre_score: no scores */
    SCHED_NO,    /* not now; less important pods in the way may be the cause */
    SCHED_NEVER, /* nor would it help to end other pods */
};

/* What may have changed since a pod was refused. */
enum sched_change {
    SCHED_NODE_CHANGED = 1, /* it came, or its labels, taints, data disks, features, allocatable or spec.unschedulable changed */
    SCHED_POD_REMOVED = 2,  /* a placed pod went, ended or asks for less */
    SCHED_POD_PLACED = 4,   /* or the labels of a placed one changed */
    SCHED_POD_CHANGED = 8,  /* the waiting pod itself */
    SCHED_NODE_GONE = 16,   /* a node was deleted, or a pod that was left on such a node */
};

struct sched_event {
    enum sched_change change;
    const struct sched_node *node;   /* NULL for SCHED_POD_CHANGED and SCHED_NODE_GONE */
    const struct sched_class *class; /* of the pod that went or was placed, else NULL */
};

struct sched_plugin;

/* What a plugin may use beyond the cycle. */
struct sched_host {
    struct client *client;
    struct cache_set *caches;
    struct sched_state *state;
    const struct zone_files *zones; /* for device selectors; may be NULL */
    const struct json *extenders; /* as configured, or NULL */
    /* Something changed outside of nodes and pods: what this plugin refused is tried again;
     * early_too: also what its pre_filter did. */
    void (*retry)(struct sched_host *host, const struct sched_plugin *plugin, bool early_too);
    bool (*retry_pod)(void *host, struct object *pod); /* whoever refused it; fits cache_index_each */
    struct inventory *devices; /* devices/inventory.h keeps it here for all profiles */
};

struct sched_pod {
    const char *namespace, *name, *uid;
    struct sched_class *class;
};

/* A plugin's part in one cycle: what it is given each time it is called. */
struct sched_part {
    const struct sched_plugin *plugin;
    struct sched_cycle *cycle;
    void *self; /* from `start` */
    const struct json *args; /* as `start` got them */
    void *data; /* the plugin's own, for this cycle; in the cycle's arena */
    int64_t weight;
    bool skipped;         /* pre_filter said SCHED_SKIP: nothing but scores is asked */
    bool filters, scores;
    size_t refusals;  /* of nodes */
    size_t key_bytes; /* of sched_cycle.key, up to and with this part */
    uint64_t digest;  /* of the same parts */
};

/* What the extenders say of one node for one pod. */
struct sched_opinion {
    struct list link;
    const char *node;
    bool fits;
    const char *reason;         /* why not, or NULL */
    const struct json *kept_by; /* the last extender that let it pass */
    int64_t score;
    struct json *victims; /* uids; NULL: no room is to be made here */
    size_t violations;    /* of budgets, by them */
};

/* A cycle that comes to a question that is TO_ASK writes it down, makes it ASKING and decides nothing. */
enum sched_question { SCHED_NO_SAY, SCHED_TO_ASK, SCHED_ASKING, SCHED_ANSWERED };

struct sched_advice {
    enum sched_question nodes, victims;
    struct arena arena;
    struct list opinions;
    struct map by_node;
    bool refused; /* a node that would have done was turned down, or not asked about */
};

/* One try to place one pod. Lives until the pod is bound or has come back. */
struct sched_cycle {
    struct sched_state *state;
    struct sched_pod pod;
    struct arena *arena;           /* of the cycle */
    struct sched_reasons *reasons; /* what sched_reason counts into; NULL: nobody asks why */
    const char *refused;           /* pre_filter's reason */
    const char *error;             /* see sched_error */
    uint32_t refused_by;           /* bit by part: who said no or never */
    struct sched_node **only;      /* when narrowed: the nodes worth a look */
    size_t only_count;
    uint32_t narrowed_by;
    const char *narrowed_for;      /* the reason of the other nodes, or NULL */
    struct str key;                /* the basis of the first `keyed` parts, once it was needed */
    size_t keyed;
    size_t asked;                  /* so many parts filter; all, but while a sieve is filled */
    size_t local_end, shared_from; /* the parts before the first filter that is not local; the next that filters */
    size_t last_refusal;           /* the part that refused a node last */
    size_t percent;                /* of its profile */
    struct sched_advice *advice;   /* NULL: no extender has a say */
    struct binding *binding;       /* once a node is chosen */
    struct sched_part parts[SCHED_PLUGINS];
    size_t part_count;
};

struct sched_plugin {
    const char *name; /* upstream's, as in KubeSchedulerConfiguration */
    int64_t weight;   /* of its score in the default profile */
    unsigned changes; /* enum sched_change: what can turn its no into a yes */
    /* Its filter and score depend only on the pod's class, and on what cannot change without a sched_state_touch of
     * that node. Unless it normalises, its pre_score depends only on the class. */
    bool local;

    /* Once for a profile, before any pod; and once at its end. Makes caches, listens, reads the arguments
     * of its profile (pluginConfig; NULL: none). Errors name the argument. */
    int (*start)(struct sched_host *host, const struct json *args, void **ret_self, struct err *err);
    void (*stop)(void *self);

    /* Whether a pod may be tried at all. Otherwise it waits silently for a change of itself. */
    bool (*enqueue)(const struct json *pod);

    /* Looks at the pod once. SCHED_NEVER refuses it on all nodes, with a reason, until the plugin calls a retry. */
    enum sched_verdict (*pre_filter)(struct sched_part *p);
    enum sched_verdict (*filter)(struct sched_part *p, const struct sched_node *node);
    /* Lets filter's answers be kept (filter_cache.h). Writes to key all of the pod that they depend on, and returns a
     * digest of all else that can change them without a sched_state_touch of the node. */
    uint64_t (*basis)(struct sched_part *p, struct buf *key);

    /* No node will do, even by preemption, and its filter refused some. */
    void (*post_filter)(struct sched_part *p);

    enum sched_verdict (*pre_score)(struct sched_part *p, struct sched_node *const *nodes, size_t count);
    int64_t (*score)(struct sched_part *p, const struct sched_node *node);
    /* Brings raw scores to 0 … SCHED_SCORE_MAX. NULL: they are. */
    void (*normalise)(struct sched_part *p, struct sched_node *const *nodes, int64_t *scores, size_t count);

    /* The pod goes to this node: take what it needs there, in memory; unreserve gives it back, and
     * may come without reserve. Negative: with a reason, and the pod comes back. */
    int (*reserve)(struct sched_part *p, const struct sched_node *node);
    void (*unreserve)(struct sched_part *p, const char *node);
    /* Writes what must be true before the pod is bound. Ends in sched_part_done, now or later, unless
     * unreserve comes first: the pod was preempted or deleted, or the scheduler is being stopped. */
    void (*pre_bind)(struct sched_part *p, const char *node);

    /* After its no: may this event make it a yes? NULL: any of `changes` may. */
    bool (*helps)(void *self, const struct sched_class *waiting, const struct sched_event *event);
};

/* Why not, in upstream's words ("Insufficient cpu"): counted over nodes; several for one node are fine. */
void sched_reason(struct sched_part *p, const char *text);
/* For filter to return: the attempt fails with SchedulerError, even if other nodes fit, and is retried with back-off. */
enum sched_verdict sched_error(struct sched_part *p, const char *text);
/* In pre_filter: only these nodes can do (names that no node has are fine). What two plugins name is cut.
 * reason: of the others; NULL names the plugin. */
void sched_narrow(struct sched_part *p, const struct str *names, size_t count, const char *reason);
/* For a basis: the member of the pod at a path. */
void sched_basis_member(const struct sched_part *p, const char *path, struct buf *key);
/* In place of -E_*: another party has not finished yet, which is no problem in health. No API call returns it. */
enum { SCHED_STILL_PENDING = -E__COUNT };
/* Ends a pre_bind. rc 0, or -E_* with what went wrong: the pod comes back. */
void sched_part_done(struct sched_part *p, int rc, const char *message);
/* During a pre_bind: records a Normal event for the pod. */
void sched_part_event(struct sched_part *p, const char *reason, const char *note);
/* Upstream's usual normalisation: the highest raw score becomes the maximum. */
void sched_normalise(int64_t *scores, size_t count, bool lower_is_better);

#endif
