/* What the Node object says: labels, addresses, capacity, conditions, versions, images. */
#include <stdio.h>

#include "lib/base/arch.h"
#include "lib/base/kubernetes.h"
#include "kube/machine_api/dns_endpoints.h"
#include "kube/machine_api/node_failure.h"
#include "lib/codec/condition.h"
#include "lib/codec/quantity.h"
#include "lib/codec/time.h"
#include "kube/health/node.h"
#include "kube/health/paths.h"
#include "lib/ipc/disable.h"
#include "node/kubelet/admit.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/network/path_checks.h"
#include "node/kubelet/network/routes.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/resources/eviction.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/runtime_check.h"
#include "node/kubelet/status/failures.h"
#include "node/kubelet/status/host_features.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/volumes/volume_space.h"
#include "kube/volume/attachment.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_encryption.h"

struct json *node_object(struct node *n, struct arena *a)
{
    struct json *o = json_new(a, JSON_OBJECT);
    json_set_cstr(a, o, "apiVersion", "v1");
    json_set_cstr(a, o, "kind", "Node");
    struct json *meta = json_object_at(a, o, "metadata");
    json_set_cstr(a, meta, "name", n->o.node_name);
    struct json *labels = json_object_at(a, meta, "labels");
    json_set_cstr(a, labels, "kubernetes.io/hostname", n->o.node_name);
    json_set_cstr(a, labels, "kubernetes.io/os", "linux");
    json_set_cstr(a, labels, "kubernetes.io/arch", ARCH_NAME);
    json_set_cstr(a, labels, "beta.kubernetes.io/os", "linux");
    json_set_cstr(a, labels, "beta.kubernetes.io/arch", ARCH_NAME);
    json_set_cstr(a, json_object_at(a, meta, "annotations"), ATTACHMENT_MANAGED_NODE, "true");
    if (n->o.volumes_dir[0])
        json_set_cstr(a, json_object_at(a, meta, "annotations"), STORAGE_LOCAL_PATH, n->o.volumes_dir);
    if (n->o.volumes_dir[0])
        json_set_cstr(a, json_object_at(a, meta, "annotations"), STORAGE_NODE_ENCRYPTS,
                      json_path_bool(n->o.settings, "storage.encrypt", false) ? "true" : "false");
    if (n->o.volumes_dir[0])
        json_set_cstr(a, json_object_at(a, meta, "annotations"), REPLICATED_NODE_SUPPORT,
                      arena_printf(a, "keelson://%s", n->o.version));
    json_set_cstr(a, json_object_at(a, meta, "annotations"), NODE_FAST_FAILOVER,
                  json_path_bool(n->o.settings, "pods.offline_restart", false) ? "" : n->o.os_image);
    if (n->o.cluster_dns.family)
        json_set_cstr(a, json_object_at(a, meta, "annotations"), DNS_SERVED_ANNOTATION,
                      disable_has(json_get(n->o.settings, DISABLE_KEY), PART_DNS) ? "" : n->o.os_image);
    return o;
}

static void put_amount(struct arena *a, struct json *o, const char *key, int64_t bytes)
{
    char text[QUANTITY_TEXT];
    if (bytes % 1024 == 0) { /* as upstream spells memory: "16374624Ki" */
        snprintf(text, sizeof text, "%lldKi", (long long)bytes / 1024);
    } else {
        struct quantity q = quantity_from_i64(bytes, QUANTITY_BINARY_SI);
        quantity_format(&q, text);
    }
    json_set_cstr(a, o, key, text);
}

static void put_cpu(struct arena *a, struct json *o, int64_t milli)
{
    char text[QUANTITY_TEXT];
    struct quantity q = quantity_from_milli(milli);
    quantity_format(&q, text);
    json_set_cstr(a, o, "cpu", text);
}

static void put_capacity(struct node *n, struct arena *a, struct json *status)
{
    struct json *all = json_object_at(a, status, "capacity"), *ours;
    const char *pods = arena_printf(a, "%u", n->o.max_pods);
    put_cpu(a, all, n->o.cpu_milli);
    put_amount(a, all, "ephemeral-storage", n->o.storage_bytes);
    put_amount(a, all, "memory", n->o.memory_bytes);
    json_set_cstr(a, all, "pods", pods);
    ours = json_object_at(a, status, "allocatable");
    put_cpu(a, ours, limits_allocatable(n, STR("cpu")));
    put_amount(a, ours, "ephemeral-storage", limits_allocatable(n, STR("ephemeral-storage")));
    put_amount(a, ours, "memory", limits_allocatable(n, STR("memory")));
    for (size_t k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++) {
        put_amount(a, all, memory_kinds[k].resource, n->memory.huge_bytes[k]);
        put_amount(a, ours, memory_kinds[k].resource, n->memory.huge_bytes[k]);
    }
    json_set_cstr(a, ours, "pods", pods);
}

