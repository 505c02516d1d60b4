/* The owner's replicated volumes (docs/storage/replicated-volumes.md). In the cluster simulator,
 * the StatefulSet default/orders has one. replicas.h has the invariants. */
#ifndef TESTS_SIM_CLUSTER_REPLICATED_H
#define TESTS_SIM_CLUSTER_REPLICATED_H

#include "tests/sim/cluster/machines.h"

#define REPLICATED_CLASS "replicated"
#define REPLICATED_POD   "orders-0"

const char *replicated_apply_class(void);
const char *replicated_promote(const char *claim, const struct machine *m);
void replicated_observe(void); /* adds the records to the trace */

/* From now on, the owner also promotes a copy, or starts empty, if a wiped disk requires that. */
void replicated_create(void);
const char *replicated_converged(void);
/* Whether its pod may be replaced while it runs there: a fault has delayed the node's deadline. */
bool replicated_may_linger(int machine, const char *pod);

/* Operations. */
void replicated_move(void);
void replicated_expand(void);
void replicated_promote_survivor(void);
void replicated_restore(void);
void replicated_convert(void);
void replicated_undelete(void);

#endif
