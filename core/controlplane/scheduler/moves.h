/* Whether the replacements of placed pods would find nodes. The state is left as it was. */
#ifndef SCHED_MOVES_H
#define SCHED_MOVES_H

#include "controlplane/scheduler/profile.h"

struct sched_move {
    struct sched_placed *pod; /* not ending; NULL: the move is skipped */
    const struct sched_profile *profile;
    struct sched_node *to; /* the result, or NULL */
    const char *refusal;   /* then: why not, in the arena; NULL without memory */
};

/* Tries them in order, each as if it and the successful ones before it were being deleted, and
 * those had been replaced. Nothing is preempted, and no extender is called. */
void sched_moves_try(struct sched_state *s, struct arena *a, struct sched_move *moves,
                     size_t count);

#endif
