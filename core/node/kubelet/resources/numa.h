/* NUMA-aware selection of CPUs and memory. Sets of NUMA nodes are bit masks. */
#ifndef NODE_RESOURCES_NUMA_H
#define NODE_RESOURCES_NUMA_H

#include "lib/port/machine_layout.h"

struct numa_request {
    int64_t cpus, bytes[MEMORY_KINDS];
};

bool numa_request_is_empty(const struct numa_request *d);
void room_add(struct machine_room *to, const struct machine_room *part);
void room_remove(struct machine_room *from, const struct machine_room *part);
/* Leaves only the CPUs of whose core all are there. */
void room_keep_whole_cores(const struct machine_layout *l, struct machine_room *room);
unsigned numa_threads_of_core(const struct machine_layout *l);

bool numa_fits(const struct machine_layout *l, const struct machine_room *room, unsigned nodes,
               struct numa_request d);
/* All sets of the machine's nodes in turn, the smaller first: 0 begins, and 0 is the end. */
unsigned numa_next(const struct machine_layout *l, unsigned nodes);
/* Adds to `to` as much of *d as `from` has on these nodes, and leaves in *d what is missing. Whole
 * cores go first, and single CPUs come from cores that are broken up already. */
void numa_take(const struct machine_layout *l, struct machine_room from, unsigned nodes,
               struct numa_request *d, struct machine_room *to);

#endif
