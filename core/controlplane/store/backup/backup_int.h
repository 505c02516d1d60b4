/* What the writer and the reader of backups share. See backup.h. */
#ifndef STORE_BACKUP_BACKUP_INT_H
#define STORE_BACKUP_BACKUP_INT_H

#include "lib/base/limits.h"
#include "lib/codec/archive/zstd_frame.h"
#include "controlplane/store/backup/backup.h"

enum {
    BACKUP_HEADER = 1,
    BACKUP_SEAL = 2,
    BACKUP_KEYS = 3,
    BACKUP_VALUES = 4,
    BACKUP_TRAILER = 5,

    BACKUP_PREAMBLE = 16,
    BACKUP_SECTION_HEAD = 16,
    BACKUP_SEAL_BYTES = 4 + 2 * BACKUP_SALT + SHA256_BYTES,
    BACKUP_VALUE_HEAD = 30,
    BACKUP_TRAILER_BYTES = 16 + SHA256_BYTES,
    BACKUP_HEADER_FIXED = 20,
    BACKUP_SEALED = 1, /* flags of the header */
    BACKUP_COMPRESSED = 2,
    BACKUP_VALUES_MAX_BYTES = BACKUP_PIECE_BYTES + BACKUP_VALUE_HEAD + STORE_KEY_MAX + LIMIT_OBJECT_BYTES,
    BACKUP_SECTION_MOST = ZSTD_FRAME_MAX_BYTES(BACKUP_VALUES_MAX_BYTES) + AEAD_TAG_BYTES,
    BACKUP_ROUNDS_MOST = 5 * 1000 * 1000,
};

/* The end of the year 9999. */
#define BACKUP_TIME_MOST INT64_C(253402300799)

static const char backup_magic[8] = {'K', 'E', 'E', 'L', 'B', 'A', 'K', '1'};

/* The key for one purpose: "check", "values", "keys". */
int backup_derive(const uint8_t master[SHA256_BYTES], const char *purpose,
                  const uint8_t id[BACKUP_SALT], uint8_t ret_key[SHA256_BYTES]) MUST_CHECK;
int backup_keys_open(const uint8_t master[SHA256_BYTES], const uint8_t id[BACKUP_SALT],
                     struct str sealed, struct buf *out) MUST_CHECK;
void backup_nonce(uint64_t number, uint8_t ret_nonce[AEAD_NONCE_BYTES]);

#endif
