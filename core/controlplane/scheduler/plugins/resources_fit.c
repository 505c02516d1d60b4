/*
 * NodeResourcesFit: what the pod asks for must be free; scored by what is taken, by one of upstream's three
 * strategies.
 */
#include <math.h>

#include "lib/base/str_buffer.h"
#include "controlplane/scheduler/devices/allocate.h"
#include "controlplane/scheduler/extenders/call.h"
#include "controlplane/scheduler/plugins/plugins.h"

enum { SHAPE_POINTS = 101 }; /* one for each utilization */

enum resource { CPU, MEMORY, OTHER };

struct strategy {
    enum { LEAST, MOST, SHAPE } type;
    const struct sched_host *host; /* its extenders and devices account for some resources */
    size_t points; /* of SHAPE: score at each utilization, both from 0 to 100 */
    uint8_t utilization[SHAPE_POINTS], score[SHAPE_POINTS];
    size_t count;
    struct {
        struct str name; /* in the configuration */
        enum resource which;
        int64_t weight;
    } resources[];
};

/* ---- does it fit ---- */

struct fit {
    struct sched_part *part; /* NULL: nobody asks why */
    enum sched_verdict verdict;
};

static void check(struct fit *f, struct str what, int64_t asked, int64_t taken, int64_t allocatable)
{
    static const char lacking[] = "Insufficient ";
    char reason[SCHED_REASON];
    if (asked == 0 || asked <= allocatable - taken)
        return;
    if (asked > allocatable)
        f->verdict = SCHED_NEVER; /* not even on an empty node */
    else if (f->verdict == SCHED_YES)
        f->verdict = SCHED_NO;
    if (!f->part || !f->part->cycle->reasons)
        return;
    memcpy(reason, lacking, sizeof lacking); /* for each node that is full: too often for snprintf */
    str_shorten(reason + strlen(lacking), sizeof reason - strlen(lacking), what);
    sched_reason(f->part, reason);
}

/* Whether DynamicResources provides a resource that the node lacks. Without a part: in any profile. */
static bool left_to_dra(const struct strategy *s, const struct sched_part *part, const char *resource)
{
    if (!inventory_class_of(s->host->devices, resource))
        return false;
    for (size_t i = 0; part && i < part->cycle->part_count; i++)
        if (part->cycle->parts[i].plugin == &sched_dynamic_resources)
            return true;
    return !part;
}

static enum sched_verdict fits(const struct strategy *s, struct sched_part *part, const struct sched_class *class,
                               const struct sched_node *node, const struct resources *taken)
{
    const struct resources *ask = &class->requests, *have = &node->allocatable;
    struct fit f = {part, SCHED_YES};
    if (taken->pods + 1 > have->pods) {
        f.verdict = SCHED_NO;
        if (part)
            sched_reason(part, "Too many pods");
    }
    check(&f, STR("cpu"), ask->cpu_milli, taken->cpu_milli, have->cpu_milli);
    check(&f, STR("memory"), ask->memory_bytes, taken->memory_bytes, have->memory_bytes);
    check(&f, STR("ephemeral-storage"), ask->storage_bytes, taken->storage_bytes, have->storage_bytes);
    for (size_t i = 0; i < ask->extended_count; i++) {
        struct str name = ask->extended[i].name;
        int64_t allocatable = resources_extended(have, name);
        if (extenders_count(s->host->extenders, name.p) || (!allocatable && left_to_dra(s, part, name.p)))
            continue;
        check(&f, name, ask->extended[i].amount, resources_extended(taken, name), allocatable);
    }
    return f.verdict;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    return fits(p->self, p, p->cycle->pod.class, node, &node->requested);
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    const struct resources *ask = &p->cycle->pod.class->requests;
    buf_append(key, ask, offsetof(struct resources, extended));
    for (size_t i = 0; i < ask->extended_count; i++)
        buf_printf(key, "%s=%lld,", ask->extended[i].name.p, (long long)ask->extended[i].amount);
    return 0;
}

