/* See eviction.h. */
#include "node/kubelet/resources/eviction.h"

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/quantity.h"
#include "lib/codec/taint.h"
#include "node/kubelet/context.h"
#include "node/kubelet/metrics/op_metrics.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/image_gc.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/volumes/volume_copy.h"
#include "node/kubelet/volumes/volume_space.h"

enum {
    CLEARING_MS = 30 * 1000, /* a pod that will not go does not hold up the next for longer */
    RANKS = 3,
    MIB = 1 << 20,
    MESSAGE_BYTES = 512,
};

/* A pod is large from this share of the threshold on, or from large_at. Below small_at it holds
 * little more than every pod does. */
enum { LARGE_SHARE_OF_THRESHOLD = 32 };
static const int64_t small_at[DISK_UNITS] = {MIB, 256}, large_at[DISK_UNITS] = {64LL * MIB, 16384};

struct candidate {
    char uid[UID_TEXT];
    int64_t used, request;
    int64_t rank[RANKS]; /* the higher goes first; the earlier counts more */
};

struct eviction {
    struct node *node;
    struct pressure pressure;
    struct threshold_met threshold_met; /* that the pods are being measured for */
    unsigned waiting;                   /* for so many of them */
    struct candidate worst;             /* so far; afterwards the victim */
    struct candidate worst_small;       /* the same, with the small pods of a full disk */
    int64_t used_by_all, used_by_small, disk_used[DISK_UNITS];
    char holders[MESSAGE_BYTES]; /* empty unless no pod is worth evicting */
    int64_t clearing_until_ms, soft_pod_grace_ms;
};

int eviction_new(struct node *n, const struct json *settings, struct eviction **ret_eviction)
{
    struct eviction *e = mem_zalloc(sizeof *e);
    if (!e)
        return -E_NOMEM;
    e->node = n;
    pressure_init(&e->pressure, settings);
    e->soft_pod_grace_ms =
        1000 * json_path_i64(settings, "max_pod_grace_period_seconds", EVICTION_POD_GRACE_S);
    *ret_eviction = e;
    return 0;
}

void eviction_free(struct eviction *e)
{
    mem_free(e);
}

bool eviction_condition(const struct eviction *e, enum pressure_condition condition)
{
    return e->pressure.conditions[condition];
}

const char *eviction_message(const struct eviction *e, enum pressure_condition condition)
{
    return condition == DISK_PRESSURE && e->holders[0]
               ? e->holders
               : pressure_texts[condition].message[eviction_condition(e, condition)];
}

int eviction_admit_pod(struct step *s, struct err *err)
{
    struct json *taint = json_new(s->a, JSON_OBJECT);
    json_set_cstr(s->a, taint, "key", "node.kubernetes.io/memory-pressure");
    json_set_cstr(s->a, taint, "effect", "NoSchedule");
    for (enum pressure_condition i = 0; i < PRESSURE_CONDITIONS; i++) {
        if (!eviction_condition(s->pod->node->eviction, i) || pod_is_critical(s->pod, s->spec))
            continue;
        if (i != MEMORY_PRESSURE || (qos_of(s->spec) == QOS_BEST_EFFORT &&
                                     !taint_tolerated(json_get(s->spec, "tolerations"), taint)))
            return err_set(err, E_FORBIDDEN, "Pod was rejected: The node had condition: [%s]. ",
                           pressure_texts[i].type);
    }
    return 0;
}

/* ---- choosing ---- */

static const char *format_quantity(int64_t amount, char text[QUANTITY_TEXT])
{
    struct quantity q = quantity_from_i64(amount, QUANTITY_BINARY_SI);
    quantity_format(&q, text);
    return text;
}

static bool is_of_disk(const struct threshold_met *s)
{
    return s->signal == PRESSURE_DISK || s->signal == PRESSURE_INODES;
}

static enum disk_unit unit_of(const struct threshold_met *s)
{
    return s->signal == PRESSURE_DISK ? DISK_BYTES : DISK_INODES;
}

