/*
 * The CPUs and NUMA memory that containers have for themselves, and the file that keeps them over a
 * restart, DATA/node/placement.json:
 *
 *   [{"pod": UID, "container": NAME, "cpus": "2-3", "nodes": MASK,
 *     "taken": {"cpus": "2-3", "memory": [BYTES OF NODE 0, ...], "hugepages-2Mi": [...]}}]
 */
#ifndef NODE_RESOURCES_GRANTS_H
#define NODE_RESOURCES_GRANTS_H

#include "base/list.h"
#include "node/types.h"
#include "port/machine_layout.h"

struct grant {
    struct list link;
    char pod_uid[UID_TEXT], container[64];
    struct cpu_set cpus; /* empty: it runs on the shared ones */
    unsigned nodes;      /* a bit for each NUMA node */
    /* What others cannot have for its sake: an init container borrows from its own pod first. */
    struct machine_room taken;
};

struct grant *grant_new(struct list *grants, const char *pod_uid,
                        const char *container); /* or NULL */
void grant_free(struct grant *g);
/* Adds those of the file, if there is one, but none of CPUs or nodes that the machine has lost. */
int grants_load(struct list *grants, int dir_fd, const struct machine_layout *l,
                struct err *err) MUST_CHECK;
int grants_save(struct list *grants, int dir_fd, struct err *err) MUST_CHECK;

#endif
