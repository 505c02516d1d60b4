/*
 * The nodes that are eligible for a topology spread constraint (KEP-3094), counted by domain.
 * Constraints with the same node selection share a scope. The last few unused ones are cached,
 * because creating one visits all nodes.
 */
#ifndef SCHED_COUNTS_SCOPE_H
#define SCHED_COUNTS_SCOPE_H

#include "controlplane/scheduler/counts/domain_counts.h"
#include "controlplane/scheduler/state.h"

struct sched_scope_rule; /* a node selection, shared by the scopes of all topologies */

struct sched_scope {
    struct list link;   /* on sched_state.scopes */
    struct list unused; /* without references, on sched_state.unused_scopes; the last used first */
    uint32_t refs, topology;
    uint64_t id;
    struct sched_scope_rule *rule;
    struct sched_domain_counts nodes;
};

/* With a reference; NULL: out of memory. spec: the members nodeSelector, affinity and tolerations
 * of a pod's spec, as far as they are honoured, and "labels", the keys that a node must have. */
struct sched_scope_rule *sched_scope_rule_get(struct sched_state *s,
                                              const struct json *spec) MUST_CHECK;
void sched_scope_rule_unref(struct sched_state *s,
                            struct sched_scope_rule *rule); /* accepts NULL */

/* With a reference; NULL: out of memory. */
struct sched_scope *sched_scope_get(struct sched_state *s, struct sched_scope_rule *rule,
                                    uint32_t topology) MUST_CHECK;
void sched_scope_unref(struct sched_state *s, struct sched_scope *scope); /* accepts NULL */
bool sched_scope_has(const struct sched_scope *scope, const struct sched_node *node);

/* For state.c: a known node comes (1) or goes (-1); it does both for a change. */
void sched_scopes_node(struct sched_state *s, const struct sched_node *node, int by);
/* Frees all but so many of those that nobody uses. */
void sched_scopes_trim(struct sched_state *s, size_t kept);

#endif
