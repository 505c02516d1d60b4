/*
 * Encrypted volumes, for processes that hold no key. The encrypted directories in one directory of
 * volumes share a key (controlplane/keys/volume_key.h), and a file there has its identifier. They
 * are locked until OPERATION_VOLUME_KEYS has given that key to the kernel.
 */
#ifndef DRIVERS_VOLUME_ENCRYPTION_H
#define DRIVERS_VOLUME_ENCRYPTION_H

#include "kernel-glue/abi/fscrypt.h"

/* Gives the key to the kernel, for the file system of dir_fd. */
int volume_encryption_add_key(int dir_fd, const uint8_t key[FSCRYPT_MASTER_KEY_BYTES],
                              struct fscrypt_key_id *ret_id, struct err *err) MUST_CHECK;
/* Makes this the key of new directories. It must be stored durably before. */
int volume_encryption_set_key(int parent_fd, const struct fscrypt_key_id *id,
                              struct err *err) MUST_CHECK;

/* In these two, `name` is for the message, and -E_PERM means that the kernel lacks the key. */

/* Encrypts the empty directory dir_fd of parent_fd. */
int volume_encryption_apply(int parent_fd, int dir_fd, const char *name,
                            struct err *err) MUST_CHECK;
/* Fails for a directory that would show scrambled names. fd: any file, also O_PATH. */
int volume_encryption_check_unlocked(int fd, const char *name, struct err *err) MUST_CHECK;

#endif
