/*
 * The volume plugin for `nfs`, inline and in a PersistentVolume. As upstream, each pod has its own
 * mount, at pods/UID/volumes/kubernetes.io~nfs/NAME in the kubelet's directory.
 */
#ifndef NODE_VOLUMES_NFS_H
#define NODE_VOLUMES_NFS_H

struct nfs_dirs; /* the plugin's state; created on first use */

extern const struct volume_plugin nfs_plugin;

void nfs_dirs_free(struct nfs_dirs *dirs); /* accepts NULL */

#endif
