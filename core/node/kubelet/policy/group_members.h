/*
 * The AddressGroups that this node's policies use: their numbers, and which of their members the
 * runtime has been given. Only a group that has changed is read again.
 */
#ifndef NODE_POLICY_GROUP_MEMBERS_H
#define NODE_POLICY_GROUP_MEMBERS_H

#include "kube/client/cache.h"
#include "lib/base/map.h"
#include "lib/port/policy.h"

struct members { /* all zero at first */
    struct map groups;
    uint32_t last_number;
    const char *omitted; /* the namespace of a group that did not fit when last taken, or NULL */
};

/* Also to begin again, when the runtime has nothing. */
void members_clear(struct members *m);
/* No group is used, until members_use says so again. */
void members_unuse(struct members *m);
/* The group's number; 0: out of memory. */
uint32_t members_use(struct members *m, const char *namespace, const char *name);
bool members_uses(const struct members *m, const struct object *group);
/* Appends the entries that have gone and come since the last time. When a buffer has failed,
 * only members_clear helps. The largest groups of the largest namespaces count as empty until the
 * rest fit `max_count`. */
void members_take(struct members *m, const struct cache *groups, size_t max_count, struct buf *gone,
                  struct buf *come);

#endif
