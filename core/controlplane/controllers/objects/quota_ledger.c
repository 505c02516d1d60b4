/* See quota_ledger.h. */
#include "controlplane/controllers/objects/quota_ledger.h"

#include "kube/quota/extended_claim.h"
#include "lib/base/limits.h"

struct sum {
    struct arena arena; /* when it has failed the sum is wrong */
    const struct json *spec;
    const struct quota_caches *caches;
    struct quota_item resource;
    struct amounts used;
    bool depends_on_pods;
};

static void sum_free(void *sum)
{
    if (sum)
        arena_done(&((struct sum *)sum)->arena);
    mem_free(sum);
}

static const struct json *find_device_class(void *cache, struct arena *a, struct str name)
{
    const char *text = arena_strndup(a, name.p, name.n);
    return text ? object_json(cache_get(cache, "", text), a) : NULL;
}

void quota_cached_usage(const struct quota_item *item, const struct quota_caches *caches,
                        struct amounts *ret)
{
    quota_usage(item, ret);
    quota_add_class_resources(ret, find_device_class, caches->device_classes);
    const struct json *owner = quota_claim_owner(item);
    const struct object *pod =
        owner ? cache_get(caches->pods, json_path_cstr(item->object, "metadata.namespace"),
                          json_path_cstr(owner, "name"))
              : NULL;
    if (pod)
        quota_subtract_pod(ret, item, object_json(pod, ret->arena), false);
}

static void enter(struct sum *s, const struct object *o,
                  void (*apply)(struct amounts *to, const struct amounts *by))
{
    struct arena a CLEANUP_ARENA;
    struct amounts one;
    struct quota_item item = s->resource;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    amounts_init(&one, &a);
    item.object = object_read(o, &a);
    if (item.object && quota_in_scope(s->spec, &item))
        quota_cached_usage(&item, s->caches, &one);
    apply(&s->used, &one);
    s->depends_on_pods |= quota_claim_owner(&item) != NULL;
    s->arena.failed |= a.failed;
}

static bool add_object(void *sum, struct object *o)
{
    enter(sum, o, amounts_add);
    return true;
}

static const struct sum *sum_of(struct quota_ledger *l, const struct quota_item *resource,
                                const struct cache *cache)
{
    struct str key = str_of(resource->plural);
    struct sum *s = map_get(&l->sums, key);
    int64_t age_s = s ? resource->now_s - s->resource.now_s : -1;
    if (age_s >= 0 && age_s < QUOTA_RESYNC_S && !s->arena.failed)
        return s;
    sum_free(map_remove(&l->sums, key));
    s = mem_zalloc(sizeof *s);
    if (!s || map_set(&l->sums, key, s, NULL) < 0) {
        mem_free(s);
        return NULL;
    }
    arena_init(&s->arena, LIMIT_REQUEST_ARENA);
    amounts_init(&s->used, &s->arena);
    s->spec = l->spec;
    s->caches = l->caches;
    s->resource = *resource;
    cache_index_each(cache, "namespace", l->namespace, add_object, s);
    return s->arena.failed ? NULL : s;
}

/* Whether a change of a pod changes what is subtracted from its claim for extended resources. */
static bool changes_its_claim(const struct sum *claims, const struct object *old,
                              const struct object *new)
{
    struct arena a CLEANUP_ARENA;
    const struct object *both[] = {old, new};
    struct str names[2];
    const char *usages[2];
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (size_t i = 0; i < 2; i++) {
        const struct quota_item pod = {"", "pods", object_read(both[i], &a),
                                       claims->resource.now_s};
        struct amounts usage;
        amounts_init(&usage, &a);
        names[i] = quota_claim_of_pod(pod.object);
        if (names[i].n)
            quota_usage(&pod, &usage);
        usages[i] = amounts_text(&usage);
    }
    return a.failed || !str_eq(names[0], names[1]) || !cstr_eq(usages[0], usages[1]);
}

