/* See settings.h. docs/operate/configuration.md lists the rules. */
#include "kube/health/settings.h"

#include "kube/health/node.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/quantity.h"
#include "lib/port/machine_layout.h"

#define KEY(name) (1u << HEALTH_KEY_##name)

enum { MIB = 1024 * 1024, DEFAULT_RESERVED_BYTES = 128 * MIB, MIN_POD_PIDS = 4, MIN_FREE = 100 };

const char *const health_keys[HEALTH_KEYS] = {
    [HEALTH_KEY_HARD] = "pods.eviction.hard",
    [HEALTH_KEY_SOFT] = "pods.eviction.soft",
    [HEALTH_KEY_RECLAIM] = "pods.eviction.minimum_reclaim",
    [HEALTH_KEY_MEMORY] = "pods.system_reserved.memory",
    [HEALTH_KEY_STORAGE] = "pods.system_reserved.ephemeral_storage",
    [HEALTH_KEY_CPU_MILLI] = "pods.system_reserved.cpu_milli",
    [HEALTH_KEY_CPUS] = "pods.system_reserved.cpus",
    [HEALTH_KEY_HUGE_PAGES] = "pods.hugepages",
    [HEALTH_KEY_POD_PIDS] = "pods.pod_pids_limit",
};

/* Keys whose amounts add up. With minimum_reclaim beyond the capacity, pressure would never end. */
static const struct sum {
    enum pressure_signal signal;
    unsigned keys;
} sums[] = {
    {PRESSURE_MEMORY, KEY(HARD) | KEY(RECLAIM) | KEY(MEMORY) | KEY(HUGE_PAGES)},
    {PRESSURE_MEMORY, KEY(SOFT) | KEY(RECLAIM) | KEY(MEMORY) | KEY(HUGE_PAGES)},
    {PRESSURE_DISK, KEY(HARD) | KEY(STORAGE)},
    {PRESSURE_DISK, KEY(HARD) | KEY(RECLAIM)},
    {PRESSURE_DISK, KEY(SOFT) | KEY(RECLAIM)},
    {PRESSURE_INODES, KEY(HARD) | KEY(RECLAIM)},
    {PRESSURE_INODES, KEY(SOFT) | KEY(RECLAIM)},
    {PRESSURE_PIDS, KEY(HARD) | KEY(RECLAIM)},
    {PRESSURE_PIDS, KEY(SOFT) | KEY(RECLAIM)},
};

static const struct resource {
    int64_t largest; /* capacity of any machine */
    int64_t min_left, unit;
    const char *suffix;
} resources[PRESSURE_SIGNALS] = {
    [PRESSURE_MEMORY] = {1LL << 46, HEALTH_MIN_ALLOCATABLE_BYTES, MIB, "Mi"},
    [PRESSURE_DISK] = {1LL << 56, HEALTH_MIN_ALLOCATABLE_BYTES, MIB, "Mi"},
    [PRESSURE_INODES] = {1LL << 56, MIN_FREE, 1, ""},
    [PRESSURE_PIDS] = {1 << 22, MIN_FREE, 1, ""},
};

struct health_capacity health_capacity_of_node(const struct json *node)
{
    const struct json *all = json_path(node, "status.capacity");
    return (struct health_capacity){
        quantity_text_milli(json_path_str(all, "cpu")),
        {[PRESSURE_MEMORY] = quantity_text_value(json_path_str(all, "memory")),
         [PRESSURE_DISK] = quantity_text_value(json_path_str(all, "ephemeral-storage"))}};
}

struct health_capacity health_capacity_of_machine(const struct machine_usage *usage, int64_t cpus)
{
    return (struct health_capacity){1000 * cpus,
                                    {[PRESSURE_MEMORY] = usage->memory_bytes,
                                     [PRESSURE_DISK] = usage->disk_bytes,
                                     [PRESSURE_INODES] = usage->inodes,
                                     [PRESSURE_PIDS] = usage->pids}};
}

int64_t health_reserved_memory_bytes(const struct json *settings, int64_t capacity_bytes)
{
    const int64_t half = capacity_bytes / 2;
    return json_path_i64(settings, health_keys[HEALTH_KEY_MEMORY],
                         half < DEFAULT_RESERVED_BYTES ? half : DEFAULT_RESERVED_BYTES);
}

