/* See revisions.h. */
#include "controlplane/controllers/workloads/revisions.h"

#include <stdlib.h>

#include "controlplane/controllers/workloads/template.h"
#include "kube/schema/json_sort.h"

enum { NAME_PART = 223 }; /* of the owner's name in a revision's */

int revisions_open(struct workload *w, struct cache **ret_cache)
{
    struct cache *cache;
    int rc = ctl_unit_cache(&w->unit, "/apis/apps/v1/controllerrevisions", &cache);
    if (rc == 0)
        rc = cache_index_add(cache, "controller", cache_index_controller);
    if (rc == 0)
        rc = cache_index_add(cache, "orphan", labels_index_orphan);
    if (rc == 0)
        *ret_cache = cache;
    return rc;
}

const struct json *revision_template(struct arena *a, const struct ctl_item *revision)
{
    return json_path(object_json(revision->object, a), "data.spec.template");
}

static int64_t number(const struct ctl_item *revision)
{
    return json_path_i64(revision->tree, "revision", 0);
}

static int older(const void *pa, const void *pb)
{
    const struct ctl_item *a = pa, *b = pb;
    int64_t x = number(a), y = number(b);
    return x != y ? (x > y) - (x < y) : strcmp(a->object->name, b->object->name);
}

/* As it is stored: a strategic merge patch that replaces the template. Clients find the current
 * revision by writing this patch themselves and comparing bytes, so its keys are sorted. */
static struct json *data_of(struct arena *a, const struct json *owner)
{
    struct json *data = json_new(a, JSON_OBJECT), *spec = json_object_at(a, data, "spec");
    struct json *template = json_set(a, spec, "template", json_clone(a, json_path(owner, "spec.template")));
    json_set_cstr(a, template, "$patch", "replace");
    json_sort(data);
    return data;
}

/* The name is taken by the revision of another template: the next try counts one collision more. */
static void count_collision(const struct workload *w, struct plan *p, struct json *owner)
{
    struct arena *a = plan_arena(p);
    char *path = ctl_object_path(a, w->kind->group, "v1", w->kind->plural, owner, "status");
    json_set_i64(a, json_object_at(a, owner, "status"), "collisionCount",
                 json_path_i64(owner, "status.collisionCount", 0) + 1);
    if (path)
        plan_update(p, path, owner, w->owners);
}

static void make(const struct workload *w, struct cache *cache, struct plan *p, struct json *owner,
                 const char *hash_label, int64_t revision)
{
    struct arena *a = plan_arena(p);
    const char *ns = json_path_cstr(owner, "metadata.namespace"), *owner_name = json_path_cstr(owner, "metadata.name");
    char *hash = template_hash(a, json_path(owner, "spec.template"), json_path_i64(owner, "status.collisionCount", 0));
    char *name = hash ? template_name(a, owner_name, NAME_PART, hash) : NULL;
    char *path = client_path(a, "apps", "v1", ns, "controllerrevisions", NULL, NULL);
    if (!name || !path)
        return; /* the arena's failure fails the reconcile */
    plan_requeue(p, 1);
    if (cache_get(cache, ns, name)) {
        count_collision(w, p, owner);
        return;
    }
    struct json *r = json_new(a, JSON_OBJECT), *meta = json_object_at(a, r, "metadata");
    json_set_cstr(a, r, "apiVersion", "apps/v1");
    json_set_cstr(a, r, "kind", "ControllerRevision");
    json_set_cstr(a, meta, "name", name);
    json_set_cstr(a, meta, "namespace", ns);
    const struct json *labels = json_path(owner, "spec.template.metadata.labels");
    const struct json *notes = json_path(owner, "metadata.annotations");
    if (labels)
        json_set(a, meta, "labels", json_clone(a, labels));
    json_set_cstr(a, json_object_at(a, meta, "labels"), hash_label, hash);
    if (notes)
        json_set(a, meta, "annotations", json_clone(a, notes));
    json_append(a, json_array_at(a, meta, "ownerReferences"),
                ctl_owner_reference(a, w->kind->api_version, w->kind->kind, owner_name, json_path_cstr(owner, "metadata.uid")));
    json_set(a, r, "data", data_of(a, owner));
    json_set_i64(a, r, "revision", revision);
    plan_create(p, path, r, cache, PLAN_TOLERATE_NOTHING);
}

/* It is today's template again: the newest of all. */
static void renumber(struct cache *cache, struct plan *p, struct ctl_item *revision, int64_t to)
{
    struct arena *a = plan_arena(p);
    char *path = ctl_object_path(a, "apps", "v1", "controllerrevisions", revision->tree, NULL);
    struct json *whole = object_json(revision->object, a);
    json_set_i64(a, whole, "revision", to);
    if (path)
        plan_update(p, path, whole, cache);
}

struct search {
    struct arena *arena;
    const struct json *template; /* today's, plain */
};

static struct json *outline(void *ctx, struct arena *scratch, const struct object *o, struct json *tree)
{
    const struct search *s = ctx;
    struct json *template = template_plain(scratch, json_path(tree, "data.spec.template"));
    (void)o;
    json_remove(template, "$patch");
    json_remove(tree, "data");
    json_remove(json_get(tree, "metadata"), "annotations");
    json_set_bool(scratch, tree, "matches", json_equal(template, s->template));
    return json_clone(s->arena, tree);
}

int revisions_settle(const struct workload *w, struct cache *cache, struct plan *p, struct json *owner,
                     const char *hash_label, struct revisions *ret_revisions)
{
    struct arena *a = plan_arena(p);
    struct search search = {a, template_plain(a, json_path(owner, "spec.template"))};
    *ret_revisions = (struct revisions){0};
    struct ctl_list *all = &ret_revisions->all;
    struct ctl_claimant who = workload_claimant(w, p, owner);
    who.cache = cache;
    who.group = "apps";
    who.resource = "controllerrevisions";
    who.member = NULL;
    int rc = ctl_claim(p, &who, outline, &search, all);
    if (rc < 0)
        return rc;
    if (all->count)
        qsort(all->at, all->count, sizeof all->at[0], older);
    for (size_t i = all->count; i-- > 0 && !ret_revisions->latest;)
        if (json_path_bool(all->at[i].tree, "matches", false))
            ret_revisions->latest = &all->at[i];
    int64_t newest = all->count ? number(&all->at[all->count - 1]) : 0;
    int64_t next = newest < INT64_MAX ? newest + 1 : newest;
    if (json_path(owner, "metadata.deletionTimestamp"))
        return 0;
    if (!ret_revisions->latest)
        make(w, cache, p, owner, hash_label, next);
    else if (number(ret_revisions->latest) < newest)
        renumber(cache, p, ret_revisions->latest, next);
    return 0;
}

void revisions_trim(struct cache *cache, struct plan *p, const struct json *owner, const struct revisions *r,
                    bool used_count, bool (*used)(void *ctx, const struct ctl_item *revision), void *ctx)
{
    struct arena *a = plan_arena(p);
    int64_t idle = 0, keep = json_path_i64(owner, "spec.revisionHistoryLimit", 10);
    for (size_t i = 0; i < r->all.count; i++)
        idle += &r->all.at[i] != r->latest && (used_count || !used(ctx, &r->all.at[i]));
    for (size_t i = 0; i < r->all.count && keep >= 0 && idle > keep; i++) {
        const struct ctl_item *old = &r->all.at[i];
        if (old == r->latest || used(ctx, old))
            continue;
        char *path = ctl_object_path(a, "apps", "v1", "controllerrevisions", old->tree, NULL);
        if (path)
            plan_delete(p, path, old->object, NULL, cache);
        idle--;
    }
}
