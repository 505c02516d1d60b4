/*
 * Index of the pods that one workload owns, kept between reconciles. A pod is re-read only when it
 * changes, so a change costs the same in a set of ten thousand pods. Each controller defines the
 * facts that are counted per pod.
 */
#ifndef CTL_WORKLOADS_OWNED_PODS_H
#define CTL_WORKLOADS_OWNED_PODS_H

#include "controlplane/controllers/workloads/pods.h"
#include "kube/client/ordered.h"

enum { OWNED_POD_FACTS = 12 };

struct owned_pod_facts {
    unsigned facts;  /* bits, each of which is counted */
    bool open;       /* it goes on the list of that name */
    int64_t ordinal; /* by which it is found */
    int64_t weight;  /* summed */
    int64_t wait_s;  /* above 0: it is evaluated again after this time */
};

struct owned_pod {
    struct list dirty, open; /* self-linked unless in the index's list of that name */
    struct ordered_entry *late, *in_line;
    struct owned_pod_facts is;
    struct workload_standing standing;
    void *kept; /* the controller's; goes to mem_free when the pod is read again */
    char name[];
};

struct owned_pods {
    struct map pods; /* name -> struct owned_pod */
    struct list dirty, open;
    struct ordered late, ordinals;
    struct ordered line; /* the controller's, see owned_pods_rank */
    uint64_t basis;
    int64_t counts[OWNED_POD_FACTS], weight;
    int64_t ended_made_s; /* creation time of the newest terminated pod */
    bool broken;          /* it missed a change because an allocation failed, and is rebuilt */
};

struct owned_pods_rules {
    /* Evaluates an owned pod; m->is holds its previous facts. The arena lasts for this pod, and is
     * checked for failure. */
    struct owned_pod_facts (*judge)(void *ctx, struct arena *a, struct owned_pod *m,
                                    const struct ctl_item *pod);
    void *ctx;
    const char *const *basis; /* paths in the owner that judge reads, up to NULL */
    const char *more_basis;   /* what else it does, or NULL */
    unsigned ranked;          /* the facts whose pods are found by ordinal */
};

/* Once for a controller. Sets unit.done to owned_pods_done, which whoever replaces it must call. */
int owned_pods_init(struct workload *w) MUST_CHECK;
void owned_pods_done(struct ctl_unit *unit);
void owned_pods_forget(struct workload *w, const char *owner_uid);
/* A pod is read again though it has not changed. */
void owned_pods_touch(struct workload *w, const struct object *pod);

/* The owner's index, brought up to date. Matching orphans are adopted, and pods that no longer
 * match are released. 1: up to date. 0: there is more to read, and the key is requeued. Or -E_*. */
int owned_pods_open(struct workload *w, struct plan *p, const struct json *owner,
                    const struct owned_pods_rules *rules,
                    struct owned_pods **ret_owned_pods) MUST_CHECK;

/* Of a ranked fact: how many pods with that ordinal have it; and of from <= n < end how many
 * ordinals do, the first and the last that does, and the first that does not. -1: there is none. */
int64_t owned_pods_at(const struct owned_pods *r, unsigned fact, int64_t ordinal);
int64_t owned_pods_count(const struct owned_pods *r, unsigned fact, int64_t from, int64_t end);
int64_t owned_pods_first(const struct owned_pods *r, unsigned fact, int64_t from, int64_t end);
int64_t owned_pods_last(const struct owned_pods *r, unsigned fact, int64_t from, int64_t end);
int64_t owned_pods_gap(const struct owned_pods *r, unsigned fact, int64_t from, int64_t end);

/* Inserts a pod into `line` by its deletion rank, until it is read again. True: its position
 * changed. */
bool owned_pods_rank(struct owned_pods *r, struct owned_pod *m, int64_t now_s);

#endif
