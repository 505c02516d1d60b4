/*
 * How much of each disk the provisioner (local.c) has given to volumes, kept as running sums so
 * that one claim costs the same however many volumes its node has.
 *
 * A disk's sum has two parts: the volumes in the cache, and promises. A promise covers a write from
 * when it is planned until the cache shows it, or until it fails. So no two claims get the same
 * bytes, although they are reconciled side by side.
 *
 * A replicated volume counts by its record, on both disks, until a copy is kept or erased.
 *
 * A disk is named by its node and its ID, which is empty for the system disk. A claim is named by
 * its key, NAMESPACE/NAME, and a record's own promises by "/NAME". An all-zero ledger is empty.
 */
#ifndef CTL_VOLUMES_LOCAL_LEDGER_H
#define CTL_VOLUMES_LOCAL_LEDGER_H

#include "kube/client/cache.h"
#include "lib/base/map.h"

struct local_ledger {
    struct map sums;     /* by NODE/ID */
    struct map volumes;  /* by name: one for each object of the cache, unless memory ran out */
    struct map records;  /* likewise */
    struct map promises; /* by claim */
};

struct local_promise {
    const char *claim, *node, *volume;
    struct str disk_id;
    int64_t bytes;        /* that the volume gains */
    int64_t volume_bytes; /* what it takes of that disk afterwards */
    int64_t port;         /* of a new record, or 0 */
};

void local_ledger_done(struct local_ledger *l);

/* For each change of the cache of volumes; new is NULL for a deleted one. True: space is free now.
 */
bool local_ledger_update(struct local_ledger *l, struct object *old, struct object *new);
/* The same for the cache of ReplicatedVolumes. */
bool local_ledger_update_record(struct local_ledger *l, struct object *old, struct object *new);
/* Before a decision: adds the volumes for which memory had run out. -E_NOMEM. */
int local_ledger_complete(struct local_ledger *l, const struct cache *volumes,
                          const struct cache *records) MUST_CHECK;
int64_t local_ledger_given(const struct local_ledger *l, const char *node, struct str disk_id);

/* Adds to the claim's promises. -E_NOMEM. */
int local_ledger_promise(struct local_ledger *l, const struct local_promise *promise) MUST_CHECK;
/* False: the claim had none. */
bool local_ledger_withdraw(struct local_ledger *l, const char *claim);
bool local_ledger_promises_node(const struct local_ledger *l, const char *claim, const char *node);
bool local_ledger_promises_port(const struct local_ledger *l, int64_t port);

#endif
