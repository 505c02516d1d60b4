/*
 * What the filters said of each node, kept for pods that few nodes or none will take. The first
 * such pod looks at all nodes. Those after it, alike in all that these filters regard
 * (sched_plugin.basis), look only at the nodes that passed or have changed since. A sieve holds the
 * answers of the first so many parts of a cycle; the others are asked each time.
 */
#ifndef SCHED_SIEVE_H
#define SCHED_SIEVE_H

#include "sched/cycle.h"

enum sched_pile {
    SCHED_PASSED,
    SCHED_HOPEFUL, /* ending other pods may help */
    SCHED_PILES,
};

/* The sieve that spares this cycle the most, brought up to date; or NULL. */
struct sched_sieve *sched_sieve_find(struct sched_cycle *c);
/* After a search that found so many nodes: a sieve that would have spared it most of its refusals,
 * if there can be a better one than that which it had (or NULL). */
struct sched_sieve *sched_sieve_new(struct sched_cycle *c, const struct sched_sieve *had,
                                    size_t found);
/* Frees all but so many, which were used last. */
void sched_sieves_trim(struct sched_state *s, size_t kept);

/* These accept NULL for a sieve without nodes. */
size_t sched_sieve_count(const struct sched_sieve *v, enum sched_pile pile);
/* Round and round a pile that is not empty. */
struct sched_node *sched_sieve_next(struct sched_sieve *v, enum sched_pile pile);
/* Adds why the nodes that did not pass were refused, and to the cycle by whom. */
void sched_sieve_refusals(const struct sched_sieve *v, struct sched_cycle *c,
                          struct sched_reasons *to);
/* Preemption has found a hopeful node useless, by the word of that part (SCHED_PLUGINS: of none),
 * for these reasons. True: that is kept, and the node is off the pile until it changes. */
bool sched_sieve_give_up(struct sched_sieve *v, const struct sched_node *node, size_t part,
                         const struct sched_reasons *why);
/* Adds the reasons of all those; their number. */
size_t sched_sieve_given_up(const struct sched_sieve *v, struct sched_reasons *to);

/* A hash that pods share for which the parts that refused this one answer alike; 0: that is not
 * known. */
uint64_t sched_refusal_hash(struct sched_cycle *c);

#endif