static void report_holders(struct eviction *e)
{
    const struct threshold_met *s = &e->threshold_met;
    const struct disk_space *space = volume_space_system(e->node->volume_space);
    const enum disk_unit unit = unit_of(s);
    const long long per = unit == DISK_BYTES ? MIB : 1, host = space->host[unit];
    const long long rest =
        e->disk_used[unit] - space->volumes[unit] - e->used_by_all - (host > 0 ? host : 0);
    const char *suffix = unit == DISK_BYTES ? "Mi" : " inodes";
    const bool first = !e->holders[0];
    char host_paths[64] = "hostPaths, ";
    if (host >= 0)
        STR_MUST_FORMAT(host_paths, sizeof host_paths, "hostPaths %lld%s, ", host / per, suffix);
    str_shorten_format(e->holders, sizeof e->holders,
                       "%lld%s free, below the threshold of %lld%s, and evicting pods would not "
                       "help. Local volumes hold %lld%s, pods %lld%s, %simages and other files "
                       "%lld%s. Find files to remove with `keelson disk usage %s`",
                       s->available / per, suffix, s->threshold / per, suffix,
                       space->volumes[unit] / per, suffix, e->used_by_all / per, suffix, host_paths,
                       (rest > 0 ? rest : 0) / per, suffix, e->node->o.node_name);
    if (!first)
        return;
    events_node(e->node, "Warning", "NoPodToEvict", "%s", e->holders);
    registration_refresh(e->node->registration);
}

static void forget_holders(struct eviction *e)
{
    if (e->holders[0])
        registration_refresh(e->node->registration);
    e->holders[0] = 0;
}

static void evict_worst(struct eviction *e)
{
    const struct threshold_met *s = &e->threshold_met;
    if (is_of_disk(s) && e->used_by_small >= s->threshold)
        e->worst = e->worst_small;
    if (is_of_disk(s) && !e->worst.uid[0]) {
        e->pressure.fruitless[s->signal] = true;
        report_holders(e);
        return;
    }
    if (is_of_disk(s))
        forget_holders(e);
    struct pod *p = pods_get(e->node, e->worst.uid);
    char message[EVENTS_MESSAGE_BYTES], amounts[4][QUANTITY_TEXT];
    int64_t grace_ms = s->hard ? 0 : e->soft_pod_grace_ms;
    if (!p)
        return;
    str_shorten_format(message, sizeof message,
                       "The node was low on resource: %s. Threshold quantity: %s, available: %s. "
                       "The pod was using %s, request is %s.",
                       pressure_resource(s->signal), format_quantity(s->threshold, amounts[0]),
                       format_quantity(s->available, amounts[1]),
                       format_quantity(e->worst.used, amounts[2]),
                       format_quantity(e->worst.request, amounts[3]));
    e->clearing_until_ms = loop_now_ms(e->node->loop) + grace_ms + CLEARING_MS;
    op_metrics_eviction(e->node, pressure_signal_name(s->signal));
    p->disrupted = !p->phase;
    pod_evict(p, grace_ms, message);
}

static void keep_worse(struct candidate *worst, const struct candidate *c)
{
    size_t i = 0;
    while (i < RANKS - 1 && c->rank[i] == worst->rank[i])
        i++;
    if (!worst->uid[0] || c->rank[i] > worst->rank[i])
        *worst = *c;
}

/* First who uses more than it asked for, then the lower priority, then the larger excess. */
static void consider(struct eviction *e, const struct pod *p, const struct runtime_usage *u)
{
    const int64_t used[PRESSURE_SIGNALS] = {u->working_set_bytes, u->inodes < 0 ? -1 : u->fs_bytes,
                                            u->inodes, u->threads};
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *spec = json_get(pod_tree(p, &a), "spec");
    const struct threshold_met *s = &e->threshold_met;
    e->used_by_all += used[s->signal] > 0 ? used[s->signal] : 0;
    if (!spec || pod_is_critical(p, spec))
        return;
    struct candidate c = {
        .used = used[e->threshold_met.signal],
        .request = qos_pod_request(spec, pressure_resource(e->threshold_met.signal), false)};
    bool uncounted = c.used < 0; /* more files than could be walked in time */
    c.rank[0] = uncounted || c.used > c.request;
    c.rank[1] = -json_path_i64(spec, "priority", 0);
    c.rank[2] = uncounted ? INT64_MAX : c.used - c.request;
    STR_MUST_COPY(c.uid, sizeof c.uid, str_of(p->uid));
    const bool large = !is_of_disk(s) || uncounted || c.used >= large_at[unit_of(s)] ||
                       c.used > s->threshold / LARGE_SHARE_OF_THRESHOLD;
    if (!large && c.used < small_at[unit_of(s)])
        return;
    keep_worse(&e->worst_small, &c);
    if (large)
        keep_worse(&e->worst, &c);
    else
        e->used_by_small += c.used;
}

