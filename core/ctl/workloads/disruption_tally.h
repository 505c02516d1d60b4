/* What a PodDisruptionBudget knows of its pods, as the state of a selection. */
#ifndef CTL_WORKLOADS_DISRUPTION_TALLY_H
#define CTL_WORKLOADS_DISRUPTION_TALLY_H

#include "ctl/labels/selection.h"

struct tally_owner {
    struct shelves *shelves; /* its selection stands there under the owner's uid */
    struct shelved *places;
    struct list pods; /* never empty */
    char reference[]; /* the ownerReference, as JSON */
};

struct tally_pod {
    struct list link;
    struct tally_owner *owner; /* NULL: it has no controller */
    const char *name;
    bool deleting, active, healthy;
};

struct tally {
    int64_t pods, active, healthy, unmanaged; /* unmanaged: active without a controller */
    struct map owners;                        /* reference -> struct tally_owner */
    struct map told;                          /* for ctl_tell_once */
    char *rival; /* key of a budget that was found to select one of the pods too, or NULL */
};

selection_read_fn tally_read; /* ctx: the shelves of tally_owner */
void tally_done(void *state);
const struct tally_pod *tally_find(const struct selection *s, const char *pod); /* or NULL */
const char *tally_any_pod(const struct tally_owner *owner);

#endif
