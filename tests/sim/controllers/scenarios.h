/* Each scenario disturbs a copy of one cluster, which must then converge and become idle. */
#ifndef TESTS_SIM_CONTROLLERS_SCENARIOS_H
#define TESTS_SIM_CONTROLLERS_SCENARIOS_H

#include "tests/sim/cluster/round.h"

extern const struct action_table scenarios;

/* Three control plane nodes and a worker, with the workloads of fleet.h. */
void scenarios_create_cluster(const char *program);
void scenarios_play(const struct action *scenario);

#endif