static void put_addresses(struct node *n, struct arena *a, struct json *status)
{
    struct json *list = json_array_at(a, status, "addresses"), *one;
    char text[NET_ADDR_TEXT];
    for (size_t i = 0; i < n->o.addr_count; i++) {
        one = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(a, one, "address", net_addr_format(&n->o.addrs[i], false, text));
        json_set_cstr(a, one, "type", "InternalIP");
    }
    one = json_append(a, list, json_new(a, JSON_OBJECT));
    json_set_cstr(a, one, "address", n->o.node_name);
    json_set_cstr(a, one, "type", "Hostname");
}

static void put_condition(struct node *n, struct arena *a, struct json *status, const struct json *current,
                          const char *type, bool holds, const char *reason, const char *message)
{
    char now[TIME_TEXT];
    time_format(loop_realtime_ns(n->loop) / 1000, now);
    const struct condition_update update = {
        .type = type, .status = condition_status(holds), .reason = reason,
        .message = message ? message : "", .now = now, .other_time = CONDITION_HEARTBEAT_TIME,
        .stored = condition_find(current, type)};
    condition_set(a, status, &update);
}

static void put_runtime_condition(struct node *n, struct arena *a, struct json *status, const struct json *current,
                                  const char *lacks)
{
    const char *broken = runtime_check_failure(n), *notes = host_features_message(n, a, HOST_NOTE);
    if (lacks || (notes && !broken))
        put_condition(n, a, status, current, HEALTH_CONTAINERS_FAIL, lacks, HEALTH_HOST_REASON, lacks ? lacks : notes);
    else if (broken || condition_find(current, HEALTH_CONTAINERS_FAIL))
        put_condition(n, a, status, current, HEALTH_CONTAINERS_FAIL, broken, broken ? "ProbePodFailed" : "NoKnownFailure",
                      broken ? broken : "the container runtime has no known failure");
}

static void put_info(struct node *n, struct arena *a, struct json *status)
{
    struct json *info = json_object_at(a, status, "nodeInfo");
    json_set_cstr(a, info, "architecture", ARCH_NAME);
    json_set_cstr(a, info, "bootID", n->o.boot_id);
    json_set_cstr(a, info, "containerRuntimeVersion", arena_printf(a, "keelson://%s", n->o.version));
    json_set_cstr(a, info, "kernelVersion", n->o.kernel_version);
    json_set_cstr(a, info, "kubeProxyVersion", "");
    json_set_cstr(a, info, "kubeletVersion", KUBERNETES_VERSION);
    json_set_cstr(a, info, "machineID", n->o.machine_id);
    json_set_cstr(a, info, "operatingSystem", "linux");
    json_set_cstr(a, info, "osImage", n->o.os_image);
    json_set_cstr(a, info, "systemUUID", n->o.system_uuid);
    if (n->memory.swap_bytes)
        json_set_path(a, info, "swap.capacity", json_new_i64(a, n->memory.swap_bytes));
    else
        json_set(a, info, "swap", json_new(a, JSON_NULL));
}

static void put_handler(struct arena *a, struct json *status, const char *name, bool built_in)
{
    struct json *one = json_append(a, json_array_at(a, status, "runtimeHandlers"), json_new(a, JSON_OBJECT));
    json_set_cstr(a, one, "name", name);
    json_set_path(a, one, "features.recursiveReadOnlyMounts", json_new_bool(a, built_in));
    json_set_path(a, one, "features.userNamespaces", json_new_bool(a, built_in));
}

static void put_handlers(const struct node *n, struct arena *a, struct json *status)
{
    const struct json *external = json_path(n->o.settings, "pods.external_runtimes");
    put_handler(a, status, "", true);
    for (const struct json *j = json_first(json_path(n->o.settings, "pods.runtime_handlers")); j; j = j->next)
        if (!json_get_str(external, json_str(j)))
            put_handler(a, status, json_cstr(j), true);
    for (const struct json *j = json_first(external); j; j = j->next)
        put_handler(a, status, j->key.p, false);
}

static void put_features(struct arena *a, struct json *status)
{
    static const char *const sorted[] = {"ExtendWebSocketsToKubelet", "InPlacePodLevelResourcesVerticalScaling",
                                         "InPlacePodVerticalScalingInitContainers", "RestartAllContainersOnContainerExits"};
    for (size_t i = 0; i < sizeof sorted / sizeof sorted[0]; i++)
        json_append(a, json_array_at(a, status, "declaredFeatures"), json_new_cstr(a, sorted[i]));
    json_set_bool(a, json_object_at(a, status, "features"), "supplementalGroupsPolicy", true);
}

