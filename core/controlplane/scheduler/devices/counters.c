/* See counters.h. */
#include "controlplane/scheduler/devices/counters.h"

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/quantity.h"

/* The value of a quantity, with the alignment of an arena. */
typedef __int128 nanos __attribute__((aligned(8)));

struct counter {
    nanos left, added; /* added: by the current search */
};

struct consumption {
    struct consumption *next;
    struct counter *counter;
    struct str name;
    nanos amount;
    enum quantity_format format;
};

struct pool {
    struct inventory *inventory;
    int64_t generation;
    struct arena arena;            /* when it has failed, the counters are wrong */
    struct map shared, capacities; /* "SET/COUNTER" and "DEVICE/CAPACITY" -> struct counter */
};

/* A negative amount would add to a counter, so it counts as 0. */
static struct quantity quantity_of(const struct json *text)
{
    struct quantity q;
    return quantity_parse(json_str(text), &q, NULL) == 0 && q.nano > 0 ? q : (struct quantity){0};
}

static nanos nanos_at(const struct json *object, const char *key)
{
    return quantity_of(json_get(object, key)).nano;
}

static struct counter *counter_find(const struct map *map, const char *owner, struct str name)
{
    char key[DEVICES_KEY];
    return str_format(key, sizeof key, "%s/" STR_FMT, owner, STR_ARG(name))
               ? map_get(map, str_of(key))
               : NULL;
}

/* Of two definitions of one counter, the smaller holds. */
static void counters_define(struct pool *p, struct map *map, const char *owner,
                            const struct json *values)
{
    for (const struct json *m = json_first(values); m && !p->arena.failed; m = m->next) {
        const struct counter *earlier = counter_find(map, owner, m->key);
        if (earlier && earlier->left <= nanos_at(m, "value"))
            continue;
        const char *key = arena_printf(&p->arena, "%s/" STR_FMT, owner, STR_ARG(m->key));
        struct counter *c = arena_zalloc(&p->arena, sizeof *c);
        if (key && c && map_set(map, str_of(key), c, NULL) == 0)
            c->left = nanos_at(m, "value");
        else
            p->arena.failed = true;
    }
}

static void prepend(struct arena *a, struct consumption **list, struct counter *counter,
                    struct str name, struct quantity amount)
{
    struct consumption *c = arena_alloc(a, sizeof *c);
    if (!c)
        return;
    *c = (struct consumption){*list, counter, name, amount.nano, amount.format};
    *list = c;
}

/* ---- shared counters ---- */

/* False if some counters are unknown; the list gets the others. */
static bool read_consumption(const struct pool *p, struct arena *a, const struct json *device,
                             struct consumption **list)
{
    bool known = true;
    for (const struct json *set = json_first(json_get(device, "consumesCounters")); set;
         set = set->next)
        for (const struct json *m = json_first(json_get(set, "counters")); m; m = m->next) {
            struct counter *c = counter_find(&p->shared, json_path_cstr(set, "counterSet"), m->key);
            if (c)
                prepend(a, list, c, m->key, quantity_of(json_get(m, "value")));
            known = known && c;
        }
    return known;
}

/* NULL if the slice is of another generation. */
static const struct json *spec_of(struct pool *p, const struct object *slice)
{
    const struct json *spec = json_get(inventory_tree(p->inventory, slice), "spec");
    p->arena.failed |= !spec;
    return json_path_i64(spec, "pool.generation", 0) == p->generation ? spec : NULL;
}

static bool define_sets(void *pool, struct object *slice)
{
    struct pool *p = pool;
    for (const struct json *set = json_first(json_get(spec_of(p, slice), "sharedCounters")); set;
         set = set->next)
        counters_define(p, &p->shared, json_path_cstr(set, "name"), json_get(set, "counters"));
    return true;
}

/* A device consumes its counters once, on whichever node and with however many shares. */
static bool subtract_devices(void *pool, struct object *slice)
{
    struct pool *p = pool;
    const struct json *spec = spec_of(p, slice);
    struct consumption *used = NULL;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (const struct json *d = json_first(json_get(spec, "devices")); d; d = d->next)
        if (inventory_use(p->inventory, device_of_slice(spec, d)) != DEVICE_FREE)
            read_consumption(p, &a, d, &used);
    for (; used; used = used->next)
        used->counter->left -= used->amount;
    p->arena.failed |= a.failed;
    return true;
}

static void pool_free(void *pool)
{
    struct pool *p = pool;
    if (!p)
        return;
    map_done(&p->shared, NULL);
    map_done(&p->capacities, NULL);
    arena_done(&p->arena);
    mem_free(p);
}

static struct pool *pool_of(struct inventory *v, struct arena *a, const struct candidate *o)
{
    char key[DEVICES_KEY];
    struct pool *p = map_get(&v->counters, str_of(device_pool_key(o->id, key)));
    if (p)
        return p;
    p = mem_alloc(sizeof *p);
    if (!p || map_set(&v->counters, str_of(key), p, NULL) < 0) {
        mem_free(p);
        a->failed = true;
        return NULL;
    }
    *p = (struct pool){.inventory = v, .generation = o->generation};
    arena_init(&p->arena, LIMIT_RECONCILE_ARENA);
    cache_index_each(v->slices, "pool", key, define_sets, p);
    if (p->shared.count)
        cache_index_each(v->slices, "pool", key, subtract_devices, p);
    a->failed |= p->arena.failed;
    return p;
}

