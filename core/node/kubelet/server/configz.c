/*
 * /configz: the settings in effect, as upstream's KubeletConfiguration. Fields without a
 * counterpart are left out. Only the settings named here are read, and none of them is secret.
 */
#include <inttypes.h>

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/quantity.h"
#include "lib/codec/time.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/images/access.h"
#include "node/kubelet/metrics/snapshot.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/eviction.h"
#include "node/kubelet/resources/image_gc.h"
#include "node/kubelet/server/server_int.h"

static const char constants[] =
    "{\"kind\":\"KubeletConfiguration\",\"apiVersion\":\"kubelet.config.k8s.io/v1beta1\","
    "\"enableServer\":true,\"address\":\"0.0.0.0\",\"readOnlyPort\":0,"
    "\"authentication\":{\"webhook\":{\"enabled\":true},\"anonymous\":{\"enabled\":false}},"
    "\"authorization\":{\"mode\":\"Webhook\"},\"rotateCertificates\":true,"
    "\"serverTLSBootstrap\":true,\"enableDebuggingHandlers\":true,"
    "\"enableSystemLogHandler\":true,\"enableSystemLogQuery\":true,\"registerNode\":true,"
    "\"cgroupDriver\":\"cgroupfs\",\"failSwapOn\":false}";

enum { TEXT_BYTES = 64 };

static void set_quantity(struct arena *a, struct json *object, const char *key, int64_t amount)
{
    char text[QUANTITY_TEXT];
    struct quantity q = quantity_from_i64(amount, QUANTITY_BINARY_SI);
    quantity_format(&q, text);
    json_set_cstr(a, object, key, text);
}

static void set_duration(struct arena *a, struct json *object, const char *key, int64_t ms)
{
    char text[TIME_TEXT];
    duration_format(ms * 1000000, text);
    json_set_cstr(a, object, key, text);
}

static void set_choice(struct arena *a, struct json *object, const char *key,
                       const struct json *value, const char *otherwise)
{
    json_set_cstr(a, object, key, json_absent(value) ? otherwise : json_cstr(value));
}

/* A default threshold is the smaller of an amount and a share, and is shown as the amount that it
 * comes to on this node. */
static void set_thresholds(struct arena *a, const struct node_options *o, struct json *config,
                           const char *key, const struct threshold thresholds[PRESSURE_SIGNALS])
{
    for (enum pressure_signal signal = 0; signal < PRESSURE_SIGNALS; signal++) {
        const struct threshold *t = &thresholds[signal];
        const char *name = pressure_signal_name(signal);
        char text[TEXT_BYTES];
        int64_t capacity = signal == PRESSURE_MEMORY ? o->memory_bytes : o->storage_bytes;
        STR_MUST_FORMAT(text, sizeof text, "%g%%", (double)t->milli_percent / 1000);
        if (t->amount && t->milli_percent)
            set_quantity(
                a, json_object_at(a, config, key), name,
                pressure_reserve(json_path(o->settings, "pods.eviction"), signal, capacity));
        else if (t->amount)
            set_quantity(a, json_object_at(a, config, key), name, t->amount);
        else if (t->milli_percent)
            json_set_cstr(a, json_object_at(a, config, key), name, text);
    }
}

static void set_eviction(struct arena *a, const struct node_options *o, struct json *config)
{
    const struct json *eviction = json_path(o->settings, "pods.eviction");
    struct pressure p;
    pressure_init(&p, eviction);
    set_thresholds(a, o, config, "evictionHard", p.hard);
    set_thresholds(a, o, config, "evictionSoft", p.soft);
    set_thresholds(a, o, config, "evictionMinimumReclaim", p.reclaim);
    for (const struct json *soft = json_first(json_get(config, "evictionSoft")); soft;
         soft = soft->next)
        set_duration(a, json_object_at(a, config, "evictionSoftGracePeriod"), soft->key.p,
                     p.soft_grace_ms);
    set_duration(a, config, "evictionPressureTransitionPeriod", p.transition_ms);
    json_set_i64(a, config, "evictionMaxPodGracePeriod",
                 json_path_i64(eviction, "max_pod_grace_period_seconds", EVICTION_POD_GRACE_S));
}

static void set_images(struct arena *a, const struct node_options *o, struct json *config)
{
    const struct json *gc = json_path(o->settings, "pods.image_gc");
    json_set_i64(a, config, "imageGCHighThresholdPercent",
                 json_path_i64(gc, "high_threshold_percent", IMAGE_GC_HIGH_PERCENT));
    json_set_i64(a, config, "imageGCLowThresholdPercent",
                 json_path_i64(gc, "low_threshold_percent", IMAGE_GC_LOW_PERCENT));
    set_duration(a, config, "imageMaximumGCAge",
                 1000 * json_path_i64(o->settings, "images.maximum_gc_age_seconds", 0));
    json_set_cstr(a, config, "imagePullCredentialsVerificationPolicy",
                  image_access_policy(o->settings));
}

