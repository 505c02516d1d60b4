/* Node-wide resource usage and availability. Implemented by kernel-glue/abi. */
#ifndef PORT_MACHINE_USAGE_H
#define PORT_MACHINE_USAGE_H

#include <stdint.h>

#include "lib/base/err.h"

struct machine_usage {
    int64_t up_ns, cpu_ns; /* since the kernel's start; of all CPUs together */
    int64_t memory_bytes, memory_free_bytes;
    int64_t memory_available_bytes; /* free, or a cache that the kernel can drop */
    int64_t disk_bytes, disk_available_bytes;
    int64_t inodes, inodes_free; /* 0, 0: the file system does not count them */
    int64_t pids, pids_free;
    int64_t pods_limit_bytes, pods_working_set_bytes; /* of the cgroup of all pods; 0: no limit */
};

/* The disk is the file system of dir_fd. Needs no rights. -E_SYNTAX, or what reading gave. */
int machine_usage_read(int dir_fd, struct machine_usage *ret_usage) MUST_CHECK;

#endif