void counters_forget(struct inventory *v, const char *pool_key)
{
    if (pool_key) {
        pool_free(map_remove(&v->counters, str_of(pool_key)));
        return;
    }
    map_done(&v->counters, pool_free);
    map_init(&v->counters);
}

bool counters_of_device(struct inventory *v, struct arena *a, const struct candidate *o,
                        struct consumption **ret_list)
{
    const struct pool *p =
        json_count(json_get(o->device, "consumesCounters")) ? pool_of(v, a, o) : NULL;
    struct consumption *list = NULL;
    if (p && !read_consumption(p, a, o->device, &list))
        return false;
    *ret_list = list;
    return true;
}

/* ---- capacities ---- */

struct shares {
    struct pool *pool;
    const struct candidate *candidate;
    struct map seen; /* by ID: a share that was just written is both assumed and cached */
};

static void subtract_share(void *ctx, const struct json *result)
{
    struct shares *s = ctx;
    const struct candidate *o = s->candidate;
    const struct json *consumed = json_get(result, "consumedCapacity");
    if (map_has(&s->seen, json_path_str(result, "shareID")))
        return;
    s->pool->arena.failed |= map_set(&s->seen, json_path_str(result, "shareID"), s, NULL) < 0;
    for (const struct json *m = json_first(json_get(o->device, "capacity")); m; m = m->next) {
        struct counter *c = counter_find(&s->pool->capacities, o->id.device, m->key);
        const struct json *amount = json_get_str(consumed, m->key);
        if (c)
            c->left -=
                quantity_of(amount ? amount : device_property(consumed, o->id.driver, m->key)).nano;
    }
}

static struct counter *capacity_of(struct pool *p, const struct candidate *o, struct str name)
{
    struct counter *known = counter_find(&p->capacities, o->id.device, name);
    struct shares s = {.pool = p, .candidate = o};
    if (known)
        return known;
    counters_define(p, &p->capacities, o->id.device, json_get(o->device, "capacity"));
    if (inventory_each_result(p->inventory, o->id, subtract_share, &s) < 0)
        p->arena.failed = true;
    map_done(&s.seen, NULL);
    return counter_find(&p->capacities, o->id.device, name);
}

/* To the next amount that the policy allows; false if there is none. */
static bool round_up(const struct json *policy, struct quantity *q)
{
    const struct json *range = json_get(policy, "validRange"),
                      *values = json_get(policy, "validValues");
    for (const struct json *value = json_first(values); value; value = value->next)
        if (q->nano <= quantity_of(value).nano) {
            *q = quantity_of(value);
            return true;
        }
    nanos min = nanos_at(range, "min"), step = nanos_at(range, "step");
    if (q->nano < min)
        *q = quantity_of(json_get(range, "min"));
    else if (step)
        q->nano = min + (q->nano - min + step - 1) / step * step;
    return !json_count(values) &&
           (json_absent(json_get(range, "max")) || q->nano <= nanos_at(range, "max"));
}

bool counters_of_share(struct inventory *v, struct arena *a, const struct candidate *o,
                       const struct json *requests, struct consumption **ret_list)
{
    struct pool *p = pool_of(v, a, o);
    struct consumption *list = NULL;
    for (const struct json *m = json_first(json_get(o->device, "capacity")); m && p; m = m->next) {
        const struct json *policy = json_get(m, "requestPolicy"),
                          *unset = json_get(policy, "default");
        const struct json *request = device_property(requests, o->id.driver, m->key);
        struct quantity amount = quantity_of(request ? request
                                             : unset ? unset
                                                     : json_get(m, "value"));
        struct counter *c = capacity_of(p, o, m->key);
        a->failed |= p->arena.failed;
        if (!c || (request && !round_up(policy, &amount)))
            return false;
        prepend(a, &list, c, m->key, amount);
    }
    *ret_list = list;
    return true;
}

/* ---- during a search ---- */

bool consumption_fits_alone(const struct consumption *list)
{
    while (list && list->amount <= list->counter->left)
        list = list->next;
    return !list;
}

bool consumption_add(const struct consumption *list, int sign, size_t *steps)
{
    bool fits = true;
    for (; list; list = list->next, *steps += sign > 0) {
        list->counter->added += sign * list->amount;
        fits &= list->counter->added <= list->counter->left;
    }
    return fits;
}

struct json *consumption_json(struct arena *a, const struct consumption *list)
{
    struct json *amounts = json_new(a, JSON_OBJECT);
    char text[QUANTITY_TEXT];
    for (; list; list = list->next) {
        quantity_format(&(struct quantity){list->amount, list->format}, text);
        json_set_key(a, amounts, arena_str(a, list->name), json_new_cstr(a, text));
    }
    return amounts;
}
