/*
 * Bounds on what lies below a directory: project quotas, as ext4 (features project and quota, mounted with
 * prjquota) and XFS have them. The project of a tree is told by the inode of its root.
 */
#ifndef KERNEL_GLUE_ABI_QUOTA_H
#define KERNEL_GLUE_ABI_QUOTA_H

#include <stdint.h>

#include "base/err.h"

/* What is made in this empty directory from now on is counted as one tree. -E_*: the file system does not
 * count. */
int quota_tree_begin(int dir_fd) MUST_CHECK;
/* The tree that begins here may have so many bytes, and one inode per 4 KiB of them. -E_UNSUPPORTED: no tree
 * begins here, or nothing is enforced. */
int quota_tree_limit(int dir_fd, int64_t bytes) MUST_CHECK;

#endif
