/*
 * The kernel's file encryption, with policies of version 2 (Documentation/filesystems/fscrypt.rst).
 * A key belongs to a file system until that is unmounted. Descriptors must not be O_PATH.
 * Failures are -E_* by errno, which is also left set.
 */
#ifndef KERNEL_GLUE_ABI_FSCRYPT_H
#define KERNEL_GLUE_ABI_FSCRYPT_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "lib/base/err.h"

enum { FSCRYPT_MASTER_KEY_BYTES = 64 };

struct fscrypt_key_id { /* the kernel derives it from the key */
    uint8_t bytes[16];
};

/* To the file system of fd; it may be there already, and read-only. Any process with the user ID
 * `owner` can remove it again. -E_UNSUPPORTED: that file system cannot encrypt. */
int fscrypt_add_key(int fd, const uint8_t key[FSCRYPT_MASTER_KEY_BYTES], uid_t owner,
                    struct fscrypt_key_id *ret_id) MUST_CHECK;
bool fscrypt_has_key(int fd, const struct fscrypt_key_id *id);

/* Of an empty directory: contents with AES-256-XTS, names with AES-256-CTS. */
int fscrypt_set_policy(int dir_fd, const struct fscrypt_key_id *id) MUST_CHECK;
/* -E_NOT_FOUND: it has no policy of version 2. */
int fscrypt_get_policy(int fd, struct fscrypt_key_id *ret_id) MUST_CHECK;

#endif
