/*
 * The recovery passphrase: a second way to the disk key (disk_key.h), for when the TPM is gone.
 * Releases that do not know its file ignore it. White space around a passphrase does not count.
 *
 * The file has these fields, each of a fixed size:
 *
 *   "keelson-recovery-1\n"
 *   1 byte     1 if the passphrase is backup.passphrase, else 0
 *   4 bytes    rounds, big-endian
 *   16 bytes   salt
 *   60 bytes   the disk key, wrapped (lib/port/key_wrap.h) with PBKDF2-HMAC-SHA-256 of the
 * passphrase; the fields above are authenticated 32 bytes   HMAC(HMAC(disk key, the fields above),
 * passphrase), so that a node that has the disk key recognizes its passphrase without PBKDF2 32
 * bytes   HMAC(disk key, the fields above), so that it notices damage without the passphrase
 */
#ifndef KEYS_DISK_PASSPHRASE_H
#define KEYS_DISK_PASSPHRASE_H

#include "controlplane/keys/disk_key.h"

#define DISK_PASSPHRASE_FILE DISK_KEY_DIR "/recovery"

enum { DISK_PASSPHRASE_ROUNDS = 600 * 1000, DISK_PASSPHRASE_RECORD_BYTES = 164 };

struct disk_passphrase {
    struct str text;  /* empty: none is configured */
    bool is_fallback; /* it is backup.passphrase */
};

/* Whether there is nothing to store. A stored passphrase outlasts its configuration, and a fallback
 * does not replace one that was set for this purpose. */
bool disk_passphrase_is_current(int data_fd, const uint8_t key[DISK_KEY_BYTES],
                                struct disk_passphrase p);
/* Stores it unless it is current, and overwrites the previous one. After a failure or a power cut,
 * one of the two opens the key. Blocks for PBKDF2. */
int disk_passphrase_store(int data_fd, const uint8_t key[DISK_KEY_BYTES], struct disk_passphrase p,
                          uint32_t rounds, struct err *err) MUST_CHECK;

/* Whether any passphrase opens this key, and whether this one does. */
bool disk_passphrase_is_set(int data_fd, const uint8_t key[DISK_KEY_BYTES]);
bool disk_passphrase_matches(int data_fd, const uint8_t key[DISK_KEY_BYTES], struct str passphrase);

/* Blocks for PBKDF2. -E_FORBIDDEN: it is wrong. -E_NOT_FOUND: the node has none. -E_CORRUPT. */
int disk_passphrase_unlock(int data_fd, struct str passphrase, uint8_t ret_key[DISK_KEY_BYTES],
                           struct err *err) MUST_CHECK;

/* The content of the file, to keep elsewhere. False unless it is intact and holds this key. */
bool disk_passphrase_read_record(int data_fd, const uint8_t key[DISK_KEY_BYTES],
                                 uint8_t ret_record[DISK_PASSPHRASE_RECORD_BYTES]);
/* As disk_passphrase_unlock, with such a copy. */
int disk_passphrase_unlock_record(const uint8_t record[DISK_PASSPHRASE_RECORD_BYTES],
                                  struct str passphrase, uint8_t ret_key[DISK_KEY_BYTES],
                                  struct err *err) MUST_CHECK;

#endif
