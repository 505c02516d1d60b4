/*
 * A majority of the replicas is gone for good, and one that is left goes on without them: with all
 * that its log holds, committed or not, since the others may have acknowledged it. What only they
 * had is lost, so the records of replicated volumes are reset (backup/replica_records.h).
 *
 * It goes on as somebody else. Under its new id, and with no other member, nothing that the former
 * members say or vote counts here, nor does its vote count for them. Its revision leaps, as a
 * restored backup's does (restore.h): it stays above whatever they answered, and whoever watches
 * sees that history is gone (-E_EXPIRED) and lists anew.
 *
 * The choice is one durable write to the file "hard". The next opening makes it so: the state
 * becomes a snapshot whose only member is this replica; interrupted, it does so again.
 */
#ifndef STORE_SURVIVOR_H
#define STORE_SURVIVOR_H

#include "lib/port/disk.h"
#include "lib/raft/raft.h"

struct store;

/* Of a closed store, which is one of several. seed: random. -E_NOT_FOUND: there is none. The disk
 * remains the caller's. */
int survivor_choose(struct disk *d, uint64_t seed, struct err *err) MUST_CHECK;

/* Of several survivors that one loses least whose log ends in the highest term, and there at the highest
 * index; its revision says nothing after a restart, when it does not know yet what was committed. */
void survivor_log_end(const struct store *s, uint64_t *ret_term, uint64_t *ret_index);

/* For open.c: the state of the snapshot is loaded, entries are those behind it. Leaves s as if
 * nothing had been read yet. */
int survivor_begin(struct store *s, struct raft_entry *const *entries, size_t count, struct err *err) MUST_CHECK;

#endif
