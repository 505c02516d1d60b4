/*
 * What the role keys does for backups: their seal. The passphrase never leaves it; control gets the
 * key for one backup's values, and the cluster's keys already sealed under another.
 */
#ifndef KEYS_KEYS_BACKUP_H
#define KEYS_KEYS_BACKUP_H

#include <stdatomic.h>

#include "lib/base/thread.h"
#include "controlplane/store/backup/backup.h"

struct keys_backup {
    bool there, derived;
    struct buf passphrase; /* until the key is derived */
    pthread_t thread;
    bool deriving; /* the thread is yet to be joined */
    atomic_int result; /* of the thread; -E_AGAIN while it runs */
    uint8_t salt[BACKUP_SALT], master[SHA256_BYTES];
};

/* Of the file in memory that keelson.yaml gave; fd -1: there is none. Takes fd over. */
int keys_backup_open(struct keys_backup *b, int fd, struct err *err) MUST_CHECK;
void keys_backup_done(struct keys_backup *b); /* waits for a derivation; wipes */
/* Derives the master key in a thread, since that takes seconds on a slow machine. -E_AGAIN: call again later.
 * 0: done, or there is no passphrase. After another error, the next call starts again. */
int keys_backup_derive(struct keys_backup *b) MUST_CHECK;
/* Appends the seal of a new backup with the keys of the directory, packed; nothing where there is no
 * passphrase. Derived before. */
int keys_backup_seal(struct keys_backup *b, int dir_fd, struct buf *out, struct err *err) MUST_CHECK;
/* And back; seal->keys lies in packed. */
int keys_backup_unpack(struct str packed, struct backup_seal *ret_seal) MUST_CHECK;

#endif
