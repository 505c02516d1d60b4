/* Incrementally maintained set of the pods that a Service or PodDisruptionBudget selects. A pod
 * change enqueues only the objects that select or selected it, and they re-read only that pod. */
#ifndef CTL_POD_SELECTION_H
#define CTL_POD_SELECTION_H

#include "controlplane/controllers/ctl_int.h"
#include "kube/client/selector_index.h"

/* A unit whose keys ("namespace/name") select pods; its struct embeds this as the first member. */
struct selecting {
    struct ctl_unit unit;
    struct cache *pods;
    struct map selections;                /* key -> struct selection */
    struct selector_index selector_index; /* of the selections */
    struct map members;                   /* namespace and name of a pod -> its chain of members */
    size_t state_size;
    void (*state_done)(void *state); /* may be NULL */
    bool gathers; /* changes in a large selection wait for others, up to a second */
};

struct selection_member {
    struct list link, changed;
    struct selection *of;
    struct selection_member *sibling; /* the same pod in another selection */
    void *kept;                       /* the controller's; goes to mem_free with the member */
    char name[];
};

struct selection {
    struct selecting *unit;
    struct arena arena;
    const char *key, *namespace;
    struct selector selector;
    uint64_t basis;
    struct selector_index_entry *places;
    struct list members, changed;
    size_t count; /* of members */
    bool broken;  /* it missed a change because an allocation failed, and is rebuilt */
    void *state;  /* the controller's: state_size bytes, zero at first */
};

/* Listens to pods. Sets unit.done to selecting_done, which whoever replaces it must call. */
int selecting_init(struct selecting *u) MUST_CHECK;
void selecting_done(struct ctl_unit *unit);
/* Enqueues the key of an object, as late as a change of one of its pods would. */
void selecting_enqueue(struct selecting *u, const struct object *o);
/* Has the pod read again by those that select it, as if it had changed. */
void selecting_touch(struct selecting *u, const struct object *pod);
/* A pod in all selections, chained by `sibling`; NULL: in none. */
struct selection_member *selecting_find(const struct selecting *u, const char *ns, const char *pod);

/* The selection of an object by its spec.selector (plain: a map of labels). With another basis than
 * last time it begins again, state and all. -E_INVALID, -E_NOMEM. */
int selection_open(struct selecting *u, const char *key, const struct json *object, bool plain,
                   uint64_t basis, struct selection **ret_selection) MUST_CHECK;
void selection_close(struct selecting *u, const char *key);

/* pod: valid during the call, like all in the arena; NULL: gone or not selected, and the member
 * goes. */
typedef int selection_read_fn(void *ctx, struct arena *a, struct selection_member *m,
                              const struct json *pod);
/* Reads pods that changed. 1: all are read. 0: the key comes back for the rest. Or -E_*. */
int selection_refresh(struct selection *s, struct plan *p, selection_read_fn *read,
                      void *ctx) MUST_CHECK;

#endif