/* Whether it would fit without all the pods that it may preempt. */
static bool fits_by_preemption(const struct strategy *s, const struct sched_class *class, const struct sched_node *node)
{
    struct arena a CLEANUP_ARENA;
    struct resources kept;
    const struct sched_share *share;
    arena_init(&a, node->arena.cap_bytes);
    resources_zero(&a, &node->allocatable, &kept);
    LIST_EACH(share, &node->shares, node_link)
        if (share->class->priority >= class->priority)
            resources_add(&kept, &share->class->requests, share->count);
    return fits(s, NULL, class, node, &kept) == SCHED_YES;
}

/* When a pod of lower priority goes, preemption can free no more than it could before. */
static bool helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    if (event->change == SCHED_POD_CHANGED)
        return true;
    enum sched_verdict v = fits(self, NULL, waiting, event->node, &event->node->requested);
    if (v != SCHED_NO || !waiting->preempts || (event->class && event->class->priority < waiting->priority))
        return v == SCHED_YES;
    return fits_by_preemption(self, waiting, event->node);
}

/* ---- scores ---- */

static int64_t shape(const struct strategy *s, int64_t utilization)
{
    for (size_t i = 0; i < s->points; i++)
        if (utilization <= s->utilization[i]) {
            if (i == 0)
                return s->score[0];
            return s->score[i - 1] + (s->score[i] - s->score[i - 1]) * (utilization - s->utilization[i - 1]) /
                                         (s->utilization[i] - s->utilization[i - 1]);
        }
    return s->score[s->points - 1];
}

static int64_t strategy_score(const struct strategy *s, int64_t wanted, int64_t allocatable)
{
    if (s->type == SHAPE)
        return wanted > allocatable ? shape(s, SCHED_SCORE_MAX) : shape(s, wanted * SCHED_SCORE_MAX / allocatable);
    if (wanted > allocatable) /* what says nothing counts, so that this can be */
        return s->type == MOST ? SCHED_SCORE_MAX : 0;
    int64_t share = s->type == MOST ? wanted : allocatable - wanted;
    if (share <= INT64_MAX / SCHED_SCORE_MAX) /* dividing 128 bits takes several times as long */
        return share * SCHED_SCORE_MAX / allocatable;
    return (int64_t)((__int128)share * SCHED_SCORE_MAX / allocatable);
}

/* What would be taken of a resource with the pod there; what says nothing counts a little. */
static int64_t amounts(const struct strategy *s, const struct sched_class *c, const struct sched_node *n,
                       enum resource which, struct str name, int64_t *ret_allocatable)
{
    const struct resources *ask = &c->requests, *taken = &n->requested, *have = &n->allocatable;
    if (which == CPU) {
        *ret_allocatable = have->cpu_milli;
        return c->scored_cpu_milli + n->scored_cpu_milli;
    }
    if (which == MEMORY) {
        *ret_allocatable = have->memory_bytes;
        return c->scored_memory_bytes + n->scored_memory_bytes;
    }
    if (str_is(name, "ephemeral-storage")) {
        *ret_allocatable = have->storage_bytes;
        return ask->storage_bytes + taken->storage_bytes;
    }
    int64_t asked = resources_extended(ask, name);
    *ret_allocatable = asked ? resources_extended(have, name) : 0; /* does not concern this pod */
    const char *class = asked && !*ret_allocatable ? inventory_class_of(s->host->devices, name.p) : NULL;
    if (!class)
        return asked + resources_extended(taken, name);
    const struct device_count devices = devices_of_class(s->host->devices, class, n);
    *ret_allocatable = devices.all;
    return asked + devices.used;
}

static int64_t score(struct sched_part *p, const struct sched_node *node)
{
    const struct strategy *s = p->self;
    int64_t sum = 0, weights = 0;
    for (size_t i = 0; i < s->count; i++) {
        int64_t allocatable;
        int64_t wanted = amounts(s, p->cycle->pod.class, node, s->resources[i].which, s->resources[i].name, &allocatable);
        if (allocatable == 0)
            continue;
        int64_t one = strategy_score(s, wanted, allocatable);
        if (s->type == SHAPE && one <= 0)
            continue;
        sum += one * s->resources[i].weight;
        weights += s->resources[i].weight;
    }
    if (weights == 0)
        return 0;
    return s->type == SHAPE ? (int64_t)round((double)sum / (double)weights) : sum / weights;
}