struct json *node_status(struct node *n, struct arena *a, const struct json *current)
{
    struct json *status = json_new(a, JSON_OBJECT);
    put_addresses(n, a, status);
    put_capacity(n, a, status);
    plugins_capacity(n->plugins, a, current, status);
    for (enum pressure_condition i = 0; i < PRESSURE_CONDITIONS; i++) {
        const struct pressure_texts *words = &pressure_texts[i];
        bool holds = eviction_condition(n->eviction, i);
        put_condition(n, a, status, current, words->type, holds, words->reason[holds], eviction_message(n->eviction, i));
    }
    const char *lacks = host_features_message(n, a, HOST_PROBLEM);
    bool ready = node_ready(n) && !node_is_shutting_down(n);
    put_condition(n, a, status, current, "Ready", ready, ready ? "KubeletReady" : "KubeletNotReady",
                  ready          ? "kubelet is posting ready status"
                  : node_is_shutting_down(n) ? "node is shutting down"
                  : lacks ? lacks
                  : node_recovered(n) ? network_waits_for(n->network)
                                 : "the container runtime is not ready");
    if (routes_any(n->routes) || routes_failure(n->routes)) {
        const char *failure = routes_failure(n->routes);
        put_condition(n, a, status, current, "PodRoutesReady", !failure, failure ? "NoDirectRoute" : "RoutesSet",
                      failure ? failure : "pods of all other nodes can be reached");
    }
    const struct path_condition paths = path_checks_condition(n->path_checks, a, current);
    if (paths.reason)
        put_condition(n, a, status, current, HEALTH_PATHS_CONDITION, paths.works, paths.reason, paths.message);
    put_runtime_condition(n, a, status, current, lacks);
    const bool ignores = n->o.ignored_settings && n->o.ignored_settings[0];
    if (ignores || condition_find(current, HEALTH_SETTINGS_IGNORED))
        put_condition(n, a, status, current, HEALTH_SETTINGS_IGNORED, ignores, ignores ? "NoRoomForPods" : "AllSettingsApplied",
                      ignores ? n->o.ignored_settings : "all settings are in effect");
    const char *full = volume_space_host_paths_full(n->volume_space);
    if (full || condition_find(current, HEALTH_HOST_PATHS_FULL))
        put_condition(n, a, status, current, HEALTH_HOST_PATHS_FULL, full, full ? "QuotaReached" : "QuotaNotReached",
                      full ? full : "hostPaths have room");
    const char *missing = volume_space_missing_data(n->volume_space, a);
    if (missing || condition_find(current, HEALTH_VOLUME_MISSING))
        put_condition(n, a, status, current, HEALTH_VOLUME_MISSING, missing, missing ? "DirectoryMissing" : "DirectoriesExist",
                      missing ? missing : "no local volume is known to be missing");
    const char *failures = node_failures_message(n, a);
    if (failures || condition_find(current, HEALTH_OPERATIONS_FAIL))
        put_condition(n, a, status, current, HEALTH_OPERATIONS_FAIL, failures, failures ? "RepeatedFailure" : "NoKnownFailure",
                      failures ? failures : "no operation keeps failing");
    struct err excess;
    const bool exceeded = admit_check_all(n, &excess) < 0;
    if (exceeded || condition_find(current, HEALTH_PODS_DO_NOT_FIT))
        put_condition(n, a, status, current, HEALTH_PODS_DO_NOT_FIT, exceeded, exceeded ? "PodsDoNotFit" : "PodsFit",
                      exceeded ? excess.text : "the node has room for all its pods");
    struct err objection;
    const bool forbids = admit_check_recovered(n, &objection) == -E_FORBIDDEN;
    if (forbids || condition_find(current, HEALTH_PODS_FORBIDDEN))
        put_condition(n, a, status, current, HEALTH_PODS_FORBIDDEN, forbids, forbids ? "SettingRejectsPod" : "PodsAllowed",
                      forbids ? objection.text : "the node's settings allow all its pods");
    json_set_path(a, status, "daemonEndpoints.kubeletEndpoint.Port", json_new_i64(a, n->o.kubelet_port));
    put_info(n, a, status);
    put_handlers(n, a, status);
    put_features(a, status);
    struct json *images = NULL;
    if (json_parse(a, str_of(node_images_text(n->images)), NULL, &images, NULL) == 0)
        json_set(a, status, "images", images);
    return status;
}
