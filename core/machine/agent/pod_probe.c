/* See pod_probe.h. */
#include "machine/agent/pod_probe.h"

void pod_probe_run(struct pod_probe *p)
{
    struct err err = {0};
    p->done(p->ctx, p->options->probe_pod_start(p->options->ctx, &err) < 0 ? &err : NULL);
}