/* ---- arguments ---- */

static int read_resources(struct strategy *s, const struct json *list, struct err *err)
{
    for (struct json *r = json_first(list); r; r = r->next) {
        int64_t weight = json_path_i64(r, "weight", 1);
        if (weight < 1 || weight > 100)
            return err_set(err, E_INVALID, "scoringStrategy.resources[%zu].weight: must be 1 to 100", s->count);
        s->resources[s->count].name = json_path_str(r, "name");
        s->resources[s->count++].weight = weight;
    }
    return 0;
}

static int read_shape(struct strategy *s, const struct json *list, struct err *err)
{
    static const char field[] = "scoringStrategy.requestedToCapacityRatio.shape";
    for (struct json *r = json_first(list); r; r = r->next) {
        int64_t u = json_path_i64(r, "utilization", -1), score10 = json_path_i64(r, "score", -1);
        if (u < 0 || u > 100 || (s->points && u <= s->utilization[s->points - 1]))
            return err_set(err, E_INVALID, "%s[%zu].utilization: must be increasing, from 0 to 100", field, s->points);
        if (score10 < 0 || score10 > 10)
            return err_set(err, E_INVALID, "%s[%zu].score: must be 0 to 10", field, s->points);
        s->utilization[s->points] = (uint8_t)u;
        s->score[s->points++] = (uint8_t)(score10 * SCHED_SCORE_MAX / 10);
    }
    return s->points ? 0 : err_set(err, E_INVALID, "%s: at least one point is needed", field);
}

static int read_strategy(struct strategy *s, const struct json *args, struct err *err)
{
    const struct json *given = json_get(args, "scoringStrategy");
    const char *type = json_path_cstr(given, "type");
    int rc = read_resources(s, json_get(given, "resources"), err);
    if (rc < 0)
        return rc;
    if (s->count == 0) {
        s->resources[0].name = STR("cpu");
        s->resources[1].name = STR("memory");
        s->resources[0].weight = s->resources[1].weight = 1;
        s->count = 2;
    }
    if (!type[0] || cstr_eq(type, "LeastAllocated"))
        s->type = LEAST;
    else if (cstr_eq(type, "MostAllocated"))
        s->type = MOST;
    else if (cstr_eq(type, "RequestedToCapacityRatio"))
        s->type = SHAPE;
    else
        return err_set(err, E_INVALID,
                       "scoringStrategy.type: %.60s is not LeastAllocated, MostAllocated or RequestedToCapacityRatio",
                       type);
    return s->type == SHAPE ? read_shape(s, json_path(given, "requestedToCapacityRatio.shape"), err) : 0;
}

static int start(struct sched_host *host, const struct json *args, void **ret_self, struct err *err)
{
    size_t count = 2 + json_count(json_path(args, "scoringStrategy.resources")); /* or the two default ones */
    struct strategy *s = mem_zalloc(sizeof *s + count * sizeof s->resources[0]);
    int rc = s ? read_strategy(s, args, err) : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0) {
        mem_free(s);
        return rc;
    }
    s->host = host;
    for (size_t i = 0; i < s->count; i++) {
        struct str name = s->resources[i].name;
        s->resources[i].which = str_is(name, "cpu") ? CPU : str_is(name, "memory") ? MEMORY : OTHER;
    }
    *ret_self = s;
    return 0;
}

const struct sched_plugin sched_resources_fit = {
    .name = "NodeResourcesFit",
    .local = true,
    .weight = 1,
    .changes = SCHED_NODE_CHANGED | SCHED_POD_REMOVED | SCHED_POD_CHANGED,
    .start = start,
    .stop = mem_free,
    .filter = filter,
    .basis = basis,
    .score = score,
    .helps = helps,
};
