/*
 * The Backup that a new cluster starts with. It is created once: a key of the store, which backups
 * include, records that, so the owner's changes and its deletion last. A cluster that an older
 * release has created gets none.
 */
#ifndef BACKUP_DEFAULT_BACKUP_H
#define BACKUP_DEFAULT_BACKUP_H

#include "controlplane/store/store.h"
#include "kube/client/controller.h"

#define DEFAULT_BACKUP_NAME "default"
#define BACKUPS_PATH        "/apis/machine.keelson.dev/v1alpha1/backups"

bool default_backup_is_pending(struct store *store);
/* For the leader, while it is pending: takes the next step, and requeues the key. */
int default_backup_reconcile(struct store *store, const struct cache *backups,
                             struct plan *p) MUST_CHECK;

#endif
