/*
 * A scheduler that is slow and obvious: it looks at every pod of every node each time anew, from plain
 * structs. What the real one decides is compared with it on random clusters.
 */
#ifndef TESTS_UNIT_SCHED_REFERENCE_H
#define TESTS_UNIT_SCHED_REFERENCE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { REF_NODES = 12, REF_PODS = 200, REF_TERMS = 2 };
enum ref_topology { REF_HOST, REF_ZONE, REF_RACK };
enum ref_answer { REF_YES, REF_NO, REF_NEVER };

struct ref_node {
    bool there, unschedulable;
    int cpu, memory, pods; /* in 100m, in 128Mi */
    int zone, rack, disk;  /* -1: no such label */
    int taint;             /* 0: none, 1: NoSchedule, 2: PreferNoSchedule */
};

struct ref_term {
    enum { REF_NONE, REF_NEAR, REF_APART, REF_LIKES, REF_DISLIKES } type;
    enum ref_topology topology;
    int app, weight;
    enum { REF_OWN, REF_LISTED, REF_ALL, REF_TEAM } namespaces; /* listed: number 1; team: those with an odd number */
    bool same_tier; /* matchLabelKeys */
};

struct ref_spread {
    enum { REF_FREE, REF_HARD, REF_SOFT } type;
    enum ref_topology topology;
    int app, skew, least_domains;
    bool any_affinity, honours_taints;
};

struct ref_pod {
    bool there, ending, tolerates;
    int node; /* -1: waits */
    int namespace, app, tier, priority, started;
    int cpu, memory, port; /* 0: none said */
    int disk, likes_disk;  /* -1: any */
    bool never_preempts;
    struct ref_term terms[REF_TERMS];
    struct ref_spread spread[REF_TERMS];
};

struct ref_cluster {
    struct ref_node nodes[REF_NODES];
    struct ref_pod pods[REF_PODS];
};

enum ref_answer ref_filter(const struct ref_cluster *c, const struct ref_pod *p, int node);
/* Scores of the nodes that would do; -1: it would not. False: none would. */
bool ref_scores(const struct ref_cluster *c, const struct ref_pod *p, int64_t ret_scores[REF_NODES]);

struct ref_victims { /* what upstream compares, in its order */
    bool possible;
    int64_t highest, sum;
    int count, started;
    bool victim[REF_PODS];
};
/* Who must go from a node so that the pod has room. */
void ref_preempt(const struct ref_cluster *c, const struct ref_pod *p, int node, struct ref_victims *ret);
/* Negative: a is better. */
int ref_compare(const struct ref_victims *a, const struct ref_victims *b);

#endif
