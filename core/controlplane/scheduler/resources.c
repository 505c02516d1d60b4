/* See resources.h. */
#include "controlplane/scheduler/resources.h"

#include <stdlib.h>

#include "kube/quota/quota.h"
#include "lib/base/map.h"
#include "lib/codec/quantity.h"

enum { DEFAULT_CPU_MILLI = 100, DEFAULT_MEMORY_BYTES = 200 * 1024 * 1024 };

static int64_t amount_of(const struct json *member)
{
    return str_is(member->key, "cpu") ? quantity_text_milli(json_str(member))
                                      : quantity_text_value(json_str(member));
}

static int by_name(const void *a, const void *b)
{
    const struct extended_resource *x = a, *y = b;
    return str_cmp(x->name, y->name);
}

static struct extended_resource *find(const struct resources *r, struct str name)
{
    const struct extended_resource key = {.name = name};
    return r->extended_count ? bsearch(&key, r->extended, r->extended_count, sizeof key, by_name)
                             : NULL;
}

int64_t resources_extended(const struct resources *r, struct str name)
{
    const struct extended_resource *e = find(r, name);
    return e ? e->amount : 0;
}

/* ---- lists ---- */

/* capacity: the maximum number of extended resources. */
static void set(struct arena *a, struct resources *r, size_t capacity, struct str name,
                int64_t amount)
{
    if (str_is(name, "cpu")) {
        r->cpu_milli = amount;
    } else if (str_is(name, "memory")) {
        r->memory_bytes = amount;
    } else if (str_is(name, "ephemeral-storage")) {
        r->storage_bytes = amount;
    } else if (str_is(name, "pods")) {
        r->pods = amount;
    } else if (amount) {
        if (!r->extended)
            r->extended = arena_alloc(a, capacity * sizeof *r->extended);
        name = arena_str(a, name);
        if (r->extended && name.p)
            r->extended[r->extended_count++] = (struct extended_resource){name, amount};
    }
}

static void sort(struct resources *r)
{
    if (r->extended_count > 1)
        qsort(r->extended, r->extended_count, sizeof *r->extended, by_name);
}

void resources_of_list(struct arena *a, const struct json *list, struct resources *ret_r)
{
    *ret_r = (struct resources){0};
    for (const struct json *m = json_first(list); m; m = m->next)
        set(a, ret_r, json_count(list), m->key, amount_of(m));
    sort(ret_r);
}

void resources_zero(struct arena *a, const struct resources *model, struct resources *ret_r)
{
    const size_t count = model->extended_count;
    struct extended_resource *all = count ? arena_alloc(a, count * sizeof *all) : NULL;
    *ret_r = (struct resources){.extended = all, .extended_count = all ? count : 0};
    for (size_t i = 0; all && i < count; i++)
        all[i] = (struct extended_resource){.name = model->extended[i].name};
}

/* It wraps around, so that subtracting always undoes it. */
static void add_times(int64_t *to, int64_t amount, int64_t times)
{
    *to = (int64_t)((uint64_t)*to + (uint64_t)amount * (uint64_t)times);
}

void resources_add(struct resources *to, const struct resources *r, int64_t times)
{
    add_times(&to->cpu_milli, r->cpu_milli, times);
    add_times(&to->memory_bytes, r->memory_bytes, times);
    add_times(&to->storage_bytes, r->storage_bytes, times);
    add_times(&to->pods, r->pods, times);
    for (size_t i = 0; i < r->extended_count; i++) {
        struct extended_resource *e = find(to, r->extended[i].name);
        if (e)
            add_times(&e->amount, r->extended[i].amount, times);
    }
}

bool resources_equal(const struct resources *a, const struct resources *b)
{
    bool equal = a->cpu_milli == b->cpu_milli && a->memory_bytes == b->memory_bytes &&
                 a->storage_bytes == b->storage_bytes && a->pods == b->pods &&
                 a->extended_count == b->extended_count;
    for (size_t i = 0; equal && i < a->extended_count; i++)
        equal = a->extended[i].amount == b->extended[i].amount &&
                str_eq(a->extended[i].name, b->extended[i].name);
    return equal;
}

/* ---- pods ---- */

enum stage { MAIN, SIDECAR, INIT };

/* One resource of a pod, over the containers that were read so far. */
struct total {
    int64_t running, sidecars, init_peak;
};

