/* What the files of the StatefulSet controller share. */
#ifndef CTL_WORKLOADS_STATEFULSET_H
#define CTL_WORKLOADS_STATEFULSET_H

#include "controlplane/controllers/workloads/revisions.h"
#include "controlplane/controllers/workloads/owned_pods.h"

struct stateful {
    struct workload workload;
    struct cache *claims, *revisions;
};

enum stateful_fact {
    STATEFUL_MEMBER,
    STATEFUL_STANDING, /* not being deleted */
    STATEFUL_SICK,     /* being deleted, or not available */
    STATEFUL_NEEDY,    /* has ended, or its labels or claims are to be mended */
    STATEFUL_OLD,      /* of another revision than the newest, and waits for its turn */
    STATEFUL_HOPELESS, /* the same, but it is replaced at once */
    STATEFUL_READY,    /* from here on only counted */
    STATEFUL_AVAILABLE,
    STATEFUL_CURRENT,
    STATEFUL_UPDATED,
};

/* A pod of the set. */
struct member {
    struct ctl_item item;
    int64_t ordinal;
};

/* One reconcile of one StatefulSet. */
struct stateful_pass {
    struct stateful *ctl;
    struct arena *arena;
    struct plan *plan;
    struct json *set;
    const struct object *object;
    int64_t first, end; /* its ordinals are first <= n < end */
    const struct ctl_item *current, *update; /* revisions */
    struct owned_pods *owned_pods;
};

/* ---- statefulset_pods.c: what a pod of the set is, and its claims ---- */
/* -1: no name that the set gives. */
int64_t stateful_ordinal(const struct json *set, const char *pod_name);
/* The claims of a pod that is to be made. False: one of them is going and must be gone first. */
bool stateful_claims(struct stateful_pass *s, int64_t ordinal);
void stateful_create(struct stateful_pass *s, int64_t ordinal, const struct ctl_item *revision);
void stateful_delete(struct stateful_pass *s, const struct object *pod);
/* Labels that it must have, and owners of its claims as the retention policy wants them. True: something
 * was not so. With a pass that has no plan it is only asked. */
bool stateful_mend(struct stateful_pass *s, const struct member *m);
/* The pod that the roster has under an ordinal. Its tree is NULL when the arena has failed. */
struct object *stateful_pod(const struct stateful_pass *s, int64_t ordinal);
struct member stateful_member(const struct stateful_pass *s, int64_t ordinal);

/* ---- statefulset_status.c ---- */
void stateful_status(struct stateful_pass *s);

#endif
