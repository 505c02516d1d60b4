/* What scenarios read: API objects, the machines' logs and their processes. */
#ifndef TESTS_SIM_SCENARIOS_OBSERVE_H
#define TESTS_SIM_SCENARIOS_OBSERVE_H

#include "tests/sim/runtime/host/containers.h"
#include "tests/sim/scenarios/expect.h"

/* ---- objects; each request is repeated until it succeeds ---- */

const struct json *fetch(const char *path);
const char *field(const char *path, const char *json_path); /* as JSON, unless it is a string */
const char *condition(const char *path, const char *type);  /* its status */
const char *events_of(const char *name);                    /* lines of "REASON MESSAGE" */
const char *taints_of(const struct machine *m);             /* "KEY:EFFECT " for each */
const char *health_output(const char *arguments);           /* followed by "exit 0" if healthy */
struct machine *current_leader(void);

const char *pod_path(const char *name);
/* Waits until it is ready. `container` and `spec` are further fields, in YAML's flow style. */
void pod_start(const char *name, const struct machine *m, const char *container, const char *spec);
void pod_create(const char *name, const struct machine *m, const char *container, const char *spec);
void deployment_start(const char *name, int replicas, const char *container, const char *spec);
const char *deployment_has_ready(const char *name, int replicas);

/* ---- machines ---- */

int log_count(const struct machine *m, const char *text);
/* Blocks until within 10 ms after the next line with this text, and returns the time. */
int64_t log_await(const struct machine *m, const char *text, int max_s);

int process_of(const struct machine *m, const char *role); /* 0: it does not run */
void signal_process(struct machine *m, const char *role, int signal);
/* The running container of the first pod whose name starts so, or NULL. */
struct fake_container *container_of(const struct machine *m, const char *prefix);

void isolate(const struct machine *m, bool cut); /* from the other nodes */
void append_config(const struct machine *m, const char *yaml);
/* The same, and waits until the node has restarted with it. */
void restart_with_config(struct machine *m, const char *yaml);

#endif
