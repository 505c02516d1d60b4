/*
 * Bounds on what lies below a directory: project quotas, as ext4 (features project and quota,
 * mounted with prjquota) and XFS have them. The project of a tree is told by the inode of its root.
 * On ext4, a process with CAP_SYS_RESOURCE is counted but not bounded.
 */
#ifndef KERNEL_GLUE_ABI_QUOTA_H
#define KERNEL_GLUE_ABI_QUOTA_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

struct quota_amount {
    int64_t bytes, inodes;
};

/* What is made in this directory from now on is counted as one tree. What is there already must
 * have been added, or it cannot be renamed. -E_*: the file system does not count. */
int quota_tree_begin(int dir_fd) MUST_CHECK;
/* Counts one file or directory, without its entries, for the tree that begins or will begin at
 * root_fd. */
int quota_tree_add(int root_fd, int fd) MUST_CHECK;
/* Whether a file or directory belongs to any tree. */
bool quota_has_project(int fd);
/* Its project; 0: none. */
uint32_t quota_project(int fd);
/* Whether its file system counts by project. */
bool quota_is_available(int fd);

/* Of the tree that begins here; 0 is no limit. -E_UNSUPPORTED: no tree begins here, or its file
 * system does not count. */
int quota_tree_limit(int dir_fd, struct quota_amount limit) MUST_CHECK;
int quota_tree_read(int dir_fd, struct quota_amount *ret_used,
                    struct quota_amount *ret_limit) MUST_CHECK;

#endif
