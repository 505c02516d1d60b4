/* See host_feature.h. docs/install/linux-host.md lists the features. */
#include "lib/port/host_feature.h"

#define NO_CONTAINERS "no container can start"
#define MODULES(names) \
    "install the running kernel's modules, and allow " names " in /etc/modprobe.d"
#define OTHER_DISK "put the data directory on ext4, XFS or Btrfs"
#define REMOUNT    "remount it, or give the data directory a mount of its own"

static const struct host_feature features[HOST_FEATURES] = {
    [HOST_CGROUP2] = {HOST_FATAL, "cgroup v2", NO_CONTAINERS,
                      "mount cgroup2 read-write at /sys/fs/cgroup; in a container, start Keelson "
                      "in a child cgroup"},
    [HOST_OVERLAY] = {HOST_FATAL, "overlayfs on the data directory", NO_CONTAINERS,
                      "load the module overlay, and " OTHER_DISK " (in a container: on a volume)"},
    [HOST_NAMESPACES] = {HOST_PROBLEM, "namespaces", "pods cannot start",
                         "raise the sysctls user.max_*_namespaces, and run Keelson with all "
                         "capabilities and without RestrictNamespaces="},
    [HOST_SECCOMP] = {HOST_PROBLEM, "seccomp", "confined processes cannot start",
                      "use a kernel with CONFIG_SECCOMP_FILTER"},
    [HOST_DEVICE_FILTER] =
        {HOST_PROBLEM, "the device filter", "only privileged containers can start",
         "use a kernel with CONFIG_CGROUP_BPF, and allow Keelson the system call bpf"},
    [HOST_BRIDGE] = {HOST_PROBLEM, "bridge interfaces", "pods get no network", MODULES("bridge")},
    [HOST_VETH] = {HOST_PROBLEM, "veth interfaces", "pods get no network", MODULES("veth")},
    [HOST_NFTABLES] = {HOST_PROBLEM, "nftables", "pods get no network", MODULES("nf_tables")},
    [HOST_NAT] = {HOST_PROBLEM, "NAT with nftables", "Services do not work",
                  MODULES("nf_nat and nft_*")},
    [HOST_CGROUP_MEMORY] = {HOST_NOTE, "the memory cgroup controller",
                            "memory limits are not enforced", NULL},
    [HOST_CGROUP_CPU] = {HOST_NOTE, "the cpu cgroup controller",
                         "CPU requests and limits are not enforced", NULL},
    [HOST_CGROUP_PIDS] = {HOST_NOTE, "the pids cgroup controller", "PID limits are not enforced",
                          NULL},
    [HOST_CGROUP_CPUSET] = {HOST_NOTE, "the cpuset cgroup controller",
                            "pods cannot be pinned to CPUs", NULL},
    [HOST_CGROUP_IO] = {HOST_NOTE, "the io cgroup controller", "pods have no I/O metrics", NULL},
    [HOST_CGROUP_HUGETLB] = {HOST_NOTE, "the hugetlb cgroup controller",
                             "huge page limits are not enforced", NULL},
    [HOST_CPU_QUOTA] = {HOST_NOTE, "CPU quotas", "CPU limits are not enforced",
                        "use a kernel with CONFIG_CFS_BANDWIDTH"},
    [HOST_DATA_EXEC] = {HOST_NOTE, "exec on the data directory",
                        "programs in emptyDir and local volumes cannot run", REMOUNT},
    [HOST_DATA_SUID] = {HOST_NOTE, "suid on the data directory",
                        "setuid has no effect in emptyDir and local volumes", REMOUNT},
    [HOST_DATA_DEV] = {HOST_NOTE, "dev on the data directory",
                       "device nodes in emptyDir and local volumes cannot be opened", REMOUNT},
    [HOST_DATA_XATTRS] = {HOST_NOTE, "extended attributes on the data directory",
                          "images and containers cannot replace directories", OTHER_DISK},
    [HOST_USER_NAMESPACES] =
        {HOST_NOTE, "user namespaces", "pods with hostUsers: false cannot start",
         "raise the sysctl user.max_user_namespaces, and run Keelson outside a chroot"},
    [HOST_NFT_BRIDGE] = {HOST_NOTE, "packet filters on bridges", "pods can spoof addresses",
                         "use a kernel with CONFIG_NF_TABLES_BRIDGE"},
    [HOST_NFT_CT] = {HOST_NOTE, "packet filters by connection",
                     "NetworkPolicies and UDPRoutes do not work, and node ports at 127.0.0.1 reach "
                     "only its own pods",
                     MODULES("nft_ct")},
    [HOST_NFT_SOCKET] = {HOST_NOTE, "packet filters by socket",
                         "egress policies do not apply to its ingress proxy",
                         "use a kernel with CONFIG_NFT_SOCKET"},
    [HOST_VXLAN] = {HOST_NOTE, "VXLAN", "that tunnel cannot be used",
                    MODULES("vxlan") ", or set network.tunnel"},
    [HOST_WIREGUARD] = {HOST_NOTE, "WireGuard", "that tunnel cannot be used", MODULES("wireguard")},
    [HOST_IPVS] = {HOST_NOTE, "IPVS", "services.mode is ignored", MODULES("ip_vs")},
    [HOST_MODPROBE] = {HOST_NOTE, "modprobe", "the kernel cannot load modules for pods",
                       "install kmod"},
    [HOST_LANDLOCK] = {HOST_NOTE, "Landlock", "Keelson's processes are less confined",
                       "add landlock to the kernel's lsm= list"},
    [HOST_APPARMOR_PARSER] = {HOST_NOTE, "apparmor_parser",
                              "containers get no default AppArmor profile", "install apparmor"},
    [HOST_SYS_RESOURCE] =
        {HOST_NOTE, "CAP_SYS_RESOURCE",
         "containers keep Keelson's ulimits, and none is protected from the OOM killer",
         "start Keelson with all capabilities"},
    [HOST_HARD_LIMITS] = {HOST_NOTE, "sufficient hard limits",
                          "Keelson and containers fail when they reach one",
                          "raise the limit where Keelson is started"},
    [HOST_NEW_PRIVILEGES] = {HOST_NOTE, "privilege escalation",
                             "setuid and file capabilities have no effect in containers",
                             "start Keelson without NoNewPrivileges="},
    [HOST_KUBELET_DIR] = {HOST_NOTE, "a usable /var/lib/kubelet",
                          "CSI drivers and device plugins need other paths",
                          "disable any other kubelet and reboot; if that does not help, rename "
                          "/var/lib/kubelet, make /var/lib writable, and restart Keelson (never "
                          "delete its files: volumes may be mounted there)"},
    [HOST_SHARED_MOUNT] = {HOST_NOTE, "mount propagation", "CSI drivers cannot mount volumes",
                           "run mount --make-rshared on the mount that holds it"},
    [HOST_LOG_DIR] = {HOST_NOTE, "a usable /var/log/pods", "log shippers find no logs",
                      "make /var/log writable, and restart Keelson"},
    [HOST_CA_BUNDLE] = {HOST_NOTE, "a CA bundle",
                        "public servers and registries cannot be verified",
                        "install ca-certificates"},
    [HOST_TIME_ZONES] = {HOST_NOTE, "time zones", "schedules cannot name one", "install tzdata"},
    [HOST_NAME_SERVER] = {HOST_NOTE, "a name server", "pods resolve no external names",
                          "repair that file, unless the node is air-gapped"},
    [HOST_REAL_ROOT] = {HOST_NOTE, "the machine's root privileges",
                        "no hostUsers: false, IDs beyond those mapped, NFS or block volumes, "
                        "device filter, AppArmor, higher ulimits or protection from the OOM killer",
                        "if pods need these, run Keelson as the machine's root"},
    [HOST_NFT_REWRITE] = {HOST_NOTE, "packet rewriting with nftables",
                          "node ports at 127.0.0.1 reach only its own pods, and NetworkPolicies on "
                          "other nodes do not recognize its ingress proxy",
                          "if you need these, run Keelson outside a user namespace"},
};

