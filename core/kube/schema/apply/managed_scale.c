/* The managers of an object's replicas, which a Scale shows and changes. As upstream's
 * ScaleHandler. */
#include "kube/schema/apply/managed_int.h"

static bool owns_replicas(const struct managed_context *c, const struct managed_entry *e)
{
    const struct fieldset *s = &e->places;
    for (struct str path = str_of(c->replicas_at(c->ctx, e->version)), name;
         s && str_split(&path, '.', &name);)
        s = fieldset_child(s, fieldset_name(c->arena, name));
    return s && s->member;
}

bool managed_owns_replicas(const struct managed_context *c, const struct managed *m)
{
    for (uint32_t i = 0; i < m->count; i++)
        if (owns_replicas(c, &m->entries[i]))
            return true;
    return false;
}

int managed_show_scale(const struct managed_context *c, const struct json *object,
                       struct json *scale)
{
    static const struct fieldset of_spec[] = {FIELDSET_MEMBER("replicas")};
    static const struct fieldset of_scale[] = {
        {FIELDSET_FIELD("spec"), FIELDSET_CHILDREN(of_spec)}};
    struct managed m;
    const int rc = managed_read(c->arena, json_path(object, "metadata." MANAGED_FIELDS), &m, NULL);
    if (rc)
        return rc == -E_NOMEM ? rc : 0;
    for (uint32_t i = 0; i < m.count; i++) {
        struct managed_entry *e = &m.entries[i];
        e->places = owns_replicas(c, e) ? (struct fieldset){FIELDSET_CHILDREN(of_scale)}
                                        : (struct fieldset){.member = false};
        e->version = STR("autoscaling/v1");
        e->kept = NULL;
    }
    return managed_write(&m, scale);
}

static int set_of_path(struct arena *a, struct str path, struct fieldset *ret)
{
    struct fieldset root = {.member = false}, *at = &root;
    for (struct str name; str_split(&path, '.', &name); at = at->children) {
        at->children = arena_zalloc(a, sizeof *at);
        if (!at->children)
            return -E_NOMEM;
        at->count = 1;
        at->children->element = fieldset_name(a, name);
    }
    at->member = true;
    *ret = root;
    return a->failed ? -E_NOMEM : 0;
}

static int take_replicas(const struct managed_context *c, struct managed_entry *e)
{
    struct fieldset replicas;
    const int rc = set_of_path(c->arena, str_of(c->replicas_at(c->ctx, e->version)), &replicas);
    e->kept = NULL;
    return rc ? rc : fieldset_difference(c->arena, &e->places, &replicas, &e->places);
}

static int give_replicas(const struct managed_context *c, struct managed *m, struct str manager,
                         struct str subresource)
{
    struct fieldset replicas;
    struct managed_entry *e = managed_find(m, manager, false, c->version, subresource);
    e = e ? e : managed_add(m, manager, false, c->version, subresource);
    if (!e || set_of_path(c->arena, str_of(c->replicas), &replicas) < 0)
        return -E_NOMEM;
    e->time = str_of(c->now);
    e->kept = NULL;
    return fieldset_union(c->arena, &e->places, &replicas, &e->places);
}

int managed_track_scale(const struct managed_context *c, struct managed *m, const struct json *old,
                        const struct json *now, struct str manager)
{
    const int64_t replicas = json_path_i64(now, c->replicas, 0);
    const bool changed = replicas != json_path_i64(old, c->replicas, -1);
    int rc = 0;
    for (uint32_t i = 0, count = m->count; i < count && rc == 0; i++) {
        struct managed_entry *e = &m->entries[i];
        if (!owns_replicas(c, e) || (!changed && (e->applied || str_eq(e->version, c->version))))
            continue;
        rc = take_replicas(c, e);
        if (rc == 0 && !changed) /* an updater keeps them, but in the request's version */
            rc = give_replicas(c, m, e->manager, e->subresource);
    }
    if (rc == 0 && changed && replicas) /* a Scale omits a zero */
        rc = give_replicas(c, m, manager, c->subresource);
    return rc ? rc : managed_cap(m);
}
