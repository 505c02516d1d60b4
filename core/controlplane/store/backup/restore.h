/*
 * A new store that begins with the state of a backup. It is a cluster of its own with one replica
 * and a new identity; its revision lies far above the backup's, so that whoever knew the former
 * cluster sees that history is gone (-E_EXPIRED) and lists anew, whatever was written there after
 * the backup. Values keep their revisions, except those of replica_records.h. IN_PLACE_DONE_KEY is written, as by a restore in
 * place, so that its revision tells which objects are older than the restore. Its value is the
 * backup's time in RFC 3339, as of which missing volumes are restored. So is BACKUP_RESTORED_RUN_KEY.
 *
 * The whole backup is read and checked before the directory is touched. Then the file "restoring"
 * says that what is there is not yet a store; it goes when the store has opened. A directory with
 * that file is refused by an opening without a backup, and begun anew by one with it.
 */
#ifndef STORE_BACKUP_RESTORE_H
#define STORE_BACKUP_RESTORE_H

#include "controlplane/store/backup/backup.h"

/* In the data directory of a Linux host. `keelson restore` leaves the backup for the next start as
 * the first, and moves the former state into a directory whose name begins with the second. */
#define RESTORE_PENDING_FILE  "restore.backup"
#define RESTORE_FORMER_PREFIX "before-restore-"

/* Each restore without the former store says this. */
#define RESTORE_REVOCATIONS_WARNING \
    "credentials and permissions that were revoked after the backup work again: repeat those revocations"

struct store;

enum {
    /* Revisions left out: more than a cluster writes between two backups. And as many more for each
     * second since the backup was made as no cluster writes, so that restoring the same one again,
     * later, goes on above what the first restored cluster wrote. */
    RESTORE_SKIP = 1000 * 1000 * 1000,
    RESTORE_SKIP_PER_SECOND = 1000,
};

/* store_options.restore; borrowed for store_open, which fails with -E_EXISTS when the directory
 * holds a store. */
struct store_restore {
    const struct backup_source *source;
    struct str passphrase; /* "": none */
    int64_t now_s;
    /* The keys that it holds; NULL: not wanted. The backup may yet turn out to be bad. */
    int (*keys)(void *ctx, struct str pem, struct err *err);
    void *ctx;
    struct backup_info *ret_info; /* or NULL */
};

/* ---- for open.c ---- */
/* Reads the backup into the (empty) state and prepares the directory. */
int restore_begin(struct store *s, struct err *err) MUST_CHECK;
/* Writes the state as the snapshot that the store, now with its identity, begins with. */
int restore_write(struct store *s, struct err *err) MUST_CHECK;
int restore_end(struct store *s, struct err *err) MUST_CHECK;
/* Is the directory one whose restore was not finished? Then -E_CORRUPT. */
int restore_check(struct store *s, struct err *err) MUST_CHECK;

#endif
