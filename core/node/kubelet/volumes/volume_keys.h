/*
 * Has the keys of encrypted volumes created and opened (OPERATION_VOLUME_KEYS), and reports their
 * problems on the Node and on claims (kube/volume/volume_encryption.h). It works without the API.
 *
 * The operation runs at the start, which follows every change of a passphrase, and when a data disk
 * or an encrypted volume appears. It is repeated only on a node that has a key or needs one.
 */
#ifndef NODE_VOLUMES_VOLUME_KEYS_H
#define NODE_VOLUMES_VOLUME_KEYS_H

#include "node/kubelet/types.h"

enum { VOLUME_KEYS_POLL_MS = 200 }; /* for volume_keys_are_awaited */

struct volume_keys;

/* n->disks and n->self outlive the result. */
int volume_keys_new(struct node *n, struct volume_keys **ret_keys) MUST_CHECK;
void volume_keys_free(struct volume_keys *k); /* accepts NULL */
void volume_keys_sync(struct volume_keys *k); /* at each tick */

/* How the directory of a provisioned PersistentVolume is to be encrypted; 0: not at all.
 * With NULL, what the node's settings require of any. */
enum runtime_encryption volume_keys_encryption(const struct node *n, const struct json *volume);
/* A key may be about to be opened. Pods are woken afterwards. */
bool volume_keys_are_awaited(const struct volume_keys *k);
/* The runtime has found a volume locked, as when its disk was mounted again. */
void volume_keys_missed(struct volume_keys *k);

#endif
