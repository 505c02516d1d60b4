/* Which pods of this node use a local volume. */
#ifndef NODE_VOLUMES_VOLUME_USERS_H
#define NODE_VOLUMES_VOLUME_USERS_H

#include "node/kubelet/types.h"

struct volume_use {
    struct str path;             /* the volume's, or one in it */
    struct str namespace, claim; /* may be empty */
};

/* Refers to the PersistentVolume's text, and to the arena. */
struct volume_use volume_use_of(const struct node *n, struct arena *a, const struct json *volume);
/* The pod has not terminated, and has mounted the path through a claim, or will mount the claim. */
bool volume_is_used_by(const struct volume_use *use, const struct pod *p);
/* An array of the names of at most `max` other PersistentVolumes of this node that share a pod with
 * that one, directly or through each other. A failure shows in the arena. */
struct json *volume_partners(const struct node *n, struct arena *a, const struct json *volume,
                             size_t max);

#endif
