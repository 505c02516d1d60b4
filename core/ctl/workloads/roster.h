/*
 * What counts about the pods of one workload, kept from one reconcile to the next: a pod is read
 * again only when it changed, so that one pod's change costs the same in a set of ten thousand.
 * What the facts about a pod are is up to each controller.
 */
#ifndef CTL_WORKLOADS_ROSTER_H
#define CTL_WORKLOADS_ROSTER_H

#include "client/ordered.h"
#include "ctl/workloads/pods.h"

enum { ROSTER_FACTS = 12 };

struct roster_verdict {
    unsigned facts;  /* bits, each of which is counted */
    bool open;       /* it goes on the list of that name */
    int64_t ordinal; /* by which it is found */
    int64_t weight;  /* summed */
    int64_t wait_s;  /* above 0: it is judged again then */
};

struct roster_pod {
    struct list dirty, open; /* self-linked unless in the roster's list of that name */
    struct ordered_entry *late, *in_line;
    struct roster_verdict is;
    struct workload_standing standing;
    void *kept; /* the controller's; goes to mem_free when the pod is read again */
    char name[];
};

struct roster {
    struct map pods; /* name -> struct roster_pod */
    struct list dirty, open;
    struct ordered late, ordinals;
    struct ordered line; /* the controller's, see roster_line_up */
    uint64_t basis;
    int64_t counts[ROSTER_FACTS], weight;
    int64_t ended_made_s; /* when the youngest pod that has ended was made */
    bool broken;          /* it missed a change for lack of memory, and is made anew */
};

struct roster_rules {
    /* Of a pod that is the owner's; m->is is what it was before. The arena lasts for this pod, and
     * its failure is regarded. */
    struct roster_verdict (*judge)(void *ctx, struct arena *a, struct roster_pod *m,
                                   const struct ctl_item *pod);
    void *ctx;
    const char *const *basis; /* paths in the owner that judge reads, up to NULL */
    const char *more_basis;   /* what else it does, or NULL */
    unsigned ranked;          /* the facts whose pods are found by ordinal */
};

/* Once for a controller. Sets unit.done to rosters_done, which whoever replaces it must call. */
int rosters_init(struct workload *w) MUST_CHECK;
void rosters_done(struct ctl_unit *unit);
void roster_forget(struct workload *w, const char *owner_uid);
/* A pod is read again though it has not changed. */
void roster_touch(struct workload *w, const struct object *pod);

/* The roster of an owner, up to date. Orphans that match are adopted, pods that no longer do are
 * released. 1: it is. 0: there is more to read, and the key comes back. Or -E_*. */
int roster_open(struct workload *w, struct plan *p, const struct json *owner,
                const struct roster_rules *rules, struct roster **ret_roster) MUST_CHECK;

/* Of a ranked fact: how many pods with that ordinal have it; and of from <= n < end how many
 * ordinals do, the first and the last that does, and the first that does not. -1: there is none. */
int64_t roster_pods_at(const struct roster *r, unsigned fact, int64_t ordinal);
int64_t roster_count(const struct roster *r, unsigned fact, int64_t from, int64_t end);
int64_t roster_first(const struct roster *r, unsigned fact, int64_t from, int64_t end);
int64_t roster_last(const struct roster *r, unsigned fact, int64_t from, int64_t end);
int64_t roster_gap(const struct roster *r, unsigned fact, int64_t from, int64_t end);

/* Puts a pod into `line` by its standing, until it is read again. True: it stood elsewhere before.
 */
bool roster_line_up(struct roster *r, struct roster_pod *m, int64_t now_s);

#endif
