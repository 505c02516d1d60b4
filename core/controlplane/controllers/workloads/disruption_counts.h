/* Pod counts of one PodDisruptionBudget, maintained as the state of a pod selection
 * (controlplane/controllers/pod_selection.h). */
#ifndef CTL_WORKLOADS_DISRUPTION_COUNTS_H
#define CTL_WORKLOADS_DISRUPTION_COUNTS_H

#include "controlplane/controllers/pod_selection.h"

struct disruption_owner {
    struct selector_index *selector_index; /* holds its selection under the owner's uid */
    struct selector_index_entry *places;
    struct list pods; /* never empty */
    char reference[]; /* the ownerReference, as JSON */
};

struct disruption_pod {
    struct list link;
    struct disruption_owner *owner; /* NULL: it has no controller */
    const char *name;
    bool deleting, active, healthy;
    bool reported; /* it has the event that another budget selects it too */
};

struct disruption_counts {
    int64_t pods, active, healthy, unmanaged; /* unmanaged: active without a controller */
    struct map owners;                        /* reference -> struct disruption_owner */
    struct map told;                          /* for ctl_tell_once */
    bool listed; /* the pods that existed before the selection have been read */
    char *rival; /* key of a budget that was found to select one of the pods too, or NULL */
};

#define DISRUPTION_COMPONENT "controllermanager"

struct disruption_reader {
    struct selector_index *by_owner; /* the selector_index of disruption_owner */
    struct plan *plan;               /* gets the events about pods */
};

selection_read_fn disruption_counts_read; /* ctx: a struct disruption_reader */
void disruption_counts_done(void *state);
const struct disruption_pod *disruption_counts_find(const struct selection *s,
                                                    const char *pod); /* or NULL */
const char *disruption_counts_any_pod(const struct disruption_owner *owner);

#endif