struct totals {
    struct arena scratch;
    struct map others; /* name -> struct total */
    struct total cpu, memory, scored_cpu, scored_memory;
    struct total lost; /* stands in when memory has run out */
};

static int64_t saturated_sum(int64_t a, int64_t b)
{
    int64_t sum;
    return __builtin_add_overflow(a, b, &sum) ? INT64_MAX : sum;
}

static int64_t larger(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static int64_t total_value(const struct total *t)
{
    return larger(t->running, t->init_peak);
}

static void total_add(struct total *t, enum stage stage, int64_t amount)
{
    if (stage == INIT)
        t->init_peak = larger(t->init_peak, saturated_sum(t->sidecars, amount));
    else
        t->running = saturated_sum(t->running, amount);
    if (stage == SIDECAR)
        t->sidecars = saturated_sum(t->sidecars, amount);
}

static struct total *total_of(struct totals *all, struct str name)
{
    struct total *t = str_is(name, "cpu")      ? &all->cpu
                      : str_is(name, "memory") ? &all->memory
                                               : map_get(&all->others, name);
    if (t)
        return t;
    t = arena_zalloc(&all->scratch, sizeof *t);
    if (t && map_set(&all->others, name, t, NULL) == 0)
        return t;
    all->scratch.failed = true;
    return &all->lost;
}

static void add_container(struct totals *all, const struct json *container, enum stage stage)
{
    int64_t cpu = DEFAULT_CPU_MILLI, memory = DEFAULT_MEMORY_BYTES;
    const struct json *m = json_first(json_path(container, "resources.requests"));
    for (; m; m = m->next) {
        struct total *t = total_of(all, m->key);
        const int64_t amount = amount_of(m);
        total_add(t, stage, amount);
        cpu = t == &all->cpu ? amount : cpu;
        memory = t == &all->memory ? amount : memory;
    }
    total_add(&all->scored_cpu, stage, cpu);
    total_add(&all->scored_memory, stage, memory);
}

/* Replaces a total by `amount`, or adds that to it. */
static void adjust(struct totals *all, struct total *t, int64_t amount, bool adds)
{
    struct total *scored = t == &all->cpu      ? &all->scored_cpu
                           : t == &all->memory ? &all->scored_memory
                                               : &all->lost;
    *t = (struct total){.running = saturated_sum(adds ? total_value(t) : 0, amount)};
    *scored = (struct total){.running = saturated_sum(adds ? total_value(scored) : 0, amount)};
}

/* A pod-level limit without a request applies where the containers request nothing. */
static void add_pod_level(struct totals *all, const struct json *spec)
{
    const struct json *m;
    for (m = json_first(json_path(spec, "resources.limits")); m; m = m->next)
        if (pod_level_supports(m->key) && total_value(total_of(all, m->key)) == 0)
            adjust(all, total_of(all, m->key), amount_of(m), false);
    for (m = json_first(json_path(spec, "resources.requests")); m; m = m->next)
        if (pod_level_supports(m->key))
            adjust(all, total_of(all, m->key), amount_of(m), false);
    for (m = json_first(json_get(spec, "overhead")); m; m = m->next)
        adjust(all, total_of(all, m->key), amount_of(m), true);
}

void resources_of_pod(struct arena *a, const struct json *pod, struct pod_requests *ret_requests)
{
    const struct json *spec = json_get(pod, "spec"), *c;
    struct totals all = {0};
    arena_init(&all.scratch, a->cap_bytes);
    for (c = json_first(json_get(spec, "containers")); c; c = c->next)
        add_container(&all, c, MAIN);
    for (c = json_first(json_get(spec, "initContainers")); c; c = c->next)
        add_container(&all, c,
                      cstr_eq(json_path_cstr(c, "restartPolicy"), "Always") ? SIDECAR : INIT);
    add_pod_level(&all, spec);

    struct resources r = {.cpu_milli = total_value(&all.cpu),
                          .memory_bytes = total_value(&all.memory)};
    struct map_iter it;
    struct str name;
    void *total;
    for (map_iter_init(&all.others, &it); map_iter_next(&all.others, &it, &name, &total);)
        set(a, &r, all.others.count, name, total_value(total));
    sort(&r);
    r.pods = 1;
    *ret_requests =
        (struct pod_requests){r, total_value(&all.scored_cpu), total_value(&all.scored_memory)};
    a->failed |= all.scratch.failed;
    map_done(&all.others, NULL);
    arena_done(&all.scratch);
}
