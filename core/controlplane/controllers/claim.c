/* Adopting and releasing: see ctl_int.h. */
#include "lib/base/limits.h"
#include "controlplane/controllers/ctl_int.h"

enum { ADOPTION_CHECK_MS = 1000 };

struct claim {
    struct plan *plan;
    const struct ctl_claimant *who;
    struct ctl_list *list;
    ctl_outline_fn *outline;
    void *ctx;
    struct selector selector;
    bool adopted;
    int rc;
};

static void patch_owner(struct plan *p, const struct ctl_claimant *who, const struct object *o, struct json *reference,
                        const char *finalizer)
{
    struct arena *a = plan_arena(p);
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    char *path = client_path(a, who->group, "v1", o->namespace, who->resource, o->name, NULL);
    json_append(a, json_array_at(a, meta, "ownerReferences"), reference);
    json_set_cstr(a, meta, "uid", o->uid);
    if (finalizer)
        json_append(a, json_array_at(a, meta, "finalizers"), json_new_cstr(a, finalizer));
    if (path)
        plan_patch(p, path, "application/strategic-merge-patch+json", patch, who->cache, PLAN_TOLERATE_NOT_FOUND);
}

static void adopt(struct plan *p, const struct ctl_claimant *who, const struct object *o)
{
    const struct json *meta = json_get(who->owner, "metadata");
    patch_owner(p, who, o, ctl_owner_reference(plan_arena(p), who->api_version, who->kind, json_path_cstr(meta, "name"),
                                               json_path_cstr(meta, "uid")),
                who->finalizer);
    /* The orphan is counted from here on. If it is gone already, no change will tell its suitor. */
    plan_requeue(p, ADOPTION_CHECK_MS);
}

void ctl_release(struct plan *p, const struct ctl_claimant *who, const struct object *o)
{
    struct json *gone = json_new(plan_arena(p), JSON_OBJECT);
    json_set_cstr(plan_arena(p), gone, "$patch", "delete");
    json_set_cstr(plan_arena(p), gone, "uid", json_path_cstr(who->owner, "metadata.uid"));
    if (json_absent(json_path(who->owner, "metadata.deletionTimestamp")))
        patch_owner(p, who, o, gone, NULL);
}

static bool matches(const struct claim *c, const struct object *o, const struct json *tree)
{
    const struct ctl_claimant *who = c->who;
    return selector_matches(&c->selector, json_path(tree, "metadata.labels")) && (!who->member || who->member(who->owner, o));
}

/* One object is decoded at a time: a long history of large templates would not fit into a reconcile. */
static bool claim_one(void *ctx, struct object *o)
{
    struct claim *c = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    bool orphan = !o->controller_uid[0];
    if (orphan && o->deleting)
        return true;
    struct json *tree = object_json(o, &a);
    if (!matches(c, o, tree)) {
        if (!orphan && !o->deleting)
            ctl_release(c->plan, c->who, o);
    } else if (!(orphan && c->who->skips_finished && ctl_pod_finished(tree))) {
        if (orphan)
            adopt(c->plan, c->who, o);
        c->adopted |= orphan;
        if (c->list)
            c->rc = ctl_list_put(plan_arena(c->plan), c->list, (struct ctl_item){o, c->outline(c->ctx, &a, o, tree)});
    }
    if (!tree || a.failed)
        c->rc = -E_NOMEM;
    return c->rc == 0;
}

static int claim_orphans(struct claim *c)
{
    const struct json *meta = json_get(c->who->owner, "metadata");
    if (json_absent(json_get(meta, "deletionTimestamp")))
        labels_candidates(c->who->cache, "orphan", json_path_cstr(meta, "namespace"), &c->selector, claim_one, c);
    return c->rc;
}

int ctl_claim(struct plan *p, const struct ctl_claimant *who, ctl_outline_fn *outline, void *ctx,
              struct ctl_list *ret_list)
{
    struct claim c = {.plan = p, .who = who, .list = ret_list, .outline = outline, .ctx = ctx};
    int rc = selector_from_object(plan_arena(p), who->selector, &c.selector, NULL);
    if (rc < 0)
        return rc;
    *ret_list = (struct ctl_list){0};
    cache_index_each(who->cache, "controller", json_path_cstr(who->owner, "metadata.uid"), claim_one, &c);
    return c.rc < 0 ? c.rc : claim_orphans(&c);
}

int ctl_adopt_orphans(struct plan *p, const struct ctl_claimant *who)
{
    struct claim c = {.plan = p, .who = who};
    int rc = selector_from_object(plan_arena(p), who->selector, &c.selector, NULL);
    if (rc == 0)
        rc = claim_orphans(&c);
    return rc < 0 ? rc : c.adopted;
}

bool ctl_selects(const struct json *selector, const struct json *labels)
{
    struct arena a CLEANUP_ARENA;
    struct selector s;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return selector_from_object(&a, selector, &s, NULL) == 0 && selector_matches(&s, labels);
}