static void set_reserved(struct arena *a, const struct node_options *o, struct json *config)
{
    const struct json *eviction = json_path(o->settings, "pods.eviction");
    const struct json *given = json_path(o->settings, "pods.system_reserved");
    struct json *reserved = json_object_at(a, config, "systemReserved");
    json_set_cstr(a, reserved, "cpu", arena_printf(a, "%" PRId64 "m", o->reserved_cpu_milli));
    set_quantity(a, reserved, "memory",
                 o->reserved_memory_bytes -
                     pressure_reserve(eviction, PRESSURE_MEMORY, o->memory_bytes));
    if (json_get(given, "ephemeral_storage"))
        set_quantity(a, reserved, "ephemeral-storage",
                     json_path_i64(given, "ephemeral_storage", 0));
    json_set_cstr(a, reserved, "pid", arena_printf(a, "%" PRId64, json_path_i64(given, "pid", 0)));
    if (json_get(given, "cpus"))
        json_set_str(a, config, "reservedSystemCPUs", json_path_str(given, "cpus"));
}

static void set_resource_managers(struct arena *a, const struct json *pods, struct json *config)
{
    int64_t throttling = json_path_i64(pods, "memory_throttling_percent", 0);
    struct json *factor = json_new(a, JSON_DOUBLE);
    set_choice(a, config, "cpuManagerPolicy", json_get(pods, "cpu_manager_policy"), "none");
    if (json_path_bool(pods, "full_pcpus_only", false))
        json_set_cstr(a, json_object_at(a, config, "cpuManagerPolicyOptions"), "full-pcpus-only",
                      "true");
    json_set_cstr(a, config, "memoryManagerPolicy",
                  str_is(json_path_str(pods, "memory_manager_policy"), "static") ? "Static"
                                                                                 : "None");
    set_choice(a, config, "topologyManagerPolicy", json_path(pods, "topology_manager.policy"),
               "none");
    set_choice(a, config, "topologyManagerScope", json_path(pods, "topology_manager.scope"),
               "container");
    set_choice(a, json_object_at(a, config, "memorySwap"), "swapBehavior",
               json_get(pods, "swap_behavior"), "NoSwap");
    if (throttling && factor) {
        factor->number = (double)throttling / 100;
        json_set(a, config, "memoryThrottlingFactor", factor);
    }
}

static void set_pods(struct arena *a, const struct node_options *o, struct json *config)
{
    const struct json *pods = json_get(o->settings, "pods");
    const struct json *sysctls = json_get(pods, "allowed_unsafe_sysctls");
    json_set_i64(a, config, "maxPods", o->max_pods);
    json_set_i64(a, config, "podPidsLimit", o->pod_processes ? o->pod_processes : -1);
    set_quantity(a, config, "containerLogMaxSize", LIMIT_LOG_FILE_BYTES);
    json_set_i64(a, config, "containerLogMaxFiles", LIMIT_LOG_FILES);
    set_duration(a, config, "cpuCFSQuotaPeriod",
                 json_path_i64(pods, "cpu_cfs_quota_period_ms", QOS_CPU_PERIOD_MS));
    set_duration(a, json_object_at(a, config, "crashLoopBackOff"), "maxContainerRestartPeriod",
                 1000 * json_path_i64(pods, "max_container_restart_period_seconds",
                                      CONTAINER_MAX_BACKOFF_S));
    if (sysctls)
        json_set(a, config, "allowedUnsafeSysctls", json_clone(a, sysctls));
    for (const struct json *e = json_first(json_get(pods, "shutdown_grace_period_by_pod_priority"));
         e; e = e->next) {
        struct json *list = json_array_at(a, config, "shutdownGracePeriodByPodPriority");
        struct json *period = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_i64(a, period, "priority", json_path_i64(e, "priority", 0));
        json_set_i64(a, period, "shutdownGracePeriodSeconds",
                     json_path_i64(e, "shutdown_grace_period_seconds", 0));
    }
    set_resource_managers(a, pods, config);
}

void configz_write(struct snapshot *s, struct buf *out)
{
    const struct node_options *o = &s->node->o;
    struct arena *a = &s->a;
    struct json *config = NULL;
    char address[NET_ADDR_TEXT];
    if (json_parse(a, str_of(constants), NULL, &config, NULL) < 0)
        return; /* the arena remembers that it is out of memory */
    json_set_i64(a, config, "port", o->kubelet_port);
    json_set_cstr(a, config, "clusterDomain", o->cluster_domain);
    if (o->cluster_dns.family)
        json_append(a, json_array_at(a, config, "clusterDNS"),
                    json_new_cstr(a, net_addr_format(&o->cluster_dns, false, address)));
    set_pods(a, o, config);
    set_reserved(a, o, config);
    set_eviction(a, o, config);
    set_images(a, o, config);
    buf_puts(out, "{\"kubeletconfig\":");
    json_write(out, config);
    buf_putc(out, '}');
}
