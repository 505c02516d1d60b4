/*
 * What a node needs of its host. The runtime tries each feature (drivers/runtime/host_check.h), and
 * the kubelet reports those that are missing (node/kubelet/status/host_features.h).
 */
#ifndef PORT_HOST_FEATURE_H
#define PORT_HOST_FEATURE_H

#include "lib/base/buf.h"

enum host_feature_id {
    HOST_CGROUP2,
    HOST_OVERLAY,
    HOST_NAMESPACES,
    HOST_SECCOMP,
    HOST_DEVICE_FILTER,
    HOST_BRIDGE,
    HOST_VETH,
    HOST_NFTABLES,
    HOST_NAT,
    HOST_CGROUP_MEMORY,
    HOST_CGROUP_CPU,
    HOST_CGROUP_PIDS,
    HOST_CGROUP_CPUSET,
    HOST_CGROUP_IO,
    HOST_CGROUP_HUGETLB,
    HOST_CPU_QUOTA,
    HOST_DATA_EXEC,
    HOST_DATA_SUID,
    HOST_DATA_DEV,
    HOST_DATA_XATTRS,
    HOST_USER_NAMESPACES,
    HOST_NFT_BRIDGE,
    HOST_NFT_CT,
    HOST_NFT_SOCKET,
    HOST_VXLAN,
    HOST_WIREGUARD,
    HOST_IPVS,
    HOST_MODPROBE,
    HOST_LANDLOCK,
    HOST_APPARMOR_PARSER,
    HOST_SYS_RESOURCE,
    HOST_HARD_LIMITS,
    HOST_NEW_PRIVILEGES,
    HOST_KUBELET_DIR,
    HOST_SHARED_MOUNT,
    HOST_LOG_DIR,
    HOST_CA_BUNDLE,
    HOST_TIME_ZONES,
    HOST_NAME_SERVER,
    HOST_REAL_ROOT,
    HOST_NFT_REWRITE,
    HOST_FEATURES
};
#define HOST_BIT(id)       ((uint64_t)1 << (id))
#define HOST_CGROUP_LIMITS (HOST_BIT(HOST_CPU_QUOTA + 1) - HOST_BIT(HOST_CGROUP_MEMORY))
_Static_assert(HOST_FEATURES < 64, "a set of them is a uint64_t");

enum host_severity {
    HOST_NOTE,
    HOST_PROBLEM, /* ordinary pods cannot start */
    HOST_FATAL,   /* no container can start */
};

struct host_feature {
    enum host_severity severity;
    const char *name;   /* follows "lacks" */
    const char *effect; /* of its absence */
    const char *remedy; /* NULL: it depends on the cause, which includes it */
};
const struct host_feature *host_feature_get(enum host_feature_id id);
uint64_t host_features_of_severity(enum host_severity min);

/* Those to try at start. The appliance has the others built in. */
uint64_t host_features_at_start(bool appliance, bool with_control);

/* `findings` has a line for each feature, in their order: why it is missing, or nothing. */
enum { HOST_CAUSE_BYTES = 256, HOST_DESCRIPTION_BYTES = 32 * 1024 };
uint64_t host_features_missing(const char *findings);
/* Appends "NAME (EFFECT): CAUSE; REMEDY" for each missing feature of the set, with `separator`
 * between them. Neighbors with the same cause and remedy are listed together. */
void host_features_describe(const char *findings, uint64_t set, const char *separator,
                            struct buf *out);

#endif
