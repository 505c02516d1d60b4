/*
 * Exclusive CPU and NUMA memory assignments of containers, and their checkpoint file,
 * DATA/node/placement.json:
 *
 *   [{"pod": UID, "container": NAME, "cpus": "2-3", "nodes": MASK,
 *     "taken": {"cpus": "2-3", "memory": [BYTES OF NODE 0, ...], "hugepages-2Mi": [...]}}]
 */
#ifndef NODE_RESOURCES_ASSIGNMENTS_H
#define NODE_RESOURCES_ASSIGNMENTS_H

#include "lib/base/list.h"
#include "lib/port/machine_layout.h"
#include "node/kubelet/types.h"

struct assignment {
    struct list link;
    char pod_uid[UID_TEXT], container[64];
    struct cpu_set cpus; /* empty: it runs on the shared ones */
    unsigned nodes;      /* a bit for each NUMA node */
    /* What others cannot have for its sake: an init container borrows from its own pod first. */
    struct machine_room taken;
};

struct assignment *assignment_new(struct list *assignments, const char *pod_uid,
                                  const char *container); /* or NULL */
void assignment_free(struct assignment *g);
/* Adds those of the file, if there is one, but none of CPUs or nodes that the machine has lost. */
int assignments_load(struct list *assignments, int dir_fd, const struct machine_layout *l,
                     struct err *err) MUST_CHECK;
int assignments_save(struct list *assignments, int dir_fd, struct err *err) MUST_CHECK;

#endif
