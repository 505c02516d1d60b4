/*
 * Creates and opens the keys of encrypted volumes (controlplane/keys/volume_key.h), and gives them
 * to the kernel.
 *
 * They are wrapped with the node's disk key. A node without one keeps a key for just this purpose
 * in VOLUME_KEYS_CLEAR_DIR, with the files of controlplane/keys/disk_key.h below it.
 */
#ifndef INIT_OPERATIONS_VOLUME_KEYS_H
#define INIT_OPERATIONS_VOLUME_KEYS_H

#include "machine/init/operations/operations.h"

#define VOLUME_KEYS_CLEAR_DIR "volume-key" /* in the data directory */

/*
 * Unlocks each disk that has a key, and makes that follow this node's key and passphrase.
 *
 * Arguments: {wanted}, an object whose members name the directories of volumes that need a key.
 * Result:
 *   problems   STORAGE_ENCRYPTION_PROBLEMS of kube/volume/volume_encryption.h
 *   updated    the directories whose key was created or wrapped again
 *   inUse      a disk has a key or needs one
 *   onTrial    no key follows the configuration until that is confirmed
 */
int operation_volume_keys(struct operation_call *call, struct err *err) MUST_CHECK;

/* Unlocks the volumes in a directory of volumes with a passphrase alone, until its file system is
 * unmounted. Writes nothing. Needs root, and blocks for PBKDF2. -E_FORBIDDEN: it is wrong. */
int volume_keys_unlock(int dir_fd, struct str passphrase, struct err *err) MUST_CHECK;

#endif
