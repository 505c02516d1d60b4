/* The cgroup v2 device controller: an eBPF program that restricts mknod, read and write access to
 * devices. */
#ifndef KERNEL_GLUE_ABI_DEVICE_FILTER_H
#define KERNEL_GLUE_ABI_DEVICE_FILTER_H

#include "lib/port/container.h"

enum { DEVICE_FILTER_RULES = 1024 };

/* For each kind of access the last rule that matches decides; without one it is denied. Filters of
 * the groups above hold as well. -E_LIMIT: more than DEVICE_FILTER_RULES; else -E_* by errno. */
int device_filter_attach(int cgroup_fd, const struct container_device_rule *rules, size_t count,
                         struct err *err) MUST_CHECK;

#endif
