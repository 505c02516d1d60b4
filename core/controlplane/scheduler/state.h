/*
 * What the scheduler knows: nodes with what is taken on them, and placed pods in short form. Kept in
 * step with the caches by what changed; nothing here is decoded again for each try.
 */
#ifndef SCHED_STATE_H
#define SCHED_STATE_H

#include "lib/base/map.h"
#include "kube/client/cache.h"
#include "lib/codec/json_index.h"
#include "controlplane/scheduler/class.h"

/* How many pods of one class are on one node. */
struct sched_share {
    struct list class_link, node_link;
    struct sched_class *class;
    struct sched_node *node;
    uint32_t count, ending; /* ending: of these, being deleted */
};

enum { SCHED_ASSUME_MS = 60 * 1000 }; /* from the request for a binding */

/* A pod that holds a place on a node. */
struct sched_placed {
    struct list link; /* on sched_node.pods */
    struct list assumed_link; /* on sched_state.assumed, in the order in which they expire */
    struct sched_node *node;
    struct sched_class *class;
    int64_t started_s;
    int64_t generation;       /* of the spec that its class was made from; 0: unknown */
    int64_t assumed_until_ms; /* 0: seen bound; else bound by us and not yet seen so */
    bool preparing;           /* assumed, and a plugin is waited for: it does not expire */
    bool ending;              /* being deleted */
    bool preempted;           /* by this scheduler, for a more important one */
    const char *name, *uid;   /* in this allocation */
};

/* A waiting pod for which room was made on a node. */
struct sched_nominated {
    struct list link; /* on sched_node.nominated */
    struct sched_class *class;
    struct sched_node *node;
    char uid[];
};

struct sched_image {
    int64_t size_bytes;
    uint32_t nodes; /* that have it */
    size_t name_bytes;
    char name[]; /* may contain NUL */
};

enum { SCHED_NO_DOMAIN = 0 }; /* the node has no such label */

/* The last class that passed a node's local filters (sched_plugin.local), until the node is touched. */
struct sched_memo {
    uint64_t class; /* its id; 0: none */
    int64_t score;  /* weighted sum of the local scores that are not normalised; -1: not known yet */
};

/* What not every kubelet supports. */
enum sched_feature { SCHED_RESTART_ALL_CONTAINERS = 1, SCHED_DRA_EXTENDED_RESOURCE = 2, SCHED_LOCAL_VOLUMES = 4,
                     SCHED_REPLICATED_VOLUMES = 8 };

struct sched_node {
    /* What each pod's search reads of hundreds of nodes comes first, so that it takes few cache lines. */
    struct sched_memo memo;
    struct list nominated;
    const struct json *taints; /* NULL when none */
    struct resources requested, allocatable;
    char *name;
    int64_t scored_cpu_milli, scored_memory_bytes; /* of its pods, see class.h */
    struct list pods, shares;
    struct arena arena;                 /* of labels, taints and extended resources */
    const struct json *labels;          /* NULL when none */
    struct json_index label_index;      /* of those */
    const struct json *data_disks;      /* storage/data_disks.h; in the same arena */
    const struct json *capacities;      /* storage/volume_capacity.h; likewise */
    struct sched_image **images;
    size_t image_count;
    uint32_t *domains; /* by topology: the number of the label's value, or SCHED_NO_DOMAIN */
    size_t index;      /* in sched_state.known */
    uint32_t id;       /* never 0 */
    uint64_t version;  /* of its labels and taints; never 0, nor that of another node */
    uint64_t changed;  /* the generation of its last change */
    struct list changed_link;
    struct selector_index_entry *places; /* on sched_state.hosts */
    unsigned features; /* enum sched_feature */
    bool known;        /* the Node object exists; else pods only */
    bool unschedulable;
};

/* A label of nodes by which pods are spread or kept together; its values are numbered from 1. */
struct sched_topology {
    char *key;
    uint32_t refs;
    uint32_t next_free; /* while it has no references; see sched_state.free_topology */
    struct map domains; /* value -> struct sched_domain */
    uint32_t *unused;   /* numbers to give again */
    uint32_t unused_count, unused_size;
    size_t nodes; /* that have the label */
    uint32_t top; /* every number is below */
};

#define SCHED_HOSTNAME_LABEL "kubernetes.io/hostname"
enum { SCHED_HOSTNAME, SCHED_ZONE }; /* topologies that are always there */

