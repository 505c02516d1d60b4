/*
 * What must hold at every revision:
 *
 *  1. The fleet's workloads keep the promises that fleet.h lists, and delete no pod by force.
 *  2. A Job's count of succeeded pods never falls, and never exceeds its completions.
 *  3. A volume is never bound to a second claim.
 *  4. No two pods have one address, and a Node's CIDR has the addresses of exactly its own pods.
 *  5. A namespace has no more ConfigMaps than its quota allows.
 */
#ifndef TESTS_SIM_CONTROLLERS_INVARIANTS_H
#define TESTS_SIM_CONTROLLERS_INVARIANTS_H

#include <stdbool.h>

void invariants_start(void);       /* and the informers */
void invariants_waive_fleet(void); /* before the scenario itself removes the fleet's pods */
bool invariants_node_was_lost(void);
void invariants_await_idle(void); /* a minute in which only heartbeats are written */

#endif
