/* The rows of `pods:`, for the table of config_keys.c, whose macros they use. */
#ifndef CONFIG_CONFIG_KEYS_PODS_H
#define CONFIG_CONFIG_KEYS_PODS_H

#define SIGNALS  "memory.available, nodefs.available, nodefs.inodesFree or pid.available"
#define SHUTDOWN "pods.shutdown_grace_period_by_pod_priority"

#define PODS_ROWS                                                                                  \
    {"pods", .type = CONFIG_OBJECT},                                                               \
        {"pods.cluster_cidr_ipv6",                                                                 \
         .type = CONFIG_TEXT,                                                                      \
         .restarts =                                                                               \
             RESTART(CONTROL) | RESTART(NODE) | RESTART(RUNTIME) | RESTART(LEASE) | RESTART(DNS),  \
         .cluster_wide = true,                                                                     \
         .former = "ipv6_range",                                                                   \
         .ok = config_ipv6_range_ok,                                                               \
         .default_text = "none",                                                                   \
         .expected = "an IPv6 CIDR from /48 to /63, like fd00:244::/56",                           \
         .description =                                                                            \
             "adds dual stack to a cluster without `cluster.pod_cidr_ipv6`: each new Node "        \
             "gets a /64 of this CIDR. Must be the same on all nodes"},                            \
        {"pods.networks",                                                                          \
         .type = CONFIG_LIST,                                                                      \
         .restarts = RESTART(RUNTIME),                                                             \
         .max = 16,                                                                                \
         .default_text = "none",                                                                   \
         .description = "up to 16 macvlan or ipvlan networks that pods can attach to"},            \
        {"pods.networks[]", .type = CONFIG_OBJECT, .check = config_check_pod_network},             \
        {"pods.networks[].name", .type = CONFIG_TEXT, .required = true, .ok = config_name_ok,      \
         .expected = "a name of lower-case letters, digits and '-'"},                              \
        {"pods.networks[].type", .type = CONFIG_TEXT, ONE_OF("macvlan", "ipvlan"),                 \
         .required = true},                                                                        \
        {"pods.networks[].interface", .type = CONFIG_TEXT, .required = true, .max = 15},           \
        {"pods.networks[].subnet", .type = CONFIG_TEXT, .required = true},                         \
        {"pods.networks[].pod_cidr", .type = CONFIG_TEXT, .former = "range", .required = true},    \
        {"pods.networks[].namespaces", .type = CONFIG_LIST, .required = true, .min = 1,            \
         .max = 256},                                                                              \
        {"pods.networks[].namespaces[]", .type = CONFIG_TEXT, .max = 63},                          \
        {"pods.node_cidr_mask_size",                                                               \
         .type = CONFIG_INTEGER,                                                                   \
         .restarts = RESTART(CONTROL),                                                             \
         .cluster_wide = true,                                                                     \
         .former = "block_bits",                                                                   \
         .min = 20,                                                                                \
         .max = 29,                                                                                \
         .default_text = "`cluster.node_cidr_mask_size`",                                          \
         .description =                                                                            \
             "changes the prefix length of the IPv4 pod CIDRs that new Nodes get. Must be "        \
             "the same on all control plane nodes"},                                               \
        {"pods.max_pods",                                                                          \
         .type = CONFIG_INTEGER,                                                                   \
         .restarts = RESTART(NODE),                                                                \
         .former = "most",                                                                         \
         .min = 1,                                                                                 \
         .max = 1000,                                                                              \
         .preset = "110",                                                                          \
         .description = "maximum number of pods on this node"},                                    \
        {"pods.cdi_spec_dirs",                                                                     \
         .type = CONFIG_LIST,                                                                      \
         .restarts = RESTART(RUNTIME),                                                             \
         .former = "cdi_directories",                                                              \
         .max = 8,                                                                                 \
         .preset = "[\"/etc/cdi\", \"/var/run/cdi\"]",                                             \
         .description = "directories with CDI device specifications; later ones take precedence"}, \
        {"pods.cdi_spec_dirs[]", .type = CONFIG_TEXT},                                             \
        {"pods.pod_pids_limit",                                                                    \
         .type = CONFIG_INTEGER,                                                                   \
         .restarts = RESTART(NODE),                                                                \
         .former = "processes",                                                                    \
         .max = 1 << 22,                                                                           \
         .preset = "4096",                                                                         \
         .expected = "a number of PIDs up to 4194304, like 8192, or 0 for no limit",               \
         .description = "maximum number of PIDs per pod; 0 means no limit"},                       \
        {"pods.system_reserved", .type = CONFIG_OBJECT, .restarts = RESTART(NODE),                 \
         .former = "reserved"},                                                                    \
        {"pods.system_reserved.cpu_milli", .type = CONFIG_INTEGER, .max = 1024000,                 \
         .preset = "100", .description = "CPU reserved for the system, in millicores"},            \
        {"pods.system_reserved.cpus",                                                              \
         .type = CONFIG_TEXT,                                                                      \
         .ok = config_cpus_ok,                                                                     \
         .expected = "a list of CPUs in quotes, like \"0-1,8\"",                                   \
         .default_text = "the lowest-numbered CPUs",                                               \
         .description =                                                                            \
             "CPUs reserved for the system (the kubelet's `reservedSystemCPUs`); overrides "       \
             "`cpu_milli`"},                                                                       \
        {"pods.system_reserved.memory", .type = CONFIG_BYTES, .max = 1LL << 50,                    \
         .default_text = "128Mi, at most half of the memory",                                      \
         .description = "memory reserved for the system, like 512Mi"},                             \
        {"pods.system_reserved.ephemeral_storage",                                                 \
         .type = CONFIG_BYTES,                                                                     \
         .former = "storage",                                                                      \
         .max = 1LL << 50,                                                                         \
         .default_text = "none",                                                                   \
         .description = "ephemeral storage reserved for the system"},                              \
        {"pods.system_reserved.pid",                                                               \
         .type = CONFIG_INTEGER,                                                                   \
         .former = "processes",                                                                    \
         .max = 1 << 22,                                                                           \
         .preset = "500",                                                                          \
         .description = "PIDs reserved for the system, capped at half of all PIDs"},               \
        {"pods.max_container_restart_period_seconds",                                              \
         .type = CONFIG_INTEGER,                                                                   \
         .restarts = RESTART(NODE),                                                                \
         .min = 1,                                                                                 \
         .max = 300,                                                                               \
         .default_text = "`300`",                                                                  \
         .description = "longest delay of a container's restart in CrashLoopBackOff"},             \
        {"pods.cpu_cfs_quota_period_ms",                                                           \
         .type = CONFIG_INTEGER,                                                                   \
         .restarts = RESTART(NODE),                                                                \
         .min = 1,                                                                                 \
         .max = 1000,                                                                              \
         .default_text = "`100`",                                                                  \
         .description = "period over which the CPU limits of new pods are enforced"},              \
        {"pods.cpu_manager_policy",                                                                \
         .type = CONFIG_TEXT,                                                                      \
         .restarts = RESTART(NODE),                                                                \
         .former = "cpu_manager",                                                                  \
         ONE_OF("none", "static"),                                                                 \
         .default_text = "`none`",                                                                 \
         .description =                                                                            \
             "`none` or `static`, which gives exclusive CPUs to containers of Guaranteed "         \
             "pods with integer CPU requests"},                                                    \
        {"pods.full_pcpus_only",                                                                   \
         .type = CONFIG_BOOL,                                                                      \
         .restarts = RESTART(NODE),                                                                \
         .former = "full_cores",                                                                   \
         .default_text = "`false`",                                                                \
         .description =                                                                            \
             "with the static CPU manager policy, allocate only whole physical cores and "         \
             "reject pods that would split one"},                                                  \
        {"pods.memory_manager_policy",                                                             \
         .type = CONFIG_TEXT,                                                                      \
         .restarts = RESTART(NODE),                                                                \
         .former = "memory_manager",                                                               \
         ONE_OF("none", "static"),                                                                 \
         .default_text = "`none`",                                                                 \
         .description =                                                                            \
             "`none` or `static`, which pins memory and huge pages of Guaranteed pods to "         \
             "the fewest NUMA nodes"},                                                             \
        {"pods.topology_manager", .type = CONFIG_OBJECT, .restarts = RESTART(NODE),                \
         .former = "topology"},                                                                    \
        {"pods.topology_manager.policy", .type = CONFIG_TEXT,                                      \
         ONE_OF("none", "best-effort", "restricted", "single-numa-node"),                          \
         .default_text = "`none`",                                                                 \
         .description =                                                                            \
             "NUMA alignment policy: `none`, `best-effort`, `restricted` or `single-numa-node`"},  \
        {"pods.topology_manager.scope", .type = CONFIG_TEXT, ONE_OF("container", "pod"),           \
         .default_text = "`container`",                                                            \
         .description = "align resources per `container` or per `pod`"},                           \
        {"pods.hugepages",                                                                         \
         .type = CONFIG_MAP,                                                                       \
         .restarts = RESTART(RUNTIME) | RESTART(NODE),                                             \
         .former = "huge_pages",                                                                   \
         .ok = config_page_size_ok,                                                                \
         .expected = "2Mi or 1Gi",                                                                 \
         .default_text = "those already allocated",                                                \
         .description = "number of `2Mi` and `1Gi` huge pages to allocate at startup"},            \
        {"pods.hugepages.*", .type = CONFIG_INTEGER, .max = 1 << 24},                              \
        {"pods.memory_protection", .type = CONFIG_BOOL, .restarts = RESTART(NODE),                 \
         .default_text = "`true`",                                                                 \
         .description =                                                                            \
             "protect requested memory from reclaim: `memory.min` for Guaranteed pods, "           \
             "`memory.low` for Burstable pods"},                                                   \
        {"pods.memory_throttling_percent",                                                         \
         .type = CONFIG_INTEGER,                                                                   \
         .restarts = RESTART(NODE),                                                                \
         .min = 1,                                                                                 \
         .max = 100,                                                                               \
         .default_text = "no throttling",                                                          \
         .description =                                                                            \
             "sets a container's `memory.high` to this percentage between its request and "        \
             "its limit (the kubelet's `memoryThrottlingFactor`, times 100)"},                     \
        {"pods.swap_behavior",                                                                     \
         .type = CONFIG_TEXT,                                                                      \
         .restarts = RESTART(NODE),                                                                \
         .former = "swap",                                                                         \
         ONE_OF("NoSwap", "LimitedSwap"),                                                          \
         .default_text = "`NoSwap`",                                                               \
         .description =                                                                            \
             "`NoSwap` or `LimitedSwap`, which gives Burstable pods a share of the node's swap"},  \
        {"pods.allowed_unsafe_sysctls",                                                            \
         .type = CONFIG_LIST,                                                                      \
         .restarts = RESTART(NODE),                                                                \
         .former = "unsafe_sysctls",                                                               \
         .max = 64,                                                                                \
         .default_text = "all namespaced sysctls",                                                 \
         .description = "unsafe sysctls or patterns that pods may set, like `net.core.*`"},        \
        {"pods.allowed_unsafe_sysctls[]", .type = CONFIG_TEXT},                                    \
        {"pods.runtime_handlers",                                                                  \
         .type = CONFIG_LIST,                                                                      \
         .restarts = RESTART(NODE),                                                                \
         .max = 16,                                                                                \
         .preset = "[\"keelson\",\"runc\",\"crun\"]",                                              \
         .description =                                                                            \
             "RuntimeClass handlers that are aliases of the built-in runtime; no program of "      \
             "that name is run"},                                                                  \
        {"pods.runtime_handlers[]", .type = CONFIG_TEXT, .ok = config_name_ok,                     \
         .expected = "the name of a handler"},                                                     \
        {"pods.external_runtimes",                                                                 \
         .type = CONFIG_MAP,                                                                       \
         .restarts = RESTART(NODE) | RESTART(RUNTIME),                                             \
         .max = 16,                                                                                \
         .ok = config_name_ok,                                                                     \
         .expected = "at most 16 names of handlers",                                               \
         .default_text = "none",                                                                   \
         .description = "OCI runtimes by RuntimeClass handler. A name here overrides an alias"},   \
        {"pods.external_runtimes.*", .type = CONFIG_OBJECT},                                       \
        {"pods.external_runtimes.*.path",                                                          \
         .type = CONFIG_TEXT,                                                                      \
         .required = true,                                                                         \
         .max = 1024,                                                                              \
         .ok = config_cni_path_ok,                                                                 \
         .expected = "an absolute path without `.` or `..`, like /usr/bin/runsc",                  \
         .description = "the runtime's executable, which runs as root"},                           \
        {"pods.external_runtimes.*.args", .type = CONFIG_LIST, .max = 64, .default_text = "none",  \
         .description = "its global options"},                                                     \
        {"pods.external_runtimes.*.args[]", .type = CONFIG_TEXT, .max = 1024},                     \
        {"pods.offline_restart", .type = CONFIG_BOOL, .restarts = RESTART(NODE) | RESTART(DNS),    \
         .default_text = "`false`",                                                                \
         .description =                                                                            \
             "keep copies of the node's pods and their Secrets on its disk, and restart the "      \
             "pods after a reboot even if no API server responds"},                                \
        {"pods.static_pods",                                                                       \
         .type = CONFIG_LIST,                                                                      \
         .restarts = RESTART(NODE),                                                                \
         .sensitive = true,                                                                        \
         .former = "static",                                                                       \
         .max = 32,                                                                                \
         .check = config_check_static_pods,                                                        \
         .default_text = "none",                                                                   \
         .description = "up to 32 static Pod manifests, which run without the API server"},        \
        {"pods.static_pods[]", .type = CONFIG_ANY},                                                \
        {SHUTDOWN, .type = CONFIG_LIST, .restarts = RESTART(NODE), .former = "shutdown",           \
         .max = 16},                                                                               \
        {SHUTDOWN "[]", .type = CONFIG_OBJECT},                                                    \
        {SHUTDOWN "[].priority",                                                                   \
         .type = CONFIG_INTEGER,                                                                   \
         .required = true,                                                                         \
         .min = INT32_MIN,                                                                         \
         .max = INT32_MAX,                                                                         \
         .description =                                                                            \
             "graceful node shutdown: this entry applies to pods of this priority and higher"},    \
        {SHUTDOWN "[].shutdown_grace_period_seconds",                                              \
         .type = CONFIG_INTEGER,                                                                   \
         .former = "seconds",                                                                      \
         .required = true,                                                                         \
         .max = 3600,                                                                              \
         .description = "maximum time that these pods get to terminate"},                          \
        {"pods.eviction", .type = CONFIG_OBJECT, .restarts = RESTART(NODE)},                       \
        {"pods.eviction.hard",                                                                     \
         .type = CONFIG_MAP,                                                                       \
         .ok = config_signal_ok,                                                                   \
         .expected = SIGNALS,                                                                      \
         .default_text = "memory 12.5%, at most 100Mi; disk 10%, at most 2Gi; inodes 5%",          \
         .description =                                                                            \
             "hard eviction thresholds by signal, as a quantity or percentage; 0 disables one"},   \
        {"pods.eviction.hard.*", .type = CONFIG_ANY, .check = config_check_threshold},             \
        {"pods.eviction.soft",   .type = CONFIG_MAP,                                               \
         .ok = config_signal_ok, .expected = SIGNALS,                                              \
         .default_text = "none", .description = "soft eviction thresholds by signal"},             \
        {"pods.eviction.soft.*", .type = CONFIG_ANY, .check = config_check_threshold},             \
        {"pods.eviction.soft_grace_period_seconds",                                                \
         .type = CONFIG_INTEGER,                                                                   \
         .former = "soft_grace_seconds",                                                           \
         .max = 86400,                                                                             \
         .default_text = "`90`",                                                                   \
         .description = "how long a soft threshold must be exceeded before pods are evicted"},     \
        {"pods.eviction.max_pod_grace_period_seconds",                                             \
         .type = CONFIG_INTEGER,                                                                   \
         .former = "pod_grace_seconds",                                                            \
         .max = 86400,                                                                             \
         .default_text = "`30`",                                                                   \
         .description = "maximum termination grace period for a soft eviction"},                   \
        {"pods.eviction.minimum_reclaim",                                                          \
         .type = CONFIG_MAP,                                                                       \
         .ok = config_signal_ok,                                                                   \
         .expected = SIGNALS,                                                                      \
         .default_text = "none",                                                                   \
         .description = "by signal, how much to reclaim beyond the threshold"},                    \
        {"pods.eviction.minimum_reclaim.*", .type = CONFIG_ANY, .check = config_check_threshold},  \
        {"pods.eviction.monitoring_period_seconds",                                                \
         .type = CONFIG_INTEGER,                                                                   \
         .former = "period_seconds",                                                               \
         .min = 1,                                                                                 \
         .max = 10,                                                                                \
         .default_text = "`10`",                                                                   \
         .description = "interval for measuring node resources and pods' storage use"},            \
        {"pods.eviction.pressure_transition_period_seconds",                                       \
         .type = CONFIG_INTEGER,                                                                   \
         .former = "transition_seconds",                                                           \
         .max = 86400,                                                                             \
         .default_text = "`300`",                                                                  \
         .description = "how long a node pressure condition remains after the pressure ends"},     \
        {"pods.image_gc", .type = CONFIG_OBJECT, .restarts = RESTART(NODE),                        \
         .check = config_check_image_gc},                                                          \
        {"pods.image_gc.high_threshold_percent",                                                   \
         .type = CONFIG_INTEGER,                                                                   \
         .former = "high_percent",                                                                 \
         .required = true,                                                                         \
         .max = 100,                                                                               \
         .default_text = "`85`",                                                                   \
         .description = "disk usage above which unused images are removed; with 100, only under "  \
                        "disk pressure"},                                                          \
        {"pods.image_gc.low_threshold_percent",                                                    \
         .type = CONFIG_INTEGER,                                                                   \
         .former = "low_percent",                                                                  \
         .required = true,                                                                         \
         .max = 100,                                                                               \
         .default_text = "`80`",                                                                   \
         .description =                                                                            \
             "disk usage at which image garbage collection stops. Set both thresholds or neither"}

#endif
