/* Upgrades in scenarios. The invariants of tests/sim/cluster/maintenance.h hold throughout. */
#ifndef TESTS_SIM_SCENARIOS_UPGRADING_H
#define TESTS_SIM_SCENARIOS_UPGRADING_H

#include "tests/sim/cluster/slots.h"
#include "tests/sim/scenarios/observe.h"

#define WORKER2 (&machines[4])
#define WORKER3 (&machines[5])

#define OLD_RELEASE slots_release(0, 0)
#define NEW_RELEASE slots_release(0, 1)

/* Fields of a spec, with a trailing comma. */
#define ONLY_WORKERS                                                                 \
    "backup: None, nodeSelector: {matchExpressions: [{key: kubernetes.io/hostname, " \
    "operator: NotIn, values: [node1, node2, node3]}]}, "

/* Upper bounds: for all nodes to stage a release, and for one to reboot and pass its trial. */
enum { STAGING_S = 30, NODE_S = 150 };

void upgrading_begin(int workers); /* adds workers up to that number, and observes the invariants */

const char *upgrading_path(const char *name);
void upgrading_create(const char *name, const char *version, const char *spec); /* YAML fields */
void upgrading_change(const char *name, const char *spec);                      /* a JSON object */
/* For its current generation. The patterns are for the message, and for the phases of the nodes,
 * which read "node1=Upgraded node2=Trial". */
const char *upgrading_is(const char *name, const char *phase, const char *message,
                         const char *nodes);
const char *upgrading_nodes(const char *name, const char *phases); /* in any phase of its own */

/* While it is on, no container runs on NEW_RELEASE there, so the machine stays on trial. */
void upgrading_hold(const struct machine *m, bool on);
const char *upgrading_cordoned(const char *nodes); /* exactly these, separated by spaces */
const char *upgrading_left_no_request(void);

/* Starts the Deployment FRAGILE_POD on node4. It runs only on workers, and its budget lets no pod
 * go that is not ready. */
void upgrading_start_fragile(void);
const char *upgrading_fragile_is_on(const struct machine *m); /* with its only pod, and ready */

/* owner: the kind of a controller that never replaces it; or NULL. Its label `app` is its name
 * without the digits. */
void upgrading_start_pod(const char *name, const struct machine *m, const char *owner,
                         const char *container, const char *spec);
/* Creates the PodDisruptionBudget keep-APP, and waits until it counts so many healthy pods. */
void upgrading_protect(const char *app, int min_available, int healthy);
const char *upgrading_budget_path(const char *app);

#endif
