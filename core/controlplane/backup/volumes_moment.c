/*
 * Keeps the volumes of a pod at one moment when a file is restored. See volumes_int.h.
 *
 * Each claim is listed by itself, while the cluster that wrote the file may still commit backups.
 * So the first point that is stored decides for the claims of its attempt: they take that attempt,
 * and none that the first claim would have preferred, had it been committed in time. The points of
 * a namespace are written one at a time, so that each sees those before it.
 */
#include "controlplane/backup/volumes_int.h"
#include "kube/volume/restore_point.h"
#include "lib/base/mem.h"

enum { TURN_WAIT_MS = 50 };

static const char *name_of(const struct json *restore)
{
    return json_path_cstr(restore, "metadata.name");
}

static const char *namespace_of(const struct json *restore)
{
    return json_path_cstr(restore, "metadata.namespace");
}

/* A file of 0.4.0 names no cluster. */
static bool is_of_file(const struct json *restore)
{
    return json_path_str(restore, "spec.time").n &&
           json_path_bool(restore, "spec.allowLate", false) &&
           !json_path_str(restore, "spec.source.name").n;
}

static struct str node_of(struct volume_pass *x, const struct json *restore)
{
    const struct json *claim =
        volume_pass_get(x, x->v->claims, namespace_of(restore), name_of(restore));
    return volume_pass_node_of(claim ? volume_pass_volume_of(x, claim) : NULL);
}

/* The choice of `other`, if it restores the same file; or NULL. A node has reported it, so it binds
 * only that node's volumes. */
static const struct json *choice_of(struct volume_pass *x, const struct json *restore,
                                    const struct json *other)
{
    const bool counts = json_path(other, "status.point") && is_of_file(restore) &&
                        json_equal(json_get(other, "spec"), json_get(restore, "spec")) &&
                        !volume_restore_is_inherited(x, other) &&
                        str_eq(node_of(x, other), node_of(x, restore));
    return counts ? json_get(other, "status") : NULL;
}

static struct str snapshot_of(const struct json *choice, const char *claim)
{
    return json_str(json_get(json_path(choice, "point.claims"), claim));
}

static int compare_at(const struct json *a, const struct json *b, const char *path)
{
    return str_cmp(json_path_str(a, path), json_path_str(b, path));
}

static int distance_of(const struct json *choice)
{
    const struct str reason = json_path_str(choice, "reason");
    return !reason.n ? 0 : str_is(reason, RESTORE_POINT_OLDER) ? 1 : 2;
}

/* Whether a claim that both have would take the first. */
static bool is_preferred(const struct json *choice, const struct json *to)
{
    if (distance_of(choice) != distance_of(to))
        return distance_of(choice) < distance_of(to);
    if (compare_at(choice, to, "point.time") != 0)
        return compare_at(choice, to, "point.time") > 0;
    /* An old point does not name its claims, so it can seem smaller than its own attempt. */
    return compare_at(choice, to, "point.backupName") == 0 &&
           (json_path(to, "point.claims") || compare_at(choice, to, "point.readTime") != 0) &&
           json_count(json_path(choice, "point.claims")) >
               json_count(json_path(to, "point.claims"));
}

/* A claim may have a later run of its own than another claim's attempt. */
static bool can_replace(const struct json *taken, const struct json *choice, const char *claim)
{
    return snapshot_of(taken, claim).n && compare_at(taken, choice, "point.time") >= 0;
}

const char *volume_moment_find_earlier(struct volume_pass *x, const struct json *restore,
                                       const struct json *choice)
{
    for (const struct json *c = json_first(json_path(choice, "point.claims")); c; c = c->next) {
        const struct json *taken = choice_of(
            x, restore, volume_pass_get(x, x->v->restores, namespace_of(restore), c->key.p));
        if (taken && is_preferred(choice, taken) && !can_replace(taken, choice, name_of(restore)))
            return c->key.p;
    }
    return NULL;
}

struct search {
    struct volume_pass *x;
    const struct json *restore, *choice;
    const struct json *found; /* or NULL */
};

static bool keep_if_binding(void *ctx, struct object *o)
{
    struct search *s = ctx;
    const struct json *taken = choice_of(s->x, s->restore, object_json(o, s->x->a));
    if (!taken || !can_replace(taken, s->choice, name_of(s->restore)))
        return true;
    if (is_preferred(s->choice, taken) && !snapshot_of(s->choice, o->name).n)
        return true; /* the other claim is missing from the better run */
    s->found = taken;
    return false;
}

const struct json *volume_moment_join(struct volume_pass *x, const struct json *restore,
                                      const struct json *choice)
{
    struct search s = {x, restore, choice, NULL};
    const char *key = arena_printf(x->a, "%s/%s", namespace_of(restore), name_of(restore));
    if (key)
        cache_index_each(x->v->restores, VOLUME_BY_CLAIM, key, keep_if_binding, &s);
    const struct str id = snapshot_of(s.found, name_of(restore));
    if (!s.found || restore_point_has_id(json_get(choice, "point"), id))
        return choice;
    struct json *joined = json_clone(x->a, s.found), *point = json_get(joined, "point");
    json_set_str(x->a, point, "snapshot", id);
    json_remove(point, "original");
    json_remove(point, "volumeName");
    return joined;
}

bool volume_moment_take_turn(struct volume_pass *x, const struct json *restore)
{
    const struct str ns = str_of(namespace_of(restore));
    if (!is_of_file(restore))
        return true;
    if (map_get(&x->v->turns, ns)) {
        plan_requeue(x->plan, TURN_WAIT_MS);
        return false;
    }
    char *name = mem_strdup(name_of(restore));
    if (name && map_set(&x->v->turns, ns, name, NULL) == 0)
        return true;
    mem_free(name);
    x->a->failed = true;
    return false;
}

void volume_moment_end_turn(struct volume_backups *v, const char *ns, const char *name)
{
    const char *holder = map_get(&v->turns, str_of(ns));
    if (holder && cstr_eq(holder, name))
        mem_free(map_remove(&v->turns, str_of(ns)));
}
