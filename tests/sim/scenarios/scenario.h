/* A directed test on a snapshot of an idle cluster; see docs/internals/simulator.md. */
#ifndef TESTS_SIM_SCENARIOS_SCENARIO_H
#define TESTS_SIM_SCENARIOS_SCENARIO_H

#include "tests/sim/cluster/machines.h"

enum cluster_size {
    ONE_NODE,   /* node1 */
    FOUR_NODES, /* the control plane nodes node1 to node3, and the worker node4 */
};

#define NODE1  (&machines[0])
#define NODE2  (&machines[1])
#define NODE3  (&machines[2])
#define WORKER (&machines[3])

struct scenario {
    const char *name; /* SUBJECT/CASE */
    enum cluster_size size;
    void (*run)(void);
};

/* Each ends with an empty row. */
extern const struct scenario lease_scenarios[];

#endif