static void measured(void *ctx, const struct runtime_result *r, const struct runtime_usage *u)
{
    struct pod *p = ctx;
    struct eviction *e = p->node->eviction;
    ASSERT(e->waiting > 0);
    if (r->rc == 0 && u)
        consider(e, p, u);
    pod_unref(p);
    if (--e->waiting == 0)
        evict_worst(e);
}

static void measure_pods(struct eviction *e)
{
    struct node *n = e->node;
    struct map_iter it;
    void *value;
    e->worst = e->worst_small = (struct candidate){0};
    e->used_by_all = e->used_by_small = 0;
    e->waiting = 1; /* this function's own */
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        if (!sandbox_is_running(p) || p->state >= POD_ENDED || p->discard)
            continue;
        char of[UID_TEXT + sizeof RUNTIME_USAGE_NO_DISK];
        STR_MUST_FORMAT(of, sizeof of, "%s%s", p->uid,
                        is_of_disk(&e->threshold_met) ? "" : RUNTIME_USAGE_NO_DISK);
        e->waiting++;
        pod_ref(p);
        n->runtime->ops->usage(n->runtime->self, of, measured, p);
    }
    if (--e->waiting == 0)
        evict_worst(e);
}

/* ---- each tick ---- */

/* True when it has begun to free something. */
static bool reclaim_disk(struct node *n)
{
    struct map_iter it;
    void *value;
    bool any = false;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        if (p->state == POD_ENDED && sandbox_ever_existed(p) && !p->discard) {
            any = p->discard = true;
            pod_wake(p);
        }
    }
    return image_gc_all(n->image_gc) || any;
}

static void report_changes(struct eviction *e, const struct pressure *before)
{
    for (size_t i = 0; i < PRESSURE_CONDITIONS; i++) {
        const char *event = pressure_texts[i].event[e->pressure.conditions[i]];
        if (e->pressure.conditions[i] == before->conditions[i])
            continue;
        events_node(e->node, "Normal", event, "Node %s status is now: %s", e->node->o.node_name,
                    event);
        registration_refresh(e->node->registration);
    }
}

static bool is_below(const struct pressure *p, enum pressure_signal signal)
{
    return p->was_hard[signal] || p->was_soft[signal];
}

void eviction_sync(struct eviction *e, const struct machine_usage *u)
{
    struct node *n = e->node;
    const struct pressure before = e->pressure;
    const struct pod *victim = pods_get(n, e->worst.uid);
    int64_t now_ms = loop_now_ms(n->loop);
    struct threshold_met s;
    struct map_iter it;
    void *value;
    bool is_short = pressure_observe(&e->pressure, u, now_ms, &s);
    report_changes(e, &before);
    if (!is_below(&e->pressure, PRESSURE_DISK) && !is_below(&e->pressure, PRESSURE_INODES))
        forget_holders(e);
    if (!node_recovered(n))
        return;
    if (e->pressure.conditions[DISK_PRESSURE] && !before.conditions[DISK_PRESSURE])
        volume_space_refresh(n->volume_space);
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);)
        ephemeral_check(value);
    if (!is_short)
        image_gc_sync(n->image_gc, u);
    if (!is_short || e->waiting ||
        (victim && !sandbox_is_removed(victim) && now_ms < e->clearing_until_ms))
        return;
    if (is_of_disk(&s) && volume_copies_yield(n->volume_copies))
        return;
    e->threshold_met = s;
    e->disk_used[DISK_BYTES] = u->disk_bytes - u->disk_available_bytes;
    e->disk_used[DISK_INODES] = u->inodes - u->inodes_free;
    events_node(n, "Warning", "EvictionThresholdMet", "Attempting to reclaim %s",
                pressure_resource(s.signal));
    if (is_of_disk(&s) &&
        volume_space_reclaim(n->volume_space, unit_of(&s), s.threshold - s.available))
        return;
    if (!is_of_disk(&s) || !reclaim_disk(n))
        measure_pods(e);
}
