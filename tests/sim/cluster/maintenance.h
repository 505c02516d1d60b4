/*
 * Invariants of upgrades, configuration changes and resets. Whenever one takes a step on a node,
 * they are checked on the objects as of that revision:
 *
 *  1. One node is in maintenance at a time. Only workers share it, up to maxUnavailable.
 *  2. A member starts only if a quorum remains, and one of two only with allowQuorumLoss.
 *  3. An Upgrade drains a node once all have staged the release, none has failed, and there is a
 *     backup. It drains none while it is paused, and leaves no other node cordoned.
 *  4. Control plane nodes are upgraded first, and the leader is the last of them.
 *  5. A node reboots only when it is cordoned and drained.
 */
#ifndef TESTS_SIM_CLUSTER_MAINTENANCE_H
#define TESTS_SIM_CLUSTER_MAINTENANCE_H

void maintenance_observe(void); /* from now on */

#endif