int64_t health_reserved_cpu_milli(const struct json *settings)
{
    struct cpu_set named;
    if (cpu_set_parse(json_path_str(settings, health_keys[HEALTH_KEY_CPUS]), &named) == 0 &&
        cpu_set_count(&named))
        return 1000LL * cpu_set_count(&named);
    return json_path_i64(settings, health_keys[HEALTH_KEY_CPU_MILLI], 0);
}

static int64_t huge_page_bytes(const struct json *settings)
{
    const struct json *counts = json_path(settings, health_keys[HEALTH_KEY_HUGE_PAGES]);
    int64_t bytes = 0;
    for (size_t k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++)
        bytes += memory_kinds[k].page_bytes * json_path_i64(counts, memory_kinds[k].size, 0);
    return bytes;
}

static int64_t amount_of(const struct json *settings, enum health_key key,
                         enum pressure_signal signal, int64_t capacity)
{
    struct pressure p;
    pressure_init(&p, json_path(settings, "pods.eviction"));
    switch (key) {
    case HEALTH_KEY_HARD:
        return pressure_threshold(p.hard[signal], capacity);
    case HEALTH_KEY_SOFT:
        return pressure_threshold(p.soft[signal], capacity);
    case HEALTH_KEY_RECLAIM:
        return pressure_threshold(p.reclaim[signal], capacity);
    case HEALTH_KEY_HUGE_PAGES:
        return huge_page_bytes(settings);
    case HEALTH_KEY_MEMORY: {
        /* The system cannot use huge pages, however little is reserved for it. */
        const int64_t given = health_reserved_memory_bytes(settings, capacity);
        const int64_t usual = health_reserved_memory_bytes(NULL, capacity);
        return huge_page_bytes(settings) && given < usual ? usual : given;
    }
    default:
        return json_path_i64(settings, health_keys[key], 0);
    }
}

static void explain(const struct sum *sum, const int64_t amounts[HEALTH_KEYS], int64_t capacity,
                    struct health_fault *fault)
{
    const struct resource *r = &resources[sum->signal];
    char text[sizeof fault->problem.text] = "";
    for (enum health_key k = 0; k < HEALTH_KEYS; k++) {
        if (!amounts[k])
            continue;
        str_shorten_append(text, sizeof text, "%s%s", text[0] ? " + " : "", health_keys[k]);
        if (k <= HEALTH_KEY_RECLAIM)
            str_shorten_append(text, sizeof text, "[%s]", pressure_signal_name(sum->signal));
        if (capacity > 0)
            str_shorten_append(text, sizeof text, " %lld%s", (long long)(amounts[k] / r->unit),
                               r->suffix);
    }
    if (capacity > 0)
        err_set(&fault->problem, E_INVALID, "it leaves no %s for pods (%s, of %lld%s); lower it",
                pressure_resource(sum->signal), text, (long long)(capacity / r->unit), r->suffix);
    else
        err_set(&fault->problem, E_INVALID, "it leaves no %s for pods on any node (%s); lower it",
                pressure_resource(sum->signal), text);
}

static bool exceeds(const struct json *settings, const struct sum *sum, int64_t known_capacity,
                    struct health_fault *ret_fault)
{
    const struct resource *r = &resources[sum->signal];
    const int64_t capacity = known_capacity > 0 ? known_capacity : r->largest;
    int64_t amounts[HEALTH_KEYS] = {0};
    __int128 total = 0;
    enum health_key largest = 0;
    unsigned raised = 0; /* above the default, which is never at fault */
    for (enum health_key k = 0; k < HEALTH_KEYS; k++) {
        if (!(sum->keys >> k & 1))
            continue;
        amounts[k] = amount_of(settings, k, sum->signal, capacity);
        total += amounts[k];
        if (amounts[k] <= amount_of(NULL, k, sum->signal, capacity))
            continue;
        largest = !raised || amounts[k] > amounts[largest] ? k : largest;
        raised |= 1u << k;
    }
    if (!raised || total + r->min_left <= capacity)
        return false;
    *ret_fault =
        (struct health_fault){.key = health_keys[largest],
                              .involved = amounts[largest] >= capacity ? 1u << largest : raised};
    explain(sum, amounts, known_capacity, ret_fault);
    return true;
}

