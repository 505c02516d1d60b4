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
extern const struct scenario trial_scenarios[], trial_pod_scenarios[], firewall_scenarios[];
extern const struct scenario maintenance_scenarios[], drain_scenarios[];
extern const struct scenario eviction_scenarios[], pressure_scenarios[], shutdown_scenarios[];
extern const struct scenario lease_scenarios[], name_scenarios[], virtual_ip_scenarios[];
extern const struct scenario node_failure_scenarios[];
extern const struct scenario clock_scenarios[], joining_scenarios[], token_scenarios[],
    restore_scenarios[];
extern const struct scenario deleted_volume_scenarios[], encryption_scenarios[];
extern const struct scenario notify_scenarios[], secret_scenarios[];
extern const struct scenario upgrade_scenarios[], upgrade_drain_scenarios[];
extern const struct scenario upgrade_from_git_scenarios[];
extern const struct scenario kernel_argument_scenarios[], power_scenarios[];
extern const struct scenario replicated_failure_scenarios[], replicated_operation_scenarios[];
extern const struct scenario replicated_deletion_scenarios[];

#endif
