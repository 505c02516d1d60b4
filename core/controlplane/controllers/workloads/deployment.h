/* What the files of the deployment controller share. */
#ifndef CTL_DEPLOYMENT_H
#define CTL_DEPLOYMENT_H

#include "controlplane/controllers/ctl_int.h"

#define DEPLOYMENT_REVISION "deployment.kubernetes.io/revision"
#define DEPLOYMENT_HISTORY "deployment.kubernetes.io/revision-history"
#define DEPLOYMENT_DESIRED "deployment.kubernetes.io/desired-replicas"
#define DEPLOYMENT_MAX "deployment.kubernetes.io/max-replicas"
#define DEPLOYMENT_ROLLBACK "deprecated.deployment.rollback.to"
#define DEPLOYMENT_HASH "pod-template-hash"
#define DEPLOYMENT_COMPONENT "deployment-controller"

struct deployment {
    struct ctl_unit unit;
    struct cache *deployments, *sets, *pods;
};

/* One reconcile of one Deployment. */
struct rollout {
    struct deployment *ctl;
    struct arena *arena;
    struct plan *plan;
    struct json *tree;        /* the Deployment */
    struct object *object;
    struct ctl_list sets;     /* its ReplicaSets, oldest first; their trees lack the template */
    struct ctl_item *current; /* the one with today's template, or NULL */
    int64_t replicas, max_surge, max_unavailable, min_ready_s;
    bool waiting; /* a ReplicaSet was created or changed: go on when its change is seen */
};

/* ---- deployment_sets.c: finding, naming, scaling ReplicaSets ---- */
/* Fills in `sets` and `current`. */
int rollout_claim_sets(struct rollout *r) MUST_CHECK;
int64_t rollout_revision_of(const struct json *object); /* 0: it has none */
/* Such an annotation of a Deployment is not copied to or from its sets. */
bool rollout_own_annotation(struct str key);
/* Makes the current set, or brings its revision and annotations up to date. */
void rollout_ensure_current(struct rollout *r);
/* Sets spec.replicas (and the size annotations); says so in an event. */
void rollout_scale(struct rollout *r, struct ctl_item *set, int64_t replicas);
int64_t rollout_sum(const struct rollout *r, const char *path); /* over all sets */
int64_t set_i64(const struct ctl_item *set, const char *path);
void rollout_cleanup(struct rollout *r); /* beyond revisionHistoryLimit */

/* ---- deployment_rollback.c ---- */
/* True: the annotation DEPLOYMENT_ROLLBACK requests a rollback, which is all that this reconcile does. */
bool rollout_roll_back(struct rollout *r);

/* ---- deployment_status.c ---- */
void rollout_status(struct rollout *r);
/* A new ReplicaSet is to be made: says why the last attempt failed. True: it did. */
bool rollout_creating(struct rollout *r, const char *set_name);
/* It has been made: progress counts from now. Changes only the tree. */
void rollout_created(struct rollout *r, const char *set_name);
bool rollout_complete(const struct rollout *r);

#endif
