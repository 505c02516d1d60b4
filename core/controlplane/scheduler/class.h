/*
 * Pods that are alike for the scheduler share one class: everything of a pod that any plugin looks at,
 * compiled once. A ReplicaSet's pods are one class however many they are; what is decided for one
 * holds for all, and what pods mean for others is counted by class, not by pod.
 */
#ifndef SCHED_CLASS_H
#define SCHED_CLASS_H

#include "lib/base/list.h"
#include "kube/machine_api/host_ports.h"
#include "kube/client/selector_index.h"
#include "lib/codec/json_index.h"
#include "lib/codec/taint.h"
#include "controlplane/scheduler/resources.h"

struct sched_state;
struct sched_node;

/* A term of pod affinity or anti-affinity. */
struct sched_term {
    struct selector selector;   /* with matchLabelKeys and mismatchLabelKeys of its pod */
    const struct json *namespaces; /* names; NULL with no selector of them: the pod's own */
    bool selects_namespaces;
    struct selector namespace_selector;
    uint32_t topology; /* index of its key, see state.h */
    int64_t weight;    /* of a preferred one; negative: rather not */
    struct sched_topology_counts *topology_counts; /* of required affinity: of the pods that meet all such terms */
};

struct sched_terms {
    struct sched_term *at;
    size_t count;
};

/* A topology spread constraint. */
struct sched_spread {
    struct selector selector; /* with matchLabelKeys */
    uint32_t topology;
    int64_t max_skew, min_domains;
    bool hard;                             /* DoNotSchedule */
    bool any_affinity, honours_taints;     /* node inclusion policies that are not the default */
};

/* All of a constraint but its selector. Takes a reference to its topology. -E_NOMEM. */
int sched_spread_read(struct sched_state *s, const struct json *t, struct sched_spread *p) MUST_CHECK;

struct sched_namespace {
    char *name;
    struct list classes; /* sched_class.link */
    struct arena arena;
    const struct json *labels;
    bool known; /* the object exists */
};

struct sched_class {
    uint32_t refs;
    uint64_t id;      /* never given twice */
    struct list link; /* of its namespace */
    struct sched_namespace *namespace;
    struct arena arena;
    struct str key; /* the text of `tree` */
    /* The pod, cut down to metadata.{namespace, labels}, its controller in metadata.ownerReferences, and
     * those members of spec that matter for placing it; volumes that are not about a node are left out,
     * but spec.volumeImages lists the images of image volumes. Of status, resourceClaimStatuses. */
    const struct json *tree;
    const struct json *labels;
    struct json_index *label_index; /* these two are in the arena, and fill as they are used */
    struct tolerations *tolerations;
    struct resources requests;
    int64_t scored_cpu_milli, scored_memory_bytes; /* as upstream scores pods: what asks for none counts a little */
    struct host_ports ports;
    int64_t priority;
    bool preempts; /* preemptionPolicy is not Never */
    struct sched_terms affinity, anti_affinity; /* required */
    struct sched_terms preferred;               /* of both */
    struct sched_spread *spread;
    size_t spread_count;
    struct list shares;            /* sched_share.class_link: where its pods are */
    struct list selected_by, asks; /* sched_tie.class_link, see counts/census.h */
    struct map
        ties; /* those of both lists: by the address of their purpose, or else of their counts */
    struct selector_index_entry *places;        /* on sched_state.class_index */
};

/* The class of a pod, with a reference; NULL: out of memory. A running pod passes through resize.h first. */
struct sched_class *sched_class_get(struct sched_state *s, const struct json *pod) MUST_CHECK;
struct sched_class *sched_class_ref(struct sched_class *c);
void sched_class_unref(struct sched_state *s, struct sched_class *c);

/* The classes that name a PersistentVolumeClaim. */
void sched_classes_of_claim(const struct sched_state *s, const char *ns, struct str claim, selector_index_fn *fn, void *ctx);

bool sched_class_matches(const struct sched_class *c, const struct selector *selector);
/* Whether a term of a pod in namespace `own` is about pods of `other`. */
bool sched_term_matches(const struct sched_term *t, const struct sched_namespace *own,
                        const struct sched_class *other);

/* Frees a namespace that is neither known nor has classes. */
void sched_namespace_settle(struct sched_state *s, struct sched_namespace *n);

#endif
