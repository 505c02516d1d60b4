/*
 * Invariant: no acknowledged write is lost, and none returns, unless the owner has asked for it.
 *
 * A client creates the ConfigMaps 0, 1, 2... in the namespace `writes`, and an informer follows
 * them. Revisions must rise, also through a restore.
 */
#ifndef TESTS_SIM_CLUSTER_WRITES_H
#define TESTS_SIM_CLUSTER_WRITES_H

#include <stdbool.h>
#include <stdint.h>

enum { MAX_WRITES = 1024 };
enum write_state { WRITE_ABSENT, WRITE_UNKNOWN, WRITE_PRESENT };

struct write_set { /* what a store or a backup has, or is expected to have */
    uint8_t state[MAX_WRITES];
    unsigned restores; /* that had begun by then */
};

void writes_start(void);
void writes_stop(void);
const char *writes_converged(void);

/* What a backup must have that is taken between the two calls. */
void writes_backup_begin(struct write_set *ret_backup);
void writes_backup_end(struct write_set *backup);

/* One restore at a time. `replaced` becomes what its undo must have. One that has failed may have
 * taken effect all the same, and must be repeated. */
void writes_restore_begin(const struct write_set *backup, struct write_set *ret_replaced);
void writes_restore_end(const struct write_set *backup, struct write_set *replaced);

void writes_add(struct write_set *set, const char *name);
void writes_check(const char *where, const struct write_set *expected,
                  const struct write_set *found);

#endif
