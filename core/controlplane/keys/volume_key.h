/*
 * The key of the encrypted volumes on one disk: random, and never changed. It lies in their
 * directory, so it moves with the disk, twice: as VOLUME_KEY_FILE and VOLUME_KEY_COPY. Either file
 * has these fields, each of a fixed size. One that is absent holds zeros.
 *
 *   "keelson-volume-key-1\n"
 *    92 bytes   the key, wrapped (lib/port/key_wrap.h) with the key of the node that last had the
 * disk 164 bytes   the passphrase's record (disk_passphrase.h) of the last such node that had one
 *    92 bytes   the key, wrapped with the key in that record
 *    32 bytes   SHA-256 of the fields above
 *
 * Each wrapping uses the HMAC-SHA-256 of the first field under that key. The record is copied,
 * because a node need not know its passphrase any more.
 */
#ifndef KEYS_VOLUME_KEY_H
#define KEYS_VOLUME_KEY_H

#include "controlplane/keys/disk_passphrase.h"

#define VOLUME_KEY_FILE ".volume-key"
#define VOLUME_KEY_COPY ".volume-key-copy"

enum { VOLUME_KEY_BYTES = 64 };

struct volume_key_secrets {
    const uint8_t *node_keys[2]; /* of DISK_KEY_BYTES; may be NULL */
    struct str passphrases[2];   /* may be empty; tried last, and each blocks for PBKDF2 */
};

/* Only reads. -E_NOT_FOUND: there is no key. -E_FORBIDDEN: it needs another passphrase.
 * -E_PERM: it needs another node's key, and has no passphrase. -E_CORRUPT: both files are damaged.
 */
int volume_key_open(int dir_fd, const struct volume_key_secrets *secrets,
                    uint8_t ret_key[VOLUME_KEY_BYTES], struct err *err) MUST_CHECK;

struct volume_key_owner {
    const uint8_t *node_key; /* of DISK_KEY_BYTES */
    const uint8_t *record;   /* of node_key; NULL: the stored passphrase, if any, stays valid */
    bool is_new;             /* the key is not the stored one, of which nothing stays */
};

/* Writes the files that are not up to date, and overwrites what they held. After a failure or a
 * power cut, each is as it was or as it should be. 1: something has changed. */
int volume_key_store(int dir_fd, const uint8_t key[VOLUME_KEY_BYTES],
                     const struct volume_key_owner *owner, struct err *err) MUST_CHECK;

#endif
