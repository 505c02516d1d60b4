/*
 * The maintenance lock (kube/maintenance/maintenance.h) in the store.
 *
 * A write that changes the holders also replaces the Lease kube-system/keelson-maintenance, on
 * condition that its revision is still the one that the decision saw. Of two simultaneous requests
 * at any API servers, one therefore fails its transaction, and is decided again.
 *
 * Only the Lease's revision is relied on; its content is for people. So writing or deleting it
 * neither takes nor frees the lock, and admission does not see it.
 */
#ifndef API_MACHINE_LOCK_H
#define API_MACHINE_LOCK_H

#include "controlplane/api/write.h"
#include "kube/maintenance/maintenance.h"

/* For the NodeMachine in w->object, which has a new spec.power: adds the lock to the write, and
 * returns the state after it. Out of memory fails the write's arena. */
struct maintenance machine_lock_take(struct write *w);
/* The stored state, for a write that takes no lock. */
struct maintenance machine_lock_state(struct write *w);

/* Adds the Lease of the stored holders to a write that has no object. */
void machine_lock_refresh(struct write *w);

/* For struct kind. The controllers' requests are refused with 409 if they cannot have the lock. An
 * administrator who writes the same fields overrides it, with a warning. */
int machine_lock_commit_machine(struct write *w);
int machine_lock_commit_upgrade(struct write *w);
void machine_lock_deleted(struct write *w); /* of either kind */
int machine_lock_remove_member(struct write *w);

#endif
