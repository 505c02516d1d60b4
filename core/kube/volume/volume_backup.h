/* What the leader, the API, nodes and clients share about a Backup's volumes. volume_job.h has how
 * they are backed up and restored. */
#ifndef STORAGE_VOLUME_BACKUP_H
#define STORAGE_VOLUME_BACKUP_H

#include "lib/codec/cron.h"
#include "lib/codec/json.h"

/* Annotation of a claim whose VolumeRestore has not succeeded: no pod or backup gets it. */
#define VOLUME_RESTORE_HOLD "machine.keelson.dev/awaits-restore"
/* The reasons of such a claim's skipped backup, and their messages. */
#define VOLUME_BACKUP_HELD                   "AwaitingRestore"
#define VOLUME_BACKUP_RESTORE_FAILED         "RestoreFailed"
#define VOLUME_BACKUP_HELD_MESSAGE           "it awaits a VolumeRestore"
#define VOLUME_BACKUP_RESTORE_FAILED_MESSAGE "its VolumeRestore has failed, so no new pod gets it"

/* With the node's name, a Secret in kube-system. It has `password`, and the `directory` of the
 * node's repository below each target. */
#define VOLUME_REPOSITORY_SECRET_PREFIX "volume-repository-"

enum {
    VOLUME_BACKUP_MEMORY_MIB = 512,
    VOLUME_BACKUP_MIN_MEMORY_MIB = 256,
    VOLUME_BACKUP_MAX_MEMORY_MIB = 64 * 1024,
    VOLUME_BACKUP_VERIFY_PERCENT = 2,
};

/* Whether the `phase` of a status is that. */
bool volume_backup_has_phase(const struct json *status, const char *phase);

/* Whether spec.volumes selects claims of that namespace, given the right labels. */
bool volume_backup_has_namespace(const struct json *backup, struct str ns);
/* Whether it selects a claim. False also if the arena has failed. */
bool volume_backup_selects(struct arena *a, const struct json *backup, const struct json *claim);
/* The claim's element of status.volumes.claims, or NULL. That list may be shortened. */
const struct json *volume_backup_entry(const struct json *backup, struct str ns, struct str name);

/* The element of status.volumes.predecessors that a Backup of a restored file gets. run: the value
 * of BACKUP_RESTORED_RUN_KEY, or empty. */
struct json *volume_backup_predecessor(struct arena *a, const struct json *backup, struct str run,
                                       const struct zone_files *zones);
/* Of two Backups of a restored cluster that select a volume: whether the first is the one to
 * restore it from. */
bool volume_backup_is_preferred(const struct json *backup, const struct json *other);

#endif
