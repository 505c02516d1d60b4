/* Who uses a block device. An exclusive open finds only those who have claimed it. Nothing here
 * waits for the device, or for a network file system. */
#ifndef KERNEL_GLUE_BOOT_DISK_USERS_H
#define KERNEL_GLUE_BOOT_DISK_USERS_H

#include <stdbool.h>
#include <sys/types.h>

/* The ID of another process that has the block device behind fd open, by whatever path; 0: none. */
int disk_users_find(int fd);

/* Whether the process has the device open, or a file of the file system on it: also as its working
 * directory, its root or a mapping. */
bool disk_users_include(dev_t device, int pid);

#endif
