/* Topology-aware routing hints: tracks the CPU capacity of each zone and assigns each endpoint of a
 * Service to a zone in proportion. Source: kubernetes.io, "Topology Aware Routing"; KEP-2433. */
#ifndef CTL_SERVICES_TOPOLOGY_HINTS_H
#define CTL_SERVICES_TOPOLOGY_HINTS_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

struct zone { /* lives as long as its `zones` */
    struct zone *next;
    int64_t cpu_milli;        /* of ready nodes that are no control plane */
    int64_t endpoints, share; /* of the Service that is being shared out */
    char name[];
};

struct zones {          /* all zero at first */
    struct zone *first; /* by name */
    struct map nodes;
    size_t unknown; /* ready nodes without a zone or without CPUs */
};

enum { ZONES_MOVED = 1, ZONES_RESIZED = 2 };

void zones_done(struct zones *z);
/* node: NULL if it is gone. Returns what has changed, as the flags above. */
unsigned zones_note(struct zones *z, const char *name, const struct json *node);
struct zone *zones_of_node(const struct zones *z, const char *name); /* NULL: none */

/* To share endpoints out: begin; count each in its zone's `endpoints`; share; then assign each. */
void zones_begin(struct zones *z);
/* NULL, or why there are to be no hints. */
const char *zones_share(struct zones *z);
struct zone *zones_assign(struct zones *z, struct zone *home);

#endif
