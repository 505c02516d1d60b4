/*
 * A backup that a node has encrypted at rest (controlplane/backup/sealed_backups.h), read in its
 * data directory without the node: for when the store is damaged and so there is no API to download
 * it from.
 */
#ifndef CLI_STORED_BACKUP_H
#define CLI_STORED_BACKUP_H

#include "controlplane/store/backup/backup.h"
#include "lib/port/disk.h"

struct stored_backup {
    struct disk disk;
    struct disk_file *file;
};

/* By its name. */
bool stored_backup_is_one(const char *path);
/* path: DATA/store/backups/NAME.sealed; the key is that in DATA/keys. Close it in any case. */
int stored_backup_open(struct stored_backup *b, const char *path, struct backup_source *ret_source,
                       struct err *err) MUST_CHECK;
void stored_backup_close(struct stored_backup *b); /* accepts zeros */

#endif
