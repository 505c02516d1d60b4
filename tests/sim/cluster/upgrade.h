/* An Upgrade of all machines, as in docs/operate/upgrade.md. maintenance.h has its invariants. */
#ifndef TESTS_SIM_CLUSTER_UPGRADE_H
#define TESTS_SIM_CLUSTER_UPGRADE_H

#include <stdint.h>

/* Draws what becomes of the first Upgrade: it succeeds, a node refuses the release or rolls it
 * back, or the owner deletes it midway. The owner then creates others until one succeeds, or
 * gives the next release to the same one, which has a window. */
void upgrade_cluster(void);
/* No machine is between two releases, each reports the one that it runs, and none has a request. */
const char *upgrade_converged(void);

/* A daily spec.window in YAML, which opens at that Unix time. */
const char *upgrade_window(int64_t opens_s, int length_s);

#endif