const struct host_feature *host_feature_get(enum host_feature_id id)
{
    return &features[id];
}

uint64_t host_features_of_severity(enum host_severity min)
{
    uint64_t set = 0;
    for (int id = 0; id < HOST_FEATURES; id++)
        set |= features[id].severity >= min ? HOST_BIT(id) : 0;
    return set;
}

uint64_t host_features_at_start(bool appliance, bool with_control)
{
    const uint64_t unused = HOST_BIT(HOST_WIREGUARD) | HOST_BIT(HOST_IPVS) |
                            (with_control ? 0 : HOST_BIT(HOST_TIME_ZONES));
    return appliance ? HOST_CGROUP_LIMITS : (HOST_BIT(HOST_FEATURES) - 1) & ~unused;
}

uint64_t host_features_missing(const char *findings)
{
    struct str rest = str_of(findings), cause;
    uint64_t set = 0;
    for (int id = 0; id < HOST_FEATURES && str_split(&rest, '\n', &cause); id++)
        set |= cause.n ? HOST_BIT(id) : 0;
    return set;
}

static void put_advice(struct buf *out, struct str cause, const char *remedy)
{
    buf_printf(out, ": " STR_FMT "%s%s", STR_ARG(cause), remedy ? "; " : "", remedy ? remedy : "");
}

void host_features_describe(const char *findings, uint64_t set, const char *separator,
                            struct buf *out)
{
    struct str rest = str_of(findings), cause, last_cause = {0};
    const struct host_feature *last = NULL;
    for (int id = 0; id < HOST_FEATURES && str_split(&rest, '\n', &cause); id++) {
        if (!cause.n || !(set & HOST_BIT(id)))
            continue;
        if (last && str_eq(cause, last_cause) && cstr_eq(features[id].remedy, last->remedy)) {
            buf_puts(out, ", ");
        } else if (last) {
            put_advice(out, last_cause, last->remedy);
            buf_puts(out, separator);
        }
        last = &features[id];
        last_cause = cause;
        buf_printf(out, "%s (%s)", last->name, last->effect);
    }
    if (last)
        put_advice(out, last_cause, last->remedy);
}
