/* Operations that reboot machines, or switch them off and on again. */
#ifndef TESTS_SIM_CLUSTER_POWER_H
#define TESTS_SIM_CLUSTER_POWER_H

#include "tests/sim/cluster/machines.h"

void power_reboot(void);
void power_shut_down_each(void); /* one after the other, so the last has no quorum */
void power_shut_down_cluster(void);

/* Call it before a request: the machine may go down in this boot, and its pods may stop. */
void power_expect(struct machine *m);
/* The owner's command still runs, so it may reach a machine that boots now. */
bool power_is_requesting(void);

#endif
