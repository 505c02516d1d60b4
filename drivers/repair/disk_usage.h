/*
 * What uses a node's disks, as lines of JSON. It reads no file's content, and blocks.
 *
 *   {kind: "filesystem", path, capacityBytes, availableBytes, usedBytes, inodes, inodesFree}
 *   {kind: "volume" | "deleted" | "hostPath" | "log" | "pod" | "system", path, usedBytes, inodes}
 *
 * Images are left out: the image store knows their sizes. The row of a directory whose
 * subdirectories have rows of their own counts only its other files.
 */
#ifndef DRIVERS_REPAIR_DISK_USAGE_H
#define DRIVERS_REPAIR_DISK_USAGE_H

#include <stdbool.h>

#include "lib/base/err.h"

int disk_usage_of_state(const char *data_dir, bool appliance, int out_fd,
                        struct err *err) MUST_CHECK;
/* path: MOUNT-POINT/keelson-ID. */
int disk_usage_of_data_disk(const char *path, int out_fd, struct err *err) MUST_CHECK;

#endif
