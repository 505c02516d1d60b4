/*
 * The frontend table (IP, protocol, port) with change tracking against what the kernel has.
 * Several owners (Services, hostPorts) may be candidates for one frontend: a cluster IP wins, then
 * a Service, then the lowest rank, then an owner's first rule. Each call costs only what it
 * changes.
 */
#ifndef PROXY_FRONTENDS_H
#define PROXY_FRONTENDS_H

#include "lib/base/arena.h"
#include "lib/base/buf.h"
#include "lib/base/list.h"
#include "lib/base/map.h"
#include "lib/port/rules.h"

struct frontends {
    struct map owners, targets;
    struct list changed; /* of targets */
    struct buf taken;    /* struct target *: those of the last table's services */
    uint32_t last_list_id;
};

void frontends_init(struct frontends *c);
void frontends_done(struct frontends *c);
/* The order, for qsort, that the backends of a rule must be in. None may be there twice. */
int frontends_compare_backends(const void *a, const void *b);
/* All rules of one owner, copied; none: it is gone. Lists at the same address are shared. After
 * -E_NOMEM it has only some of them. */
int frontends_set(struct frontends *c, struct str owner, const char *rank,
                  const struct rules_service *rules, size_t count) MUST_CHECK;
/* Fills in the services of t: all, or with t->partial what differs from the last time. They live in
 * the arena, and until the next change. After -E_NOMEM the next table must be a whole one. */
int frontends_take(struct frontends *c, struct arena *a, struct rules_table *t) MUST_CHECK;
/* The service at this index of the last table, and the owner who has its address and port now.
 * NULL: there is none. Both are valid until the next change. */
const struct rules_service *frontends_taken(const struct frontends *c, size_t index,
                                            const char **ret_owner);

#endif
