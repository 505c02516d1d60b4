/* Each fault draws a machine and a moment, lasts for a while, and heals before it returns. */
#ifndef TESTS_SIM_CLUSTER_FAULTS_H
#define TESTS_SIM_CLUSTER_FAULTS_H

void fault_kill(void); /* processes and containers */
void fault_power_cut(void);
void fault_stall(void); /* a machine, a process or a disk */
void fault_partition(void);
void fault_full_disk(void);
void fault_clock_step(void);
void fault_node_off(void);    /* from before the operations until they end, or wait for it */
void fault_broken_disk(void); /* only for the copies of replicated volumes */

#endif
