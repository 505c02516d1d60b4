/* An Upgrade of all machines, as in docs/operate/upgrade.md. maintenance.h has its invariants. */
#ifndef TESTS_SIM_CLUSTER_UPGRADE_H
#define TESTS_SIM_CLUSTER_UPGRADE_H

/* Draws what becomes of the first Upgrade: it succeeds, a node refuses the release or rolls it
 * back, or the owner deletes it midway. The owner then creates others until one succeeds. */
void upgrade_cluster(void);
/* No machine is between two releases, each reports the one that it runs, and none has a request. */
const char *upgrade_converged(void);

#endif
