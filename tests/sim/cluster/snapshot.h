/* Runs a test on a copy of the simulated machines, which it leaves unchanged. */
#ifndef TESTS_SIM_CLUSTER_SNAPSHOT_H
#define TESTS_SIM_CLUSTER_SNAPSHOT_H

#include <stdbool.h>

/* Prints one TAP line, and returns whether `test` has passed. `program` with `arguments` must
 * replay it. */
bool snapshot_test(const char *program, const char *arguments, int trace,
                   void (*test)(const void *ctx), const void *ctx);

double snapshot_cpu_seconds(int who); /* RUSAGE_SELF or RUSAGE_CHILDREN */

#endif
