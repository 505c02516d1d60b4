/* See limits.h; KEP-2570 for memory, KEP-2400 for swap. */
#include "node/kubelet/resources/limits.h"

#include "kube/health/settings.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/admit.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/allocation_int.h"
#include "node/kubelet/resources/topology_manager.h"

int64_t limits_allocatable(const struct node *n, struct str resource)
{
    const struct node_options *o = &n->o;
    int64_t amount = 0;
    if (str_is(resource, "cpu"))
        amount = o->cpu_milli - o->reserved_cpu_milli;
    else if (str_is(resource, "ephemeral-storage"))
        amount = o->storage_bytes - o->reserved_storage_bytes;
    else if (str_is(resource, "memory"))
        amount = o->memory_bytes - o->reserved_memory_bytes;
    for (size_t k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++)
        if (str_is(resource, "memory"))
            amount -= n->memory.huge_bytes[k];
        else if (str_is(resource, memory_kinds[k].resource))
            amount = n->memory.huge_bytes[k];
    return amount > 0 ? amount : 0;
}

void node_reserve(struct node_options *o)
{
    const struct json *reserved = json_path(o->settings, "pods.system_reserved");
    const struct json *eviction = json_path(o->settings, "pods.eviction");
    o->reserved_cpu_milli = health_reserved_cpu_milli(o->settings);
    o->reserved_memory_bytes = health_reserved_memory_bytes(o->settings, o->memory_bytes) +
                               pressure_reserve(eviction, PRESSURE_MEMORY, o->memory_bytes);
    o->reserved_storage_bytes = json_path_i64(reserved, "ephemeral_storage", 0) +
                                pressure_reserve(eviction, PRESSURE_DISK, o->storage_bytes);
}

/* ---- parts ---- */

struct writing {
    const struct node *node;
    struct arena *a;
    struct json *resources;
};

static void put_number(struct writing *w, const char *path, int64_t value)
{
    if (value > 0)
        json_set_path(w->a, w->resources, path, json_new_i64(w->a, value));
}

/* Below 0: no bound. */
static void put_file(struct writing *w, const char *file, int64_t value)
{
    const char *text = value < 0 ? "max" : arena_printf(w->a, "%lld", (long long)value);
    if (file && text)
        json_set_cstr(w->a, json_object_at(w->a, w->resources, "unified"), file, text);
}

static void put_cpu(struct writing *w, int64_t request_milli, int64_t limit_milli, bool exclusive)
{
    put_number(w, "cpu.shares", qos_cpu_shares(request_milli));
    if (limit_milli <= 0)
        return;
    const int64_t period_us =
        1000 *
        json_path_i64(w->node->o.settings, "pods.cpu_cfs_quota_period_ms", QOS_CPU_PERIOD_MS);
    if (!exclusive) /* on CPUs of its own a quota could only throttle by mistake */
        put_number(w, "cpu.quota", qos_cpu_quota_us(limit_milli, period_us));
    put_number(w, "cpu.period", period_us);
}

static void put_protection(struct writing *w, enum qos qos, int64_t request_bytes)
{
    bool on = json_path_bool(w->node->o.settings, "pods.memory_protection", true);
    if (qos != QOS_BEST_EFFORT)
        put_file(w, qos == QOS_GUARANTEED ? "memory.min" : "memory.low", on ? request_bytes : 0);
}

/* With the second file a mapping beyond the limit fails, in place of a SIGBUS at its first use. */
static void put_huge_pages(struct writing *w, size_t kind, int64_t bytes)
{
    if (!w->node->memory.huge_bytes[kind])
        return;
    put_file(w, arena_printf(w->a, "hugetlb.%s.max", memory_kinds[kind].cgroup), bytes);
    put_file(w, arena_printf(w->a, "hugetlb.%s.rsvd.max", memory_kinds[kind].cgroup), bytes);
}

static int64_t whole_pages(__int128 bytes)
{
    return (int64_t)(bytes - bytes % memory_kinds[MEMORY_PLAIN].page_bytes);
}

static void put_throttling(struct writing *w, int64_t request, int64_t limit)
{
    int64_t percent = json_path_i64(w->node->o.settings, "pods.memory_throttling_percent", 0);
    int64_t max = limit > 0 ? limit : limits_allocatable(w->node, STR("memory"));
    int64_t high = whole_pages(request + (__int128)(max - request) * percent / 100);
    if (percent)
        put_file(w, "memory.high", high > request ? high : -1);
}

static bool may_swap(const struct pod *p, const struct json *spec)
{
    return str_is(json_path_str(p->node->o.settings, "pods.swap_behavior"), "LimitedSwap") &&
           p->allocation->qos == QOS_BURSTABLE && !pod_is_critical(p, spec);
}

/* ---- containers and pods ---- */

struct json *limits_of_container(struct arena *a, const struct container *c,
                                 const struct json *spec)
{
    const struct node *n = c->pod->node;
    const struct json *container = container_spec(spec, c);
    struct writing w = {n, a, json_new(a, JSON_OBJECT)};
    int64_t request = qos_request(container, "memory", false),
            limit = qos_limit(spec, container, "memory", false);
    const int64_t cpu_request = qos_cpu_milli(container, "requests");
    const int64_t cpu_limit = qos_limit(spec, container, "cpu", true);
    put_cpu(&w, cpu_request < 0 ? cpu_limit : cpu_request, cpu_limit, topology_is_exclusive(c));
    topology_put(c, a, json_get(w.resources, "cpu"));
    put_number(&w, "memory.limit", limit);
    put_protection(&w, c->pod->allocation->qos, request);
    if (c->pod->allocation->qos != QOS_GUARANTEED)
        put_throttling(&w, request, limit);
    bool swaps = may_swap(c->pod, spec) && request != limit && n->o.memory_bytes > 0;
    put_file(&w, "memory.swap.max",
             swaps ? whole_pages((__int128)request * n->memory.swap_bytes / n->o.memory_bytes) : 0);
    for (size_t k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++)
        put_huge_pages(&w, k, qos_limit(spec, container, memory_kinds[k].resource, false));
    return w.resources;
}

