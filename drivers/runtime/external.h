/*
 * Pods with an external OCI runtime (pods.external_runtimes). The kubelet sends only a name; the
 * program comes from this process's own settings. The pod's shim gets it with the plan of the
 * sandbox, and from then on starts nothing with the built-in runtime (drivers/shim/monitor.h).
 */
#ifndef DRIVERS_RUNTIME_EXTERNAL_H
#define DRIVERS_RUNTIME_EXTERNAL_H

#include "drivers/runtime/engine_int.h"

/* Whether the runtime is installed and can run this pod. 0 for a pod without one. */
int external_check_pod(const struct engine *e, const struct runtime_pod *pod,
                       struct err *err) MUST_CHECK;
int external_check_container(const struct container_spec *s, struct err *err) MUST_CHECK;
/* Replaces *done and *ctx by a step that starts the sandbox, after a success, and then calls them.
 * The runtime may take over the pod's addresses, so the network must be complete by then. */
int external_begin(struct sandbox *p, const char *name, runtime_done_fn **done,
                   void **ctx) MUST_CHECK;

#endif
