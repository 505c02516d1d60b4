/*
 * One scheduling decision: filter the nodes, score what is left, take the best; or say why none will do.
 * As upstream, large clusters are not looked through to the end: of more than 100 nodes that would do,
 * half and less, from 100 to 250, are scored, and the next pod goes on behind them.
 */
#ifndef SCHED_CYCLE_H
#define SCHED_CYCLE_H

#include "controlplane/scheduler/profile.h"

enum { SCHED_REASONS = 32, SCHED_EXPLANATION = SCHED_REASONS * (SCHED_REASON + 24) + 64 };

struct sched_reasons {
    struct {
        char text[SCHED_REASON];
        unsigned nodes;
    } at[SCHED_REASONS];
    size_t count;
    uint32_t said; /* bit by element: it was added to */
};
/* The struct is too large to be zeroed for each pod. */
static inline void sched_reasons_init(struct sched_reasons *r)
{
    r->count = r->said = 0;
}
/* The last element sums up all reasons that have found no room. */
void sched_reasons_add(struct sched_reasons *r, const char *text, size_t nodes);
/* A reason of one node. Each element counts it once, until `said` is cleared for the next node. */
void sched_reasons_note(struct sched_reasons *r, const char *text);
void sched_reasons_join(struct sched_reasons *to, const struct sched_reasons *more);

/* The arena and the profile outlive the cycle. */
void sched_cycle_init(struct sched_cycle *c, const struct sched_profile *profile, struct sched_state *state,
                      const struct sched_pod *pod, struct arena *arena);

struct sched_choice {
    struct sched_node *node; /* NULL: none will do */
    struct sched_node **hopeful; /* then: where ending other pods may help; in the arena */
    size_t hopeful_count;
    struct sched_filter_cache *filter_cache; /* has more of them, or NULL; until the next cycle */
    struct sched_node *awaited; /* the nominated node, if it is among them */
    struct sched_reasons reasons; /* last */
};
void sched_choose(struct sched_cycle *c, const char *nominated, struct sched_choice *ret_choice);

/* After a choice without a node, when preemption does not help either. */
void sched_post_filter(struct sched_cycle *c);

/* Whether the node would take the pod now, also with the pods for which room was made there. Ask
 * sched_state_settle for the node afterwards. */
enum sched_verdict sched_fits(struct sched_cycle *c, struct sched_node *node);

/* The advice's entry for a node, made when missing; NULL: its arena has failed. */
struct sched_opinion *sched_opinion(struct sched_advice *a, const struct sched_node *node);

/* "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) ...", in at most SCHED_EXPLANATION bytes. */
void sched_explain(const struct sched_cycle *c, const struct sched_reasons *r, size_t nodes, struct buf *out);

#endif
