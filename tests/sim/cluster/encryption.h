/*
 * Encrypted volumes. OPERATION_VOLUME_KEYS is a model that sometimes fails, and the fake runtime
 * refuses an encrypted volume until it has succeeded in this boot.
 *
 * Invariant: a claim that asks for encryption gets no volume in clear text.
 */
#ifndef TESTS_SIM_CLUSTER_ENCRYPTION_H
#define TESTS_SIM_CLUSTER_ENCRYPTION_H

#include "tests/sim/appliance/call.h"

/* False: it is another operation, or the node has no key and needs none. */
bool encryption_serve(int machine, struct appliance_call *call);

void encryption_use_volume(void); /* the owner's operation; its workload stays */

#endif
