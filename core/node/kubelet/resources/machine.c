/* See machine.h. */
#include "node/kubelet/resources/machine.h"

#include "node/kubelet/context.h"

#define SHORTEST_NS (9 * 1000000000LL) /* a little under the node's tick */

struct machine_sampler {
    struct usage_reading older, newer;
};

int machine_sampler_new(struct machine_sampler **ret_sampler)
{
    struct machine_sampler *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    *ret_sampler = s;
    return 0;
}

void machine_sampler_free(struct machine_sampler *s)
{
    mem_free(s);
}

int machine_measure(struct node *n, struct machine_reading *ret_reading)
{
    struct usage_reading *older = &n->sampler->older, *newer = &n->sampler->newer;
    struct machine_usage u;
    int rc = machine_usage_read(n->o.data_fd, &u);
    if (rc < 0)
        return rc;
    const struct usage_reading now = {u.up_ns, u.cpu_ns};
    if (!newer->at_ns)
        *older = *newer = now;
    if (now.at_ns - newer->at_ns >= SHORTEST_NS) {
        *older = *newer;
        *newer = now;
    }
    int64_t window_ns = now.at_ns - older->at_ns, used_ns = now.cpu_ns - older->cpu_ns;
    *ret_reading = (struct machine_reading){
        .usage = u,
        .working_set_bytes = u.memory_bytes - u.memory_available_bytes,
        .cpu_nano_cores = window_ns > 0 ? (int64_t)((double)used_ns * 1e9 / (double)window_ns) : 0,
        .window_ns = window_ns,
    };
    return 0;
}
