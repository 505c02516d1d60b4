/* Collects, while a backup is read, its local volumes and the Backups that restore them. Pure. */
#ifndef INSTALL_PAGE_BACKUP_VOLUMES_H
#define INSTALL_PAGE_BACKUP_VOLUMES_H

#include "controlplane/store/backup/backup.h"
#include "lib/base/map.h"
#include "lib/codec/json.h"

enum { BACKUP_VOLUMES_MAX = 1000 };

/* Starts as zeros but for the arena. */
struct backup_volumes {
    struct arena *arena; /* of the results */
    /* An array of those that have had data: {claim, node, onDataDisk, backup, neverSucceeded}. The
     * flags only if they are true, and `backup` only if one has the claim. NULL: none. */
    struct json *volumes;
    size_t omitted; /* beyond BACKUP_VOLUMES_MAX */
    struct map by_claim;
    char run[BACKUP_RUN_TEXT]; /* as BACKUP_RESTORED_RUN_KEY has it */
};

void backup_volumes_begin(struct backup_volumes *b, const struct backup_info *info);
/* Then with each PersistentVolume, and then with each Backup. A failure shows in the arena. */
void backup_volumes_add_volume(struct backup_volumes *b, const struct json *volume);
void backup_volumes_add_backup(struct backup_volumes *b, struct arena *scratch,
                               const struct json *backup);
void backup_volumes_done(struct backup_volumes *b); /* the results stay */

#endif