struct json *limits_of_pod(struct arena *a, const struct pod *p, const struct json *spec)
{
    struct writing w = {p->node, a, json_new(a, JSON_OBJECT)};
    bool exclusive = false;
    for (size_t i = 0; i < p->main_end; i++)
        exclusive |= topology_is_exclusive(p->containers[i]);
    const bool best_effort = p->allocation->qos == QOS_BEST_EFFORT; /* whatever its overhead */
    put_cpu(&w, best_effort ? 0 : qos_pod_request(spec, "cpu", true),
            qos_pod_limit(spec, "cpu", true), exclusive);
    put_number(&w, "memory.limit", qos_pod_limit(spec, "memory", false));
    put_number(&w, "pids.limit", p->node->o.pod_processes);
    if (may_swap(p, spec) || qos_pod_limit(spec, "memory", false) > 0)
        put_file(&w, "memory.swap.max", may_swap(p, spec) ? -1 : 0);
    put_protection(&w, p->allocation->qos, qos_pod_request(spec, "memory", false));
    for (size_t k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++)
        put_huge_pages(&w, k, qos_pod_request(spec, memory_kinds[k].resource, false));
    return w.resources;
}

/* ---- above the pods ---- */

struct qos_cgroups {
    struct loop_task task;
    char *written[QOS_CLASSES];
};

struct requests { /* of the running pods, by class */
    int64_t cpu_milli[QOS_CLASSES], memory_bytes[QOS_CLASSES];
};

/* A cgroup is protected no better than its parent, so this one has both kinds of protection. */
static void put_top(struct writing *w, const struct requests *sum)
{
    const struct node *n = w->node;
    int64_t margin = pressure_reserve(json_path(n->o.settings, "pods.eviction"), PRESSURE_MEMORY,
                                      n->o.memory_bytes);
    int64_t kept = json_path_i64(n->o.settings, "pods.system_reserved.pid", 0);
    put_cpu(w, limits_allocatable(n, STR("cpu")), 0, false);
    put_file(w, "memory.max", limits_allocatable(n, STR("memory")) + margin);
    put_number(w, "pids.limit", n->pids - (kept < n->pids / 2 ? kept : n->pids / 2));
    put_protection(w, QOS_GUARANTEED, sum->memory_bytes[QOS_GUARANTEED]);
    put_protection(w, QOS_BURSTABLE, sum->memory_bytes[QOS_BURSTABLE]);
}

static void qos_cgroup_written(void *ctx, const struct runtime_result *r)
{
    if (r->rc == 0)
        return;
    log_warn("limits of a QoS class: %s", r->message);
    node_text_set(ctx, NULL); /* again at the next change */
}

static void write_qos_cgroups(void *ctx)
{
    static const char *const names[QOS_CLASSES] = {
        [QOS_GUARANTEED] = "/", [QOS_BURSTABLE] = "/burstable", [QOS_BEST_EFFORT] = "/besteffort"};
    struct node *n = ctx;
    struct arena a CLEANUP_ARENA;
    struct requests sum = {0};
    struct map_iter it;
    void *value;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        sum.cpu_milli[p->allocation->qos] +=
            admit_counts(p) ? p->allocation->requests.cpu_milli : 0;
        sum.memory_bytes[p->allocation->qos] +=
            admit_counts(p) ? p->allocation->requests.memory_bytes : 0;
    }
    for (enum qos q = 0; q <= QOS_BEST_EFFORT; q++) {
        struct writing w = {n, &a, json_new(&a, JSON_OBJECT)};
        if (q == QOS_GUARANTEED) {
            put_top(&w, &sum);
        } else {
            put_cpu(&w, q == QOS_BURSTABLE ? sum.cpu_milli[q] : 0, 0, false);
            put_protection(&w, q, sum.memory_bytes[q]);
        }
        const char *text = node_json_text(&a, w.resources);
        if (a.failed || cstr_eq(text, n->qos_cgroups->written[q]))
            continue;
        node_text_set(&n->qos_cgroups->written[q], text);
        n->runtime->ops->container_update(n->runtime->self, names[q], str_of(text),
                                          qos_cgroup_written, &n->qos_cgroups->written[q]);
    }
}

int qos_cgroups_new(struct node *n, struct qos_cgroups **ret_qos_cgroups)
{
    struct qos_cgroups *t = mem_zalloc(sizeof *t);
    if (!t)
        return -E_NOMEM;
    loop_task_init(&t->task, write_qos_cgroups, n);
    *ret_qos_cgroups = t;
    return 0;
}

void qos_cgroups_free(struct qos_cgroups *t)
{
    if (!t)
        return;
    loop_task_cancel(&t->task);
    for (size_t q = 0; q < QOS_CLASSES; q++)
        mem_free(t->written[q]);
    mem_free(t);
}

void qos_cgroups_refresh(struct node *n)
{
    loop_defer(n->loop, &n->qos_cgroups->task);
}

void limits_refresh_containers(struct node *n)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        for (size_t i = 0; i < p->container_count; i++)
            p->containers[i]->allocation->limits_stale = true;
        pod_wake(p);
    }
}

void limits_write_again(struct node *n)
{
    for (size_t q = 0; q < QOS_CLASSES; q++)
        node_text_set(&n->qos_cgroups->written[q], NULL);
    qos_cgroups_refresh(n);
    limits_refresh_containers(n);
}
