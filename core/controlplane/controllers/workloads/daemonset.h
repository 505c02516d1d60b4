/* What the files of the DaemonSet controller share. */
#ifndef CTL_WORKLOADS_DAEMONSET_H
#define CTL_WORKLOADS_DAEMONSET_H

#include "lib/base/map.h"
#include "kube/client/ordered.h"
#include "controlplane/controllers/workloads/revisions.h"

struct daemons {
    struct workload workload;
    struct cache *nodes, *revisions;
    struct map sets; /* "namespace/name" -> struct daemon_set */
};

/* ---- daemonset_place.c: one set on one node ---- */

enum place_fact { /* each is counted over all nodes */
    PLACE_DESIRED,
    PLACE_CURRENT,
    PLACE_STRAY, /* a pod where none belongs */
    PLACE_READY,
    PLACE_AVAILABLE,
    PLACE_UPDATED,
    PLACE_SERVED, /* desired, with an available pod that stays */
    PLACE_STRAY_SERVED, /* not desired, with an available pod that stays */
    PLACE_SURGING, /* a new pod beside the old one, not available yet */
    PLACE_FACTS
};

struct daemon_pod {
    struct object *object;
    int64_t created_s;
    bool assigned, ended, failed, updated, ready, available;
    bool drop, release; /* to be deleted; to be let go, for it is not selected any more */
};

/* What is on a node and what should be done there. */
struct place_view {
    struct daemon_pod *pods; /* assigned ones first, then by age */
    size_t count;
    unsigned facts; /* bits of enum place_fact */
    bool create;
    const struct daemon_pod *old; /* to be replaced, or only deleted, when the roll-out gets here */
    int64_t wait_s;               /* until a ready pod counts as available; 0: nothing to wait for */
};

/* What is asked of each place: the set as it is today. */
struct daemon_want {
    const struct daemons *ctl;
    const struct json *set;
    const struct json *tolerations; /* the template's and its own */
    const char *uid, *hash;
    int64_t min_ready_s, now_s;
    bool surges;
};

/* Tolerations that each pod of a DaemonSet has, added to those of spec. */
void daemon_tolerate(struct arena *a, struct json *spec);
/* Index function for pods, "daemon": "uid of the DaemonSet/node" that it is on or meant for. */
void daemon_index(const struct json *pod, void (*emit)(void *, const char *), void *arg);
/* The node a pod is on or meant for; "" when none. */
const char *daemon_node(const struct json *pod);
/* The view lives in the arena, and is of no use if that has failed. */
void place_look(const struct daemon_want *w, struct arena *a, const char *node, struct place_view *ret_view);

/* ---- daemonset_state.c: all places of one set, looked at again only when something changed ---- */

struct place {
    struct list dirty, todo, old; /* self-linked unless in the set's list of that name */
    unsigned facts;
    struct ordered_entry *late;
    int64_t killed_s, back_off_s;  /* failed pods are not replaced at full speed */
    char node[];
};

struct daemon_set {
    char *uid, *hash;
    int64_t generation;
    bool updating; /* since this state was made, the set has changed or a node has needed a newer pod */
    struct map places; /* node name -> struct place */
    struct list dirty, todo;
    struct ordered late; /* places, by when they are to be looked at again */
    struct list old_idle, old_served; /* with an old pod: one that serves nobody, one that does */
    int64_t counts[PLACE_FACTS];
};

struct daemon_set *daemon_set_new(const char *uid);
void daemon_set_free(struct daemon_set *d);
/* Out of memory: the next look at all of them finds it. */
void daemon_set_touch(struct daemon_set *d, const char *node);
/* The place is looked at again then; 0: never. */
void daemon_set_due(struct daemon_set *d, struct place *p, int64_t due_s);
/* Looks at up to `most` places that changed or whose time has come. True: none is left. *ret_due_s: the
 * next one's time, or 0. */
bool daemon_set_refresh(struct daemon_set *d, const struct daemon_want *w, int most, int64_t *ret_due_s);

#endif
