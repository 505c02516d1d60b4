/*
 * One attempt to mount an NFS export, which does the work of mount.nfs(8):
 *
 *   is it mounted? --no--> connect to the server --> mount, with each version in turn
 *         '--yes--> done, without the server or DNS
 *
 * The connection finds an address that works, and tells a wrong name from a dead server. Nothing
 * is sent over it: only the kernel speaks NFS, and the runtime gets only a numeric address.
 */
#ifndef NODE_VOLUMES_NFS_MOUNT_H
#define NODE_VOLUMES_NFS_MOUNT_H

#include "node/kubelet/types.h"

struct nfs_mount;

struct nfs_mount_request {
    const char *path;                 /* as in lib/port/volume_dir.h; kept */
    const struct json *source;        /* an NFSVolumeSource */
    const struct json *mount_options; /* or NULL */
    /* Once, from the loop; it frees the mount. r->message: the absolute path, or the failure.
     * local_locks: it is NFSv3, and locks do not reach the server although nobody asked for that.
     */
    void (*done)(void *ctx, const struct runtime_result *r, bool local_locks);
    void *ctx;
};

int nfs_mount_start(struct node *n, const struct nfs_mount_request *request,
                    struct nfs_mount **ret_mount, struct err *err) MUST_CHECK;
/* From `done`, or when the runtime no longer calls back. Accepts NULL. */
void nfs_mount_free(struct nfs_mount *m);

#endif
