/* Finds the workloads of one node in the caches. Owners of every kind come from objects/graph.h. */
#ifndef CTL_TRIAL_NODE_WORKLOADS_H
#define CTL_TRIAL_NODE_WORKLOADS_H

#include "controlplane/controllers/trial/trial.h"
#include "kube/health/workloads.h"

#define TRIAL_EXEMPT    "machine.keelson.dev/trial-exempt"
#define TRIAL_COMPONENT "trial-controller"

struct node_workload {
    struct node_workload *next;
    struct json *reference; /* see trial_workload_of */
    struct health_workload state;
    int64_t pod_count; /* on the node, in any phase */
    bool exempt;
    const char *unready_pod; /* the name and state of one on the node, or NULL */
    /* Set by node_workload_resolve */
    const char *name; /* of its topmost owner */
    const char *uid;  /* of the referenced object; NULL: that cannot be read */
    uint32_t version; /* changes when it or an owner is edited; 0: unknown, or a static pod */
};

/* A lack of memory fails the plan's arena, which holds the results. */
struct node_workloads {
    struct ctl *ctl;
    struct plan *plan;
    struct cache *pods;
    struct arena scratch;
    struct map by_name;
    struct node_workload *first;
    bool incomplete; /* a built-in kind has not been listed yet, so the results are unusable */
};

void node_workloads_init(struct node_workloads *all, struct ctl *ctl, struct plan *p,
                         const char *node);
void node_workloads_done(struct node_workloads *all);
/* Adds it if it has no pods on the node. NULL: out of memory. */
struct node_workload *node_workloads_get(struct node_workloads *all, const struct json *reference);
/* Reads its owners, and sets state.cluster. An owner of an unknown kind is taken to want at least
 * `min_desired` pods. False: it is exempt, or it or an owner is deleted. */
bool node_workload_resolve(struct node_workloads *all, struct node_workload *w,
                           int64_t min_desired);
/* False if it runs to completion or is exempt, whatever the other pods of its controller are. */
bool node_workload_pod_counts(struct arena *a, const struct json *pod);
/* Of a resolved workload, since this entry of a baseline. */
bool node_workload_is_unedited(const struct node_workload *w, const struct json *entry);
/* Of a resolved workload. False if a cordon or a taint keeps its drained pods off the node. */
bool node_workload_can_return(struct node_workloads *all, const struct node_workload *w,
                              const struct json *node);

struct node_workload_pods {
    int64_t scheduled;    /* active, on any node */
    int64_t replacements; /* ready on other nodes, and created since the drain began */
    const char *unready;  /* the name, node and state of a scheduled one; or NULL */
};
/* Of a resolved workload. */
struct node_workload_pods node_workload_count_pods(struct node_workloads *all,
                                                   const struct node_workload *w, const char *node,
                                                   int64_t drain_start_ms);

#endif
