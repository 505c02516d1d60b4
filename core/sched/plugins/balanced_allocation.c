/* NodeResourcesBalancedAllocation: favors nodes whose CPU and memory are allocated in similar
 * proportions. */
#include <math.h>

#include "sched/plugins/plugins.h"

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

static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    const struct resources *ask = &p->cycle->pod.class->requests;
    int64_t cpu = ask->cpu_milli + node->requested.cpu_milli,
            cpu_have = node->allocatable.cpu_milli;
    int64_t memory = ask->memory_bytes + node->requested.memory_bytes,
            memory_have = node->allocatable.memory_bytes;
    if (!cpu_have || !memory_have)
        return SCHED_SCORE_MAX;
    double deviation = fabs((taken_share(cpu, cpu_have) - taken_share(memory, memory_have)) / 2);
    return (int64_t)((1 - deviation) * SCHED_SCORE_MAX);
}

const struct sched_plugin sched_balanced = {
    .name = "NodeResourcesBalancedAllocation",
    .weight = 1,
    .pre_score = pre_score,
    .score = score,
};
