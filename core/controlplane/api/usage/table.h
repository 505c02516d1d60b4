/*
 * Usage and costs of nodes and namespaces. Each value is a sum over minutes, so the table of a
 * longer period is the sum of the tables of its parts.
 *
 * A key is "n/NODE" or "s/NAMESPACE/UID": a node that registers again keeps its history, and a
 * namespace that is created again does not. Rows such as "s/__idle__" have only costs.
 */
#ifndef API_USAGE_TABLE_H
#define API_USAGE_TABLE_H

#include "lib/base/arena.h"
#include "lib/base/map.h"

enum usage_scope { USAGE_NODE = 'n', USAGE_NAMESPACE = 's' };
enum { USAGE_KEY_MAX = 255, USAGE_TABLE_ROWS = 30000, USAGE_COST_PARTS = 7 };
#define USAGE_OTHER "__other__" /* the sum of the rows that exceed a limit */

enum usage_value {                 /* stored in this order */
                   USAGE_MEASURED, /* the minutes that the next three cover */
                   USAGE_CPU_MILLICORES,
                   USAGE_MEMORY_BYTES,
                   USAGE_DISK_BYTES,
                   USAGE_PODS,
                   USAGE_COST, /* hourly rates: CPU, memory, GPU, storage, shared, idle, total */
                   USAGE_VALUES = USAGE_COST + USAGE_COST_PARTS
};

struct usage_row {
    struct usage_row *next;
    struct str key;
    double of[USAGE_VALUES];
};

struct usage_table {
    struct arena arena; /* if it has failed, rows are missing */
    struct map index;
    struct usage_row *first;
};

void usage_table_init(struct usage_table *t);
void usage_table_done(struct usage_table *t);
void usage_table_add(struct usage_table *t, struct str key, const double values[USAGE_VALUES]);
void usage_values_add(double *sum, const double *values, size_t count);
int64_t usage_mean(double sum, double minutes); /* rounded; -1 without minutes */

struct str usage_key(struct arena *a, enum usage_scope scope, struct str name, struct str uid);
struct str usage_key_other(enum usage_scope scope);
struct str usage_key_name(struct str key);

#endif