void quota_ledger_change(struct quota_ledger *l, const char *plural, const struct object *old,
                         const struct object *new)
{
    struct sum *s = map_get(&l->sums, str_of(plural));
    const struct sum *claims =
        cstr_eq(plural, "pods") ? map_get(&l->sums, STR("resourceclaims")) : NULL;
    if (claims && claims->depends_on_pods && changes_its_claim(claims, old, new))
        sum_free(map_remove(&l->sums, STR("resourceclaims")));
    if (!s)
        return;
    enter(s, old, amounts_less);
    enter(s, new, amounts_add);
}

static int compare(const struct amounts *a, const struct amounts *b, struct str name)
{
    const struct quantity none = quantity_from_i64(0, QUANTITY_DECIMAL_SI);
    const struct amount *x = amounts_get(a, name), *y = amounts_get(b, name);
    return quantity_cmp(x ? &x->quantity : &none, y ? &y->quantity : &none);
}

void quota_ledger_charge(struct quota_ledger *l, const struct amounts *was,
                         const struct amounts *is, int64_t revision)
{
    for (size_t i = 0; i < is->count; i++)
        if (compare(is, was, is->at[i].name) > 0 &&
            map_set(&l->charged, is->at[i].name, (void *)(intptr_t)revision, NULL) < 0)
            l->revision = revision;
}

void quota_add_number(const struct json *spec, const struct quota_item *resource, size_t count,
                      struct amounts *to)
{
    struct amounts one;
    amounts_init(&one, to->arena);
    if (json_count(json_path(spec, "scopes")) ||
        json_count(json_path(spec, "scopeSelector.matchExpressions")))
        return; /* only some resources have scopes */
    quota_usage(resource, &one);
    for (size_t i = 0; i < one.count; i++)
        one.at[i].quantity = quantity_from_i64((int64_t)count, QUANTITY_DECIMAL_SI);
    amounts_add(to, &one);
}

/* A cache that agrees with the status does no harm, however old it is. */
bool quota_ledger_add(struct quota_ledger *l, const struct quota_item *resource,
                      const struct cache *cache, const struct amounts *stated, struct amounts *to)
{
    struct amounts used;
    bool agrees = l->counted, current = cache_revision(cache) >= l->revision;
    amounts_init(&used, to->arena);
    if (!agrees && !current)
        return false;
    if (quota_needs_object(resource->group, resource->plural)) {
        const struct sum *s = sum_of(l, resource, cache);
        if (!s)
            return false;
        used = s->used;
    } else {
        quota_add_number(l->spec, resource, cache_index_count(cache, "namespace", l->namespace),
                         &used);
    }
    for (const struct json *bound = json_first(json_get(l->spec, "hard")); bound;
         bound = bound->next) {
        if (!quota_counts(resource->group, resource->plural, bound->key))
            continue;
        agrees = agrees && compare(&used, stated, bound->key) == 0;
        current = current && cache_revision(cache) >= (intptr_t)map_get(&l->charged, bound->key);
    }
    if (agrees || current)
        amounts_add(to, &used);
    return agrees || current;
}

struct quota_ledger *quota_ledger_new(const struct object *quota, const struct quota_caches *caches)
{
    struct quota_ledger *l = mem_zalloc(sizeof *l);
    if (!l)
        return NULL;
    arena_init(&l->arena, LIMIT_REQUEST_ARENA);
    l->spec = json_get(object_json(quota, &l->arena), "spec");
    l->namespace = arena_strdup(&l->arena, quota->namespace);
    l->revision = quota->resource_version;
    l->caches = caches;
    if (!l->arena.failed)
        return l;
    quota_ledger_free(l);
    return NULL;
}

void quota_ledger_free(void *ledger)
{
    struct quota_ledger *l = ledger;
    if (!l)
        return;
    map_done(&l->sums, sum_free);
    map_done(&l->charged, NULL);
    arena_done(&l->arena);
    mem_free(l);
}