struct sched_state {
    struct map nodes;      /* name -> struct sched_node */
    struct sched_node **known; /* those whose object exists */
    size_t known_count, known_size;
    struct map placed;     /* pod uid -> struct sched_placed */
    struct map nominated;  /* pod uid -> struct sched_nominated */
    struct map classes;    /* key -> struct sched_class */
    struct map namespaces; /* name -> struct sched_namespace */
    struct map images;     /* name -> struct sched_image */
    struct list assumed;
    struct list changed;   /* known nodes; the last changed last */
    struct selector_index hosts;  /* known nodes by their label kubernetes.io/hostname */
    struct selector_index class_index; /* under "", their namespace, each label (of no namespace) and each claim */
    struct map counts_by_query;          /* counts/census.h */
    struct selector_index counts_index;
    struct map term_sets;   /* counts/term_set.h */
    struct map scope_rules; /* counts/scope.h */
    struct list scopes, unused_scopes;
    struct list filter_caches; /* filter_cache.h */
    struct sched_topology *topologies;
    uint32_t topology_count;    /* including the free ones */
    uint32_t free_topology;     /* the index of the first free one, plus one; 0: none */
    struct map topology_by_key; /* -> its index, plus one */
    uint64_t last_id;    /* of classes, censuses and scopes */
    uint32_t last_node;  /* id */
    size_t next_node;    /* in known: where the next pod begins to look */
    uint64_t regrouped;  /* goes up when a namespace with pods gets other labels */
    uint64_t generation; /* goes up with each change of any of this */
};

int sched_state_init(struct sched_state *s) MUST_CHECK;
void sched_state_done(struct sched_state *s);

/* A node came, changed or went (deleted; only its name is needed then). The node when it offers something
 * else than before, else NULL. */
struct sched_node *sched_state_node(struct sched_state *s, const struct json *node, bool deleted);
/* What filters have said of a node no longer holds. Accepts NULL. */
void sched_state_touch(struct sched_state *s, struct sched_node *node);
void sched_state_namespace(struct sched_state *s, const struct json *namespace, bool deleted);

/* What a change of a pod means for the nodes. */
struct sched_moved {
    const struct sched_node *left, *came; /* NULL: none. Both the same: it changed in its place */
    struct sched_class *class;            /* that left; with a reference, NULL when none did */
};
/* As sched_class_get, with what a resize has left the pod (resize.h). It is cheap for a placed pod of which only the
 * status has changed. */
struct sched_class *sched_state_class(struct sched_state *s, const struct json *pod) MUST_CHECK;
bool sched_pod_finished(const struct json *pod);
/* A pod with spec.nodeName that is not finished takes its place; otherwise it gives it up. class: of
 * the pod as it is now, NULL when deleted. */
struct sched_moved sched_state_pod(struct sched_state *s, const struct json *pod, struct sched_class *class,
                                   bool deleted);
/* Takes a place before the binding is seen; 0 or -E_NOMEM. */
int sched_state_assume(struct sched_state *s, const char *name, const char *uid, struct sched_class *class,
                       struct sched_node *node, int64_t until_ms) MUST_CHECK;
/* Sets sched_placed.preparing of an assumed pod. When that ends, its time to expire starts again. */
void sched_state_set_preparing(struct sched_state *s, const char *uid, bool preparing, int64_t now_ms);
/* Only while assumed. The node where it was, NULL: none that is known. */
const struct sched_node *sched_state_forget(struct sched_state *s, const char *uid);
void sched_state_expire(struct sched_state *s, int64_t now_ms);

/* Remembers that room was made for a waiting pod; node NULL or "": no longer. */
void sched_state_nominate(struct sched_state *s, const char *uid, struct sched_class *class, const char *node);

/* What would be if `by` (1 or -1) more pods of a class were on a node: sums, shares and censuses say so until the
 * opposite is done and sched_state_settle has been called, before anybody else looks. -E_NOMEM: nothing
 * changed; never when pods are taken away or put back. ending: they are being deleted. */
int sched_state_pretend(struct sched_class *class, struct sched_node *node, int by, bool ending) MUST_CHECK;
void sched_state_settle(struct sched_node *node);

/* The index of a label of nodes as topology; each needs one unref. -E_NOMEM. */
int sched_topology_ref(struct sched_state *s, struct str key, uint32_t *ret_topology) MUST_CHECK;
void sched_topology_unref(struct sched_state *s, uint32_t topology);

/* ---- topology.c, for state.c ---- */
/* The node's domains and images as its object has them (NULL: it is gone). -E_NOMEM. */
void sched_topology_node(struct sched_state *s, struct sched_node *n, const struct json *labels);
int sched_images_node(struct sched_state *s, struct sched_node *n, const struct json *images) MUST_CHECK;
void sched_topologies_done(struct sched_state *s);

#endif
