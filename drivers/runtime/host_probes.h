/* Tries the features of lib/port/host_feature.h, with the calls that pods and containers need. */
#ifndef DRIVERS_RUNTIME_HOST_PROBES_H
#define DRIVERS_RUNTIME_HOST_PROBES_H

#include "lib/port/host_feature.h"

struct host_probe_target {
    int cgroup_fd; /* the root of cgroup2, or -1 */
    int pods_fd, logs_fd, kubelet_pods_fd;
};

struct host_causes {
    char of[HOST_FEATURES][HOST_CAUSE_BYTES]; /* "": it is not known to be missing */
};

/* The features whose probes may block, and change the calling process for good: they are for a
 * child that exits afterwards. The others take a few system calls. */
uint64_t host_probes_isolated(void);
/* Replaces the causes of the set. A lack of memory, descriptors or disk space is no finding. */
void host_probes_run(const struct host_probe_target *t, uint64_t set, struct host_causes *causes);

/* Why cgroup v2 does not list a controller, with the remedy, by the texts of /proc/self/cgroup and
 * /proc/cmdline. Returns -E_UNSUPPORTED. */
int host_probes_explain_controller(const char *name, struct str own_cgroups,
                                   struct str command_line, struct err *err);

#endif
