/*
 * The garbage collector. An object whose owners are all gone is deleted; a foreground deletion
 * waits for the dependents that block it; an orphaning deletion removes the dependents' references.
 *
 *   garbage.c         decides on one object, as an owner and as a dependent
 *   garbage_owners.c  what has become of the owner that a reference names
 *
 * Keys are "RESOURCE-ID/NAMESPACE/NAME". Source: kubernetes.io, "Garbage Collection" and "Owners
 * and Dependents".
 */
#ifndef CTL_OBJECTS_GARBAGE_H
#define CTL_OBJECTS_GARBAGE_H

#include "controlplane/controllers/objects/graph.h"

#define GARBAGE_FOREGROUND "foregroundDeletion"
#define GARBAGE_ORPHAN     "orphan"

enum { GARBAGE_RETRY_MS = 500 };

struct garbage {
    struct ctl_unit unit;
    struct graph_listener listener;
    struct map lookups; /* uid of an owner that is in no cache -> chain of struct owner_lookup */
    struct loop_timer sweep; /* of the lookups */
    struct activity_callback sweep_callback;
    struct map waiting;  /* uids of owners whose deletion waits for dependents */
    struct map unserved; /* key of a dependent -> hash of the group that it waits for */
    struct map told;
};

enum owner_state {
    OWNER_PRESENT,
    OWNER_WAITING,   /* it is being deleted in the foreground */
    OWNER_ABSENT,    /* its deletion was seen, or the API said so; a cache alone may lag */
    OWNER_ELSEWHERE, /* it is in another namespace than the dependent, and so counts as absent */
    OWNER_PENDING,   /* not known yet: the dependent will be enqueued again */
    OWNER_UNSERVED,  /* the API does not serve its kind in that version, or can have no such name */
    OWNER_INVALID,   /* it is namespaced, and the dependent is not */
};

/* ---- garbage.c ---- */
bool garbage_has_finalizer(const struct json *tree, const char *name);
bool garbage_has_dependents(const struct garbage *g, const char *uid);
void garbage_enqueue_dependents(struct garbage *g, const char *uid);

/* ---- garbage_owners.c ---- */
void owners_init(struct garbage *g);
void owners_done(struct garbage *g);
/* ns and p: of the dependent. */
enum owner_state owner_state_of(struct garbage *g, struct plan *p, const char *ns,
                                const struct json *reference);
/* The owner in the cache of r, which may be NULL; or NULL. */
struct object *owner_cached(const struct graph_resource *r, const char *ns,
                            const struct json *reference);
/* An object has come or gone. Both enqueue the dependents that this concerns. */
void owner_added(struct garbage *g, const struct object *o);
void owner_deleted(struct garbage *g, const struct graph_resource *r, const struct object *o);

#endif
