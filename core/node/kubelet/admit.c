/* See admit.h; upstream's pkg/kubelet/lifecycle/predicate.go. */
#include "node/kubelet/admit.h"

#include "lib/base/limits.h"
#include "kube/machine_api/host_ports.h"
#include "lib/codec/json_index.h"
#include "lib/codec/node_selector.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/allocation.h"
#include "node/kubelet/resources/eviction.h"
#include "node/kubelet/resources/limits.h"
#include "node/kubelet/resources/topology_manager.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/status/events.h"

/* What a pod had that was deleted by force, the scheduler has given away already. */
bool admit_counts(const struct pod *p)
{
    return !p->api_gone && !p->is_probe && (p->state > POD_ADMITTING || sandbox_is_running(p)) && p->state < POD_ENDED;
}

enum { PODS, CPU, MEMORY, STORAGE, HUGE_2M, HUGE_1G, RESOURCES };
#define OUT_OF "OutOf"
static const char *const out_of[RESOURCES] = {
    [PODS] = OUT_OF "pods", [CPU] = OUT_OF "cpu", [MEMORY] = OUT_OF "memory", [STORAGE] = OUT_OF "ephemeral-storage",
    [HUGE_2M] = OUT_OF "hugepages-2Mi", [HUGE_1G] = OUT_OF "hugepages-1Gi"};

struct taken {
    int64_t of[RESOURCES];
};

static struct taken taken_by(const struct pod *p)
{
    const struct pod_requests *r = allocation_requests(p);
    return (struct taken){{[PODS] = 1, [CPU] = r->cpu_milli, [MEMORY] = r->memory_bytes, [STORAGE] = r->storage_bytes,
                           [HUGE_2M] = r->huge_bytes[MEMORY_HUGE_2M], [HUGE_1G] = r->huge_bytes[MEMORY_HUGE_1G]}};
}

static bool may_yield(const struct pod *p)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    return !pod_is_critical(p, json_get(pod_tree(p, &a), "spec"));
}

enum others { ALL, STAYING, CRITICAL };

static struct taken taken_by_others(const struct node *n, const struct pod *except, enum others which)
{
    struct taken t = {0};
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value)) {
        const struct pod *p = value;
        if (p == except || !admit_counts(p) || (which != ALL && pod_has_grace_override(p)) || (which == CRITICAL && may_yield(p)))
            continue;
        for (size_t r = 0; r < RESOURCES; r++)
            t.of[r] += taken_by(p).of[r];
    }
    return t;
}

int admit_resize(struct step *s, struct err *err)
{
    static const char *const names[] = {"cpu", "memory"};
    const struct node *n = s->pod->node;
    const long long has[] = {allocation_requests(s->pod)->cpu_milli, allocation_requests(s->pod)->memory_bytes};
    const long long wants[] = {qos_pod_request(s->spec, "cpu", true), qos_pod_request(s->spec, "memory", false)};
    const long long room[] = {limits_allocatable(n, STR("cpu")), limits_allocatable(n, STR("memory"))};
    int rc = 0;
    for (int i = 0; i < 2; i++) {
        if (wants[i] <= has[i])
            continue;
        if (wants[i] > room[i])
            return err_set(err, E_LIMIT, "Node didn't have enough capacity: %s, requested: %lld, capacity: %lld",
                           names[i], wants[i], room[i]);
        const struct taken t = taken_by_others(n, s->pod, ALL);
        const long long used[] = {t.of[CPU], t.of[MEMORY]};
        if (used[i] + wants[i] > room[i])
            rc = err_set(err, E_AGAIN, "Node didn't have enough resource: %s, requested: %lld, used: %lld, "
                         "capacity: %lld", names[i], wants[i], used[i], room[i]);
    }
    return rc;
}

static int64_t allocatable(const struct node *n, size_t r)
{
    return r == PODS ? n->o.max_pods : limits_allocatable(n, str_of(out_of[r] + strlen(OUT_OF)));
}

