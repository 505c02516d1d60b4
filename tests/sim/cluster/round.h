/* A round: two overlapping operations and a fault, after which the cluster must converge. */
#ifndef TESTS_SIM_CLUSTER_ROUND_H
#define TESTS_SIM_CLUSTER_ROUND_H

#include <stdbool.h>
#include <stddef.h>

struct action {
    const char *name;
    void (*run)(void);
};

struct action_table {
    const struct action *rows;
    size_t count;
};

extern const struct action_table operations, faults;

struct round {                    /* each may be NULL */
    const struct action *earlier; /* an operation that ends before the others begin */
    const struct action *first, *second, *fault;
};

/* Three control plane nodes and a worker, with workloads and with backups of their past. */
void round_create_cluster(const char *program);
void round_play(const struct round *r);

/* For faults. Only the first call starts them. */
void round_start_operations(void);
bool round_is_operating(void);

#endif
