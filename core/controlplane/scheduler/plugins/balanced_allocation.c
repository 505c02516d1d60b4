/* NodeResourcesBalancedAllocation: favors nodes where the pod brings the allocated shares of CPU
 * and memory closer together. */
#include <math.h>

#include "controlplane/scheduler/plugins/plugins.h"

static enum sched_verdict pre_score(struct sched_part *p, struct sched_node *const *nodes,
                                    size_t count)
{
    const struct resources *ask = &p->cycle->pod.class->requests;
    (void)nodes, (void)count;
    return ask->cpu_milli || ask->memory_bytes ? SCHED_YES : SCHED_SKIP;
}

static double taken_share(int64_t wanted, int64_t allocatable)
{
    return wanted > allocatable ? 1 : (double)wanted / (double)allocatable;
}

static int64_t balance(const struct sched_node *node, int64_t cpu_milli, int64_t memory_bytes)
{
    const struct resources *have = &node->allocatable;
    if (!have->cpu_milli || !have->memory_bytes)
        return SCHED_SCORE_MAX;
    double difference =
        taken_share(cpu_milli, have->cpu_milli) - taken_share(memory_bytes, have->memory_bytes);
    return (int64_t)((1 - fabs(difference / 2)) * SCHED_SCORE_MAX);
}

/* The balance changes by at most half of the range, so scores lie in its upper half. */
static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    enum { HALF = SCHED_SCORE_MAX / 2 };
    const struct resources *ask = &p->cycle->pod.class->requests, *taken = &node->requested;
    int64_t before = balance(node, taken->cpu_milli, taken->memory_bytes);
    int64_t after =
        balance(node, taken->cpu_milli + ask->cpu_milli, taken->memory_bytes + ask->memory_bytes);
    return HALF + (HALF + after - before) / 2;
}

const struct sched_plugin sched_balanced = {
    .name = "NodeResourcesBalancedAllocation",
    .local = true,
    .weight = 1,
    .pre_score = pre_score,
    .score = score,
};
