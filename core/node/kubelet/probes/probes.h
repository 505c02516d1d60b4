/* Startup, liveness and readiness probes of a container (pkg/kubelet/prober). */
#ifndef NODE_PROBES_PROBES_H
#define NODE_PROBES_PROBES_H

#include "node/kubelet/types.h"

enum probe_kind { PROBE_STARTUP, PROBE_LIVENESS, PROBE_READINESS, PROBE_KINDS };
enum probe_result { PROBE_PASSED, PROBE_FAILED, PROBE_UNKNOWN, PROBE_RESULTS };

int probes_new(struct container *c) MUST_CHECK; /* the container's state of this module */
void probes_free(struct container *c);

bool probes_started(const struct container *c); /* the startup probe has passed, or there is none */
bool probes_ready(const struct container *c);
unsigned probes_count(const struct container *c, enum probe_kind kind, enum probe_result result);

/* What the status said before the kubelet restarted: probes of a running container go on from there. */
void probes_recall(struct container *c, bool started, bool ready);
void probes_set_ready(struct container *c, bool ready); /* of a terminated one: an init container that succeeded is */
void probes_reset(struct container *c);                 /* before a new run */
/* The container runs: its started and ready are set by what probes it has. */
void probes_start(struct container *c);
void probes_stop(struct container *c); /* it has terminated, and is neither started nor ready */
/* It is being stopped, or its pod ends: no startup or liveness probe may stop it again. Whether it is
 * ready goes on being asked until it ends: connections that are open, or come late, are still served. */
void probes_hold(struct container *c);

#endif
