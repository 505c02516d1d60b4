/* Which local volumes are encrypted, as the API shows it (docs/storage/encrypted-volumes.md). */
#ifndef STORAGE_VOLUME_ENCRYPTION_H
#define STORAGE_VOLUME_ENCRYPTION_H

#include "lib/codec/json.h"

/* Of a StorageClass: "true" or "false". */
#define STORAGE_ENCRYPTED_PARAMETER "encrypted"
/* On a PersistentVolume, "true": no pod gets its directory in clear text. */
#define STORAGE_ENCRYPTED "machine.keelson.dev/encrypted"
/* On a Node: its storage.encrypt. A release without this annotation ignores the one above. */
#define STORAGE_NODE_ENCRYPTS "machine.keelson.dev/encrypt-volumes"
/* On a Node: {DIRECTORY: {message, locked}}, for each directory of volumes whose key has a problem.
 * `locked` names some volumes, and is absent if none is locked. */
#define STORAGE_ENCRYPTION_PROBLEMS "machine.keelson.dev/volume-key-problems"

bool storage_is_encrypted(const struct json *volume);
/* That annotation as a tree in the arena. NULL: the Node has none, or a malformed one. */
const struct json *storage_encryption_problems(struct arena *a, const struct json *node);

#endif
