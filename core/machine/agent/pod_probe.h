/*
 * The check that the trials of releases and configurations share: a container starts, uses its
 * volumes, resolves the Service default/kubernetes and connects to it. A success is remembered, and
 * the pod remains, until machine_agent_options.probe_pod_stop.
 */
#ifndef MACHINE_POD_PROBE_H
#define MACHINE_POD_PROBE_H

#include "machine/agent/agent.h"

struct pod_probe {
    const struct machine_agent_options *options;
    /* failure: NULL, or what does not work, with a code of node_probe_pod_start; valid during the
     * call. */
    void (*done)(void *ctx, const struct err *failure);
    void *ctx;
};

/* Checks once. `done` runs once, before this returns. The first checks fail while the pod
 * starts. */
void pod_probe_run(struct pod_probe *p);

#endif
