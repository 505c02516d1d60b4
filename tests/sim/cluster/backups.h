/*
 * The procedures of docs/recover: backups.md, deleted.md and lost-cluster.md.
 *
 * Invariant: a backup has the state of the time at which it was taken, and each member serves the
 * same bytes for it for ever.
 */
#ifndef TESTS_SIM_CLUSTER_BACKUPS_H
#define TESTS_SIM_CLUSTER_BACKUPS_H

#include "lib/codec/json.h"

void backups_download(void); /* a new backup, to the workstation */
void backups_create(void);   /* a Backup object */
void backups_restore(void);  /* any earlier backup, in place */
void backups_restore_and_undo(void);
void backups_restore_objects(void);
/* During workloads_scale_cache: takes a backup, scales up again, and restores the backup. */
void backups_restore_scale_down(void);

/* A member's disk is wiped, and may have had the only copy of a recent Backup. */
void backups_lose_holder(void);
bool backups_is_lost(const struct json *backup); /* its status asks for a new one */
const char *backups_converged(void);
const char *backups_have_holders(void); /* each member is one, and its disk has the file */

#endif