static bool find_fault(const struct json *settings, const struct health_capacity *capacity,
                       struct health_fault *ret_fault)
{
    for (size_t i = 0; i < sizeof sums / sizeof sums[0]; i++)
        if (exceeds(settings, &sums[i], capacity->of[sums[i].signal], ret_fault))
            return true;
    const int64_t cpu_milli = health_reserved_cpu_milli(settings);
    if (capacity->cpu_milli > 0 && cpu_milli >= capacity->cpu_milli) {
        const enum health_key k = json_path_str(settings, health_keys[HEALTH_KEY_CPUS]).n
                                      ? HEALTH_KEY_CPUS
                                      : HEALTH_KEY_CPU_MILLI;
        *ret_fault = (struct health_fault){.key = health_keys[k], .involved = 1u << k};
        err_set(&ret_fault->problem, E_INVALID,
                "it leaves no CPU for pods (%lldm of %lldm); reserve less", (long long)cpu_milli,
                (long long)capacity->cpu_milli);
        return true;
    }
    const int64_t pids = json_path_i64(settings, health_keys[HEALTH_KEY_POD_PIDS], 0);
    if (!pids || pids >= MIN_POD_PIDS)
        return false;
    *ret_fault =
        (struct health_fault){.key = health_keys[HEALTH_KEY_POD_PIDS], .involved = KEY(POD_PIDS)};
    err_set(&ret_fault->problem, E_INVALID,
            "a pod needs at least %d PIDs; raise it, or set 0 for no limit", MIN_POD_PIDS);
    return true;
}

bool health_settings_take_fault(struct json *settings, const struct health_capacity *capacity,
                                struct health_fault *ret_fault)
{
    if (!find_fault(settings, capacity, ret_fault))
        return false;
    json_path(settings, ret_fault->key)->type = JSON_NULL;
    return true;
}

/* Whether a threshold of the signal, hard or soft, is met once the settings apply. */
static bool would_evict(const struct json *settings, enum pressure_signal signal,
                        struct machine_usage usage, int64_t huge_bytes_now,
                        struct threshold_met *ret_met)
{
    struct pressure p;
    pressure_init(&p, json_path(settings, "pods.eviction"));
    p.soft_grace_ms = 0;
    for (enum pressure_signal other = 0; other < PRESSURE_SIGNALS; other++)
        if (other != signal)
            p.hard[other] = p.soft[other] = (struct threshold){0};
    const int64_t huge_bytes = json_count(json_path(settings, health_keys[HEALTH_KEY_HUGE_PAGES]))
                                   ? huge_page_bytes(settings)
                                   : huge_bytes_now;
    usage.pods_limit_bytes = usage.memory_bytes - huge_bytes -
                             health_reserved_memory_bytes(settings, usage.memory_bytes);
    usage.memory_available_bytes -= huge_bytes - huge_bytes_now;
    return pressure_observe(&p, &usage, 1, ret_met);
}

int health_settings_check_usage(const struct json *before, const struct json *after,
                                const struct machine_usage *usage, int64_t huge_bytes,
                                struct err *err)
{
    struct threshold_met met;
    bool evicts = false;
    for (enum pressure_signal signal = 0; signal < PRESSURE_SIGNALS && !evicts; signal++)
        evicts = !would_evict(before, signal, *usage, huge_bytes, &met) &&
                 would_evict(after, signal, *usage, huge_bytes, &met);
    if (!evicts)
        return 0;
    const struct resource *r = &resources[met.signal];
    return err_set(err, E_INVALID,
                   "%s: pods would be evicted at once: %s would be %lld%s, and its threshold "
                   "%lld%s; lower the threshold or the reservations, or drain the node first",
                   health_keys[met.hard ? HEALTH_KEY_HARD : HEALTH_KEY_SOFT],
                   pressure_signal_name(met.signal),
                   (long long)(met.available > 0 ? met.available / r->unit : 0), r->suffix,
                   (long long)(met.threshold / r->unit), r->suffix);
}