int admit_check_all(const struct node *n, struct err *err)
{
    const struct taken used = taken_by_others(n, NULL, STAYING);
    for (size_t r = 0; r < RESOURCES; r++) {
        const long long room = allocatable(n, r), wanted = used.of[r], unit = r == CPU ? 1 : 1024;
        const char *suffix = r == CPU ? "m" : "Ki";
        if (wanted <= room)
            continue;
        if (r == PODS)
            return err_set(err, E_LIMIT, "it runs %lld, and pods.max_pods is %lld; raise that, or drain the node", wanted, room);
        return err_set(err, E_LIMIT, "they request %lld%s of %s, and %lld%s is allocatable; correct pods.system_reserved, "
                       "pods.eviction.hard or pods.hugepages, or drain the node", wanted / unit, suffix,
                       out_of[r] + strlen(OUT_OF), room / unit, suffix);
    }
    return 0;
}

static int check_settings(struct pod *p, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct step s = {.pod = p, .a = &a, .spec = json_get(pod_tree(p, &a), "spec")};
    const char *runtime;
    const int rc = sandbox_find_runtime(&s, &runtime, NULL);
    if (rc == -E_INVALID || admit_sysctls(&s, NULL) < 0)
        return err_set(err, E_FORBIDDEN, "pods.%s would reject the pod %s/%s; correct it, or remove the pod",
                       rc == -E_INVALID ? "runtime_handlers" : "allowed_unsafe_sysctls", p->namespace, p->name);
    p->allowed = rc == 0 && s.spec;
    return rc == -E_AGAIN ? rc : 0;
}

int admit_check_recovered(struct node *n, struct err *err)
{
    bool fetching = false;
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        if (!p->recovered || p->allowed || p->source == POD_SOURCE_CRI || !admit_counts(p))
            continue;
        const int rc = check_settings(p, err);
        if (rc == -E_FORBIDDEN)
            return rc;
        fetching |= rc == -E_AGAIN;
    }
    return fetching ? -E_AGAIN : 0;
}

/* The first that the pod would lack beside those others; RESOURCES: none. */
static size_t lacking(struct step *s, enum others which, struct err *err)
{
    const struct node *n = s->pod->node;
    const struct taken used = taken_by_others(n, s->pod, which), wanted = taken_by(s->pod);
    for (size_t r = 0; r < RESOURCES; r++) {
        const char *name = out_of[r] + strlen(OUT_OF);
        int64_t room = allocatable(n, r);
        if (!wanted.of[r] || wanted.of[r] <= room - used.of[r])
            continue;
        err_set(err, E_FORBIDDEN, "Pod was rejected: Node didn't have enough resource: %s, requested: %lld, "
                "used: %lld, capacity: %lld", name, (long long)wanted.of[r], (long long)used.of[r], (long long)room);
        return r;
    }
    return RESOURCES;
}

/* Of the lowest class that has some of it, the one that has most. */
static struct pod *victim_for(const struct node *n, size_t r)
{
    struct pod *victim = NULL;
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        if (admit_counts(p) && !pod_has_grace_override(p) && taken_by(p).of[r] && may_yield(p) &&
            (!victim || (allocation_qos(p) != allocation_qos(victim) ? allocation_qos(p) > allocation_qos(victim) : taken_by(p).of[r] > taken_by(victim).of[r])))
            victim = p;
    }
    return victim;
}

static int check_resources(struct step *s, const char **ret_reason, struct err *err)
{
    static const char preempted[] = "Preempted in order to admit critical pod";
    size_t r = lacking(s, ALL, err);
    struct pod *victim;
    if (r < RESOURCES && pod_is_critical(s->pod, s->spec) && lacking(s, CRITICAL, NULL) == RESOURCES)
        while ((r = lacking(s, STAYING, NULL)) < RESOURCES && (victim = victim_for(s->pod->node, r))) {
            events_pod(victim, NULL, "Warning", "Preempting", preempted);
            pod_disrupt(victim, INT64_MAX, "Preempting", preempted);
        }
    if (r == RESOURCES)
        return 0;
    *ret_reason = out_of[r];
    return -E_FORBIDDEN;
}

