/* Node-level resource usage: pods, system processes, the kernel, and on a host everything else. */
#ifndef NODE_RESOURCES_MACHINE_H
#define NODE_RESOURCES_MACHINE_H

#include "lib/port/machine_usage.h"
#include "node/kubelet/types.h"

struct machine_reading {
    struct machine_usage usage;
    int64_t working_set_bytes;
    int64_t cpu_nano_cores, window_ns; /* the mean over that time: 10 to 20 s, less at the start */
};

int machine_sampler_new(struct machine_sampler **ret_sampler) MUST_CHECK;
void machine_sampler_free(struct machine_sampler *s); /* accepts NULL */
/* Reads the machine now. The node's tick calls it too, which keeps the window short. */
int machine_measure(struct node *n, struct machine_reading *ret_reading) MUST_CHECK;

#endif
