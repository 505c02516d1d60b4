/*
 * What counts about the pods of one ReplicaSet, kept from one reconcile to the next: a pod is read again
 * only when it changed, so that one pod's change costs the same in a set of ten thousand.
 */
#ifndef CTL_WORKLOADS_ROSTER_H
#define CTL_WORKLOADS_ROSTER_H

#include "base/map.h"
#include "ctl/workloads/pods.h"

enum roster_fact { /* each is counted */
    ROSTER_ACTIVE,
    ROSTER_LABELLED, /* has all labels of the template */
    ROSTER_READY,
    ROSTER_AVAILABLE,
    ROSTER_TERMINATING,
    ROSTER_ENDED,
    ROSTER_FACTS
};

struct roster_pod {
    struct list dirty, late; /* self-linked unless in the roster's list of that name */
    int64_t due_s;           /* in `late`: when to read it again */
    unsigned facts;          /* bits of enum roster_fact */
    uint64_t node;           /* hash of its node's name; 0: none */
    struct workload_standing standing;
    char name[];
};

struct roster {
    char *namespace, *uid; /* the owner's */
    uint64_t basis;        /* hash of what pods are judged by */
    struct map pods;       /* name -> struct roster_pod */
    struct list dirty, late;
    int64_t counts[ROSTER_FACTS];
    int64_t ended_made_s; /* when the youngest pod that has ended was made */
};

struct roster *roster_new(const struct object *owner);
void roster_free(struct roster *r);
/* The pod is read at the next refresh. Out of memory: with its next change. */
void roster_touch(struct roster *r, const char *pod);
/* Reads up to `most` pods that changed or whose time has come; those that the owner does not select any
 * more are released. True: none is left. *ret_due_s: when to come again, or 0. */
bool roster_refresh(struct roster *r, struct plan *p, const struct ctl_claimant *who, int most, int64_t *ret_due_s);

#endif
