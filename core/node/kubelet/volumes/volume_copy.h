/*
 * Crash-consistent copies of this node's local volumes, for backups, exports and clones.
 *
 * The volumes are copied while their pods run. Then all pods that use any of them are frozen once,
 * what has changed is copied, and the pods are thawed. Copies are made one at a time, in order.
 *
 * A copy is a directory beside its volume, or beside a replicated volume's image, with the same
 * owners, modes, modification times, links, holes and extended attributes. Its inode numbers,
 * ctimes and name differ each time. It borrows free space of the disk, and does not count against
 * the volume's quota.
 *
 * No copy outlives this process: the next one removes them all. So whatever still reads one after a
 * restart, such as a pod, must be stopped, and its result discarded.
 *
 * The owner chooses the max pause, or a live copy, by annotations: see kube/volume/volume_copy.h.
 */
#ifndef NODE_VOLUMES_VOLUME_COPY_H
#define NODE_VOLUMES_VOLUME_COPY_H

#include "node/kubelet/types.h"

enum { VOLUME_COPY_MAX_VOLUMES = 64 }; /* of one request */

struct volume_copies;
struct volume_copy;

/* Both are called from the loop, never after volume_copy_release, which they may call. */
struct volume_copy_handlers {
    /* The copies are there until they are released or lost. */
    void (*ready)(void *ctx);
    /* At most once, instead of `ready` or after it: then the disk has run short of space, and the
     * copies are about to be removed, so what is still being read of them is incomplete. The
     * message is for the owner, and names a remedy. The copy must still be released.
     *   -E_NO_SPACE     the disk has no room for it
     *   -E_TIMEOUT      the max pause was too short, or the disk does not respond
     *   -E_NOT_FOUND    no such volume on this node, or its directory is lost
     *   -E_UNAVAILABLE  worth another try: the runtime restarted, or the data is not there yet */
    void (*failed)(void *ctx, int rc, const char *message);
};

struct volume_copy_request {
    const char *const *volumes; /* names of PersistentVolumes, without repeats */
    size_t count;
    const char *clone; /* for volume_clones.c: the PersistentVolume that the one copy becomes */
    struct volume_copy_handlers handlers;
    void *ctx;
};

/* Copies the request. -E_NOMEM; -E_LIMIT: the count is 0 or too high. */
int volume_copy_start(struct node *n, const struct volume_copy_request *request,
                      struct volume_copy **ret_copy) MUST_CHECK;
/* At any time; accepts NULL. Cancels the work, and removes the directories in the background. */
void volume_copy_release(struct volume_copy *c);

/* After `ready`, by the index in the request. The absolute path is that of the volume itself if the
 * owner has chosen a live copy. A volume that no pod has used yet yields an empty directory. */
const char *volume_copy_path(const struct volume_copy *c, size_t index);
bool volume_copy_is_live(const struct volume_copy *c, size_t index);
int64_t volume_copy_pause_ms(const struct volume_copy *c); /* 0: no pod was frozen */

/* ---- for the rest of the node ---- */

int volume_copies_new(struct node *n, struct volume_copies **ret_copies) MUST_CHECK;
void volume_copies_free(struct volume_copies *m);      /* accepts NULL; after all releases */
void volume_copies_connected(struct volume_copies *m); /* the runtime has started */
/* The pod must not begin to run containers, because its volume's pods are paused. It is woken. */
bool volume_copies_hold_back(struct pod *p);
/* Gives up the copies on the system disk. True: space is about to be freed there. */
bool volume_copies_yield(struct volume_copies *m);
/* A clone of that volume is waiting for its data. */
bool volume_clones_need(const struct node *n, const char *source);
/* The volume's directory must not be removed yet. */
bool volume_copies_need(const struct node *n, const char *volume);

#endif