static bool selects_this_node(struct step *s)
{
    const struct node *n = s->pod->node;
    const struct json *selector = json_get(s->spec, "nodeSelector");
    const struct json *affinity =
        json_path(s->spec, "affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution");
    struct object *o = cache_get(n->self, "", n->o.node_name);
    if (!o || (json_count(selector) == 0 && !affinity))
        return true;
    const struct json *labels = json_path(object_json(o, s->a), "metadata.labels");
    CLEANUP_JSON_INDEX struct json_index index = json_index_of(labels);
    for (struct json *m = json_first(selector); m; m = m->next) {
        const struct json *label = json_index_get(&index, m->key);
        if (!label || !str_eq(json_str(label), json_str(m)))
            return false;
    }
    return !affinity || node_selector_matches(affinity, n->o.node_name, labels);
}

static bool holds_any(const struct pod *p, const struct host_ports *wanted)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct host_ports held;
    host_ports_read(&a, json_get(pod_tree(p, &a), "spec"), &held);
    return host_ports_conflict(&held, wanted);
}

static bool ports_are_free(struct step *s)
{
    const struct node *n = s->pod->node;
    struct host_ports wanted;
    host_ports_read(s->a, s->spec, &wanted);
    struct map_iter it;
    struct str key;
    void *other;
    map_iter_init(&n->pods, &it);
    while (wanted.count && map_iter_next(&n->pods, &it, &key, &other))
        if (admit_counts(other) && holds_any(other, &wanted))
            return false;
    return true;
}

static int reject(const char *predicate, const char *why, const char **ret_reason, struct err *err)
{
    *ret_reason = predicate;
    return err_set(err, E_FORBIDDEN, "Pod was rejected: Predicate %s failed: %s", predicate, why);
}

static int check_new(struct step *s, const char **ret_reason, struct err *err)
{
    const char *os = json_path_cstr(s->spec, "os.name");
    if (os[0] && !cstr_eq(os, "linux")) {
        *ret_reason = "PodOSNotSupported";
        return err_set(err, E_FORBIDDEN, "Pod was rejected: Failed to admit pod as the OS field doesn't match node OS");
    }
    if (node_is_shutting_down(s->pod->node)) {
        *ret_reason = "NodeShutdown";
        return err_set(err, E_FORBIDDEN, "Pod was rejected as the node is shutting down.");
    }
    if (admit_sysctls(s, err) < 0) {
        *ret_reason = "SysctlForbidden";
        return -E_FORBIDDEN;
    }
    if (eviction_admit_pod(s, err) < 0) {
        *ret_reason = "Evicted";
        return -E_FORBIDDEN;
    }
    if (!selects_this_node(s))
        return reject("NodeAffinity", "node(s) didn't match Pod's node affinity/selector",
                      ret_reason, err);
    if (plugins_admit(s, ret_reason, err) < 0)
        return -E_FORBIDDEN;
    if (!ports_are_free(s))
        return reject("NodePorts", "node(s) didn't have free ports for the requested pod ports",
                      ret_reason, err);
    return check_resources(s, ret_reason, err);
}

int admit_check(struct step *s, const char **ret_reason, struct err *err)
{
    int rc = s->pod->recovered || s->pod->is_probe ? 0 : check_new(s, ret_reason, err);
    if (rc == 0)
        rc = topology_admit(s, ret_reason, err);
    if (rc == 0 || !sandbox_is_running(s->pod))
        return rc;
    events_pod(s->pod, NULL, "Warning", *ret_reason, "The pod keeps running in the shared CPU and memory pool: %s", err->text);
    return 0;
}
