/* NodeConfigurations, and what the nodes report of them. */
#ifndef TESTS_SIM_SCENARIOS_ROLLOUT_H
#define TESTS_SIM_SCENARIOS_ROLLOUT_H

#include "tests/sim/scenarios/observe.h"

#define TRIAL_BEGINS "is on trial" /* in a node's log */
#define TRIAL_FAILS  "reverting the configuration"

enum { TRIAL_S = 120 }; /* the default of spec.trialSeconds */

const char *rollout_path(const char *name);
void rollout_apply(const char *name, const char *spec); /* the fields, in YAML's flow style */
void rollout_delete(const char *name);                  /* and waits until it is gone */
/* For its current generation. `pattern` is for the message. */
const char *rollout_is(const char *name, const char *phase, const char *pattern);

/* Applies it, and returns the time at which the node begins its trial. */
int64_t rollout_begin_trial(const struct machine *m, const char *name, const char *spec);
/* The node reverts exactly at the default deadline. */
void rollout_await_deadline(const struct machine *m, int64_t began_ns);
/* The same, and the rollout reports why. */
void rollout_expect_expiry(const struct machine *m, int64_t began_ns, const char *name,
                           const char *pattern);

const char *node_machine_path(const struct machine *m);
const char *rollout_field(const struct machine *m, const char *name); /* in status.configuration */
const char *rollout_effective(const struct machine *m, const char *key); /* "VALUE SOURCE" */

#endif
