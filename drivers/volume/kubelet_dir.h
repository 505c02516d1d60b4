/*
 * The directories `pods` and `plugins` of the kubelet's directory, where storage drivers mount
 * volumes and backup tools look for them (lib/port/volume_dir.h).
 *
 * The pod's own volumes stay in DATA/pods, where older releases expect them. They and local volumes
 * are only shown here, as bind mounts. Nothing here follows a symbolic link or enters a mount,
 * unless it says so. Paths are relative to top_fd, one of the two directories.
 */
#ifndef DRIVERS_VOLUME_KUBELET_DIR_H
#define DRIVERS_VOLUME_KUBELET_DIR_H

#include "lib/base/buf.h"

/* Relative, and without empty, "." and ".." components. */
bool kubelet_dir_is_clean(const char *path);

/* As the actions of lib/port/volume_dir.h. */
int kubelet_dir_create(int top_fd, const char *path, struct str record, struct err *err) MUST_CHECK;
int kubelet_dir_link(int top_fd, const char *path, const char *target, struct err *err) MUST_CHECK;
/* prefix is written before each path. */
int kubelet_dir_list(int top_fd, const char *prefix, const char *pattern, struct buf *out,
                     struct err *err) MUST_CHECK;
bool kubelet_dir_is_mounted(int top_fd, const char *path);
/* Parents with at most kept_depth components stay. */
int kubelet_dir_remove(int top_fd, const char *path, unsigned kept_depth,
                       struct err *err) MUST_CHECK;
/* Opens the parent of path (O_PATH). *ret_name is the last component. */
int kubelet_dir_open_parent(int top_fd, const char *path, int *ret_fd, const char **ret_name,
                            struct err *err) MUST_CHECK;

/* Mounts the directory source_fd at path, replacing any other mount. After a failure no directory
 * is left there, which a backup would take for an empty volume. */
int kubelet_dir_show(int pods_fd, const char *path, int source_fd, struct err *err) MUST_CHECK;
/* Of a path relative to a pod's directory: is it in a directory of the CSI or NFS plugin? */
bool kubelet_dir_is_plugins(const char *path);
/* Removes what a pod's directory holds, except for the directories of these plugins. With
 * `whole`, also the directory itself if it is then empty. -E_BUSY: something is mounted. */
int kubelet_dir_clear_pod(int pods_fd, const char *uid, bool whole) MUST_CHECK;

#endif
