/*
 * One scheduling decision: filter the nodes, score what is left, take the best; or say why none will do.
 * As upstream, large clusters are not looked through to the end: of more than 100 nodes that would do,
 * half and less (5 % at 5,600 nodes, never under 100) are scored, and the next pod goes on behind them.
 */
#ifndef SCHED_CYCLE_H
#define SCHED_CYCLE_H

#include "sched/profile.h"

enum { SCHED_REASONS = 32, SCHED_MESSAGE = 2048 };

struct sched_reasons {
    struct {
        const char *from; /* where the text was: most are always the same */
        char text[SCHED_REASON];
        unsigned nodes;
    } at[SCHED_REASONS];
    size_t count;
};

/* The arena and the profile outlive the cycle. */
void sched_cycle_init(struct sched_cycle *c, const struct sched_profile *profile, struct sched_state *state,
                      const struct sched_pod *pod, struct arena *arena);

struct sched_choice {
    struct sched_node *node; /* NULL: none will do */
    struct sched_node **hopeful; /* then: where ending other pods may help; in the arena */
    size_t hopeful_count;
    struct sched_reasons reasons;
};
void sched_choose(struct sched_cycle *c, const char *nominated, struct sched_choice *ret_choice);

/* Whether the node would take the pod now, also with the pods for which room was made there. Ask
 * sched_state_settle for the node afterwards. */
enum sched_verdict sched_fits(struct sched_cycle *c, struct sched_node *node);
/* What if a pod of this class left the node (-1) or came (1)? See sched_state_pretend. */
int sched_cycle_pretend(struct sched_cycle *c, struct sched_class *class, struct sched_node *node, int by,
                        bool ending) MUST_CHECK;

/* The advice's entry for a node, made when missing; NULL: its arena has failed. */
struct sched_opinion *sched_opinion(struct sched_advice *a, const struct sched_node *node);

/* "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) ...". */
void sched_explain(const struct sched_cycle *c, const struct sched_reasons *r, size_t nodes, struct buf *out);

#endif
