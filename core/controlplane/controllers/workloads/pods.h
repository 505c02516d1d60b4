/*
 * The pods of a workload: what every controller that makes pods from a template does alike. Its
 * struct embeds `struct workload` as the first member.
 *
 * What was made or deleted is told in an Event about the owner for each pod (SuccessfulCreate,
 * SuccessfulDelete), and so is what the API refused (FailedCreate, FailedDelete). There are no
 * expectations to keep: a key is reconciled again only when the caches show its own last writes.
 */
#ifndef CTL_WORKLOADS_PODS_H
#define CTL_WORKLOADS_PODS_H

#include "controlplane/controllers/ctl_int.h"

struct workload_kind {
    const char *group; /* NULL: the core group */
    const char *api_version, *kind, *plural;
    const char *collection; /* path of all of them */
    const char *component;  /* source of the Events */
    bool plain_selector;    /* spec.selector is a map of labels */
    bool skips_finished;    /* see struct ctl_claimant */
    const char *finalizer;  /* likewise */
    /* What a pod must be beside selected; NULL: nothing. */
    bool (*member)(const struct json *owner, const struct object *pod);
};

struct workload {
    struct ctl_unit unit;
    const struct workload_kind *kind;
    struct cache *owners, *pods; /* indexes: "uid", "selects"; "controller", "orphan" */
    struct map owned_pods_by_uid;          /* uid of an owner -> struct roster, see owned_pods.h */
};

/* A unit that is told of its owners and of their pods: a pod's change enqueues its owner, and that of
 * an orphan whoever selects it. size: of the embedding struct. pod_changed: NULL, or what is to be
 * done instead; it may call workload_pod_changed. */
int workload_new(struct ctl *c, size_t size, const char *name, const struct workload_kind *kind,
                 controller_reconcile_fn *reconcile,
                 void (*pod_changed)(void *unit, struct object *old, struct object *new),
                 struct workload **ret_workload) MUST_CHECK;
void workload_pod_changed(void *unit, struct object *old, struct object *new);

/* The owner as one who claims pods; valid for this reconcile. */
struct ctl_claimant workload_claimant(const struct workload *w, struct plan *p, const struct json *owner);

/* A pod as the template says, owned by `owner`, under a generated name: to be changed as the kind
 * needs, then given to workload_create. NULL: out of memory, which fails the reconcile. */
struct json *workload_pod(const struct workload *w, struct plan *p, const struct json *owner,
                          const struct json *template);
void workload_create(const struct workload *w, struct plan *p, const struct json *owner, const struct json *pod);
/* Of pod only the object is regarded. */
void workload_delete(const struct workload *w, struct plan *p, const struct json *owner, const struct ctl_item *pod);
/* Call before the i-th (from 0) of many creates: they go in batches of 1, 2, 4, ..., so that what the
 * API refuses for all is refused a few times only. */
void workload_pace(struct plan *p, int64_t i);
/* Call before each of many steps that hold a whole pod in the plan's arena. False: the pods are large, so
 * the rest is left to the next reconcile. The first step always has room. */
bool workload_has_room(struct plan *p, int64_t i);
/* A node may reject each pod at once. True: the successor of one that was made at made_s and has
 * ended waits until pause_s after that, when the key comes back. */
bool workload_pauses(struct plan *p, int64_t made_s, int64_t pause_s);

/* What speaks for a pod, the weightiest first; of two pods the one with less goes first. */
struct workload_standing {
    bool assigned;
    uint8_t phase;
    bool ready;
    int64_t cost;   /* annotation controller.kubernetes.io/pod-deletion-cost */
    int64_t beside; /* minus how many of its kind are on its node; 0: not regarded */
    int64_t ready_since, restarts, sidecar_restarts, created;
    uint64_t chance; /* decides among pods of about the same age */
};
struct workload_standing workload_standing_of(const struct json *pod, const char *uid);
/* Bytes that are lower for the pod that is given up first. They never fall as time passes. */
enum { WORKLOAD_RANK_BYTES = 45 };
void workload_rank(const struct workload_standing *s, int64_t now_s, char to[WORKLOAD_RANK_BYTES]);

#endif
