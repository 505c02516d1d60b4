/*
 * A directory of backups that encrypts those without a passphrase, if the process has a key for
 * secret files (lib/port/secret_file.h). Its users see the names and bytes of the backups
 * themselves. One with a passphrase is stored as it is, so that it can be restored from the disk of
 * a dead node. A file that is written as SEALED_BACKUPS_AT_REST is always encrypted, whatever it
 * holds, with the key of sealed_backups_set_key; its magic is "KEELSEA2".
 *
 * An encrypted file is named NAME.sealed: "KEELSEA1", 32 bytes of salt, and the backup in chunks of
 * 64 KiB. Each is a random nonce, the chunk under AES-256-GCM with its index authenticated, and the
 * tag. The key is derived from the salt. The backup's own trailer shows that the file is complete.
 *
 * Files are written from start to end; `allocate` and truncating to another size than 0 are
 * -E_UNSUPPORTED. Reading a file of another disk key is -E_CORRUPT, and without a key -E_PERM.
 */
#ifndef BACKUP_SEALED_BACKUPS_H
#define BACKUP_SEALED_BACKUPS_H

#include "lib/base/buf.h"
#include "lib/port/crypto.h"
#include "lib/port/disk.h"

#define SEALED_BACKUPS_AT_REST "unfinished-at-rest" /* to be renamed when it is complete */

enum { SEALED_BACKUPS_NAMES_MAX_BYTES = 2 * 1024 * 1024 };

/* Takes `inner` over, also on failure. */
int sealed_backups_open(struct disk inner, struct disk *ret_disk) MUST_CHECK;
/* controlplane/keys/backup_key.h. Only the first call has an effect. */
void sealed_backups_set_key(const struct disk *disk, const uint8_t key[SHA256_BYTES]);
/* Takes the process's key if it has one by now, and then encrypts and overwrites the backups that
 * are in clear text, in a thread that `done` waits for. Safe to repeat after a power cut. */
void sealed_backups_migrate(const struct disk *disk);
/* Whether these first bytes are those of a backup with a passphrase. */
bool sealed_backups_has_passphrase(struct str start);
/* Appends the names of the backups in clear text in `inner`, each followed by a NUL. */
int sealed_backups_list_clear(const struct disk *inner, struct buf *out) MUST_CHECK;

#endif
