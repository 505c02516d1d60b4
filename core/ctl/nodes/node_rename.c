/*
 * Completes the rename of a node. A machine with a new name registers a new Node. Its disk ID
 * (join/disk_id.h) is then on two Leases, and once the old Node is no longer Ready:
 *
 *   1. PersistentVolumes that name the old Node are changed to name the new one.
 *   2. Its Member, if any, is replaced by one of the new name. The replica stays the same.
 *      A worker gets none, since that would void its certificate (api/auth/node_names.h).
 *   3. The old Node is deleted, so that its pods are replaced.
 *
 * An old Node that was still renewing its Lease after the new one had registered is another machine
 * with a copy of the disk, and is left alone. A key is a disk ID.
 */
#include "base/limits.h"
#include "client/node_certificates.h"
#include "codec/condition.h"
#include "ctl/ctl_int.h"
#include "storage/storage.h"

#define MEMBERS "/apis/machine.keelson.dev/v1alpha1/members"

enum { CLOCK_SKEW_S = 30 };

struct renames {
    struct ctl_unit unit;
    struct cache *leases, *nodes, *volumes, *members;
};

struct renaming {
    struct renames *renames;
    struct plan *plan;
    struct arena *a;
    const struct json *node; /* the new one */
    const char *from, *to;
    int64_t renewed_s; /* of its Lease */
};

/* ---- what follows the node ---- */

static bool rename_in(struct renaming *r, const struct json *requirements, const char *key)
{
    bool found = false;
    for (const struct json *j = json_first(requirements); j; j = j->next) {
        struct json *values = json_get(j, "values");
        if (!str_is(json_path_str(j, "key"), key) || !str_is(json_path_str(j, "operator"), "In"))
            continue;
        for (uint32_t i = 0; i < json_count(values); i++)
            if (str_is(json_str(json_at(values, i)), r->from)) {
                json_remove_at(values, i);
                json_append(r->a, values, json_new_cstr(r->a, r->to));
                found = true;
                break;
            }
    }
    return found;
}

static bool move_volume(void *ctx, struct object *o)
{
    struct renaming *r = ctx;
    struct json *volume = object_mentions(o, str_of(r->from)) ? object_json(o, r->a) : NULL;
    struct json *labels = json_path(volume, "metadata.labels");
    const struct json *terms = json_path(volume, "spec.nodeAffinity.required.nodeSelectorTerms");
    bool moved = str_is(json_str(json_get(labels, STORAGE_LOCAL_NODE)), r->from);
    if (moved)
        json_set_cstr(r->a, labels, STORAGE_LOCAL_NODE, r->to);
    for (const struct json *term = json_first(terms); term; term = term->next) {
        moved |= rename_in(r, json_get(term, "matchExpressions"), STORAGE_HOSTNAME);
        moved |= rename_in(r, json_get(term, "matchFields"), STORAGE_NODE_NAME);
    }
    char *path =
        moved ? ctl_object_path(r->a, NULL, "v1", "persistentvolumes", volume, NULL) : NULL;
    if (path)
        plan_update(r->plan, path, volume, r->renames->volumes);
    return true;
}

/* The new Member comes first: a replica without any would be removed. */
static void move_member(struct renaming *r)
{
    struct cache *members = r->renames->members;
    const struct object *old = cache_get(members, "", r->from),
                        *new = cache_get(members, "", r->to);
    struct json *member = old ? object_json(old, r->a) : NULL;
    const char *path = arena_printf(r->a, MEMBERS "/%s", r->from);
    if (!member || !path ||
        (new &&
         !json_equal(json_path(member, "spec.id"), json_path(object_json(new, r->a), "spec.id"))))
        return;
    json_remove(member, "metadata");
    json_remove(member, "status");
    json_set_path(r->a, member, "metadata.name", json_new_cstr(r->a, r->to));
    if (!new)
        plan_create(r->plan, MEMBERS, member, members, PLAN_TOLERATE_NOTHING);
    plan_barrier(r->plan);
    plan_delete(r->plan, path, old, NULL, members);
}

/* ---- which node was renamed ---- */

static bool is_ready(const struct json *node)
{
    return condition_is_true(node, "Ready");
}

static int64_t renewed_s(struct renaming *r, const struct object *lease)
{
    return ctl_time(json_path(object_json(lease, r->a), "spec.renewTime"));
}

static bool find_newest(void *ctx, struct object *lease)
{
    struct renaming *r = ctx;
    int64_t at_s = renewed_s(r, lease);
    if (at_s > r->renewed_s) {
        r->renewed_s = at_s;
        r->to = lease->name;
    }
    return true;
}

/* One at a time, since each changes the volumes. */
static bool take_over(void *ctx, struct object *lease)
{
    struct renaming *r = ctx;
    const struct object *old = cache_get(r->renames->nodes, "", lease->name);
    const int64_t registered_s = ctl_time(json_path(r->node, "metadata.creationTimestamp"));
    if (!old || old->deleting || is_ready(object_json(old, r->a)) ||
        renewed_s(r, lease) > registered_s + CLOCK_SKEW_S)
        return true;
    r->from = old->name;
    const char *path = arena_printf(r->a, "/api/v1/nodes/%s", r->from);
    const char *message = arena_printf(
        r->a, "Node %s was renamed to %s, which has its local volumes now", r->from, r->to);
    if (!path || !message)
        return false;
    cache_each(r->renames->volumes, move_volume, r);
    if (!json_get(json_path(r->node, "metadata.annotations"), NODE_CLIENT_KEY))
        move_member(r);
    plan_barrier(r->plan);
    plan_delete(r->plan, path, old, NULL, r->renames->nodes);
    plan_event(r->plan, r->node, "Normal", "NodeRenamed", "node-rename-controller", message);
    return false;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct renames *c = ctx;
    struct renaming r = {.renames = c, .plan = p, .a = a};
    cache_index_each(c->leases, "disk", key, find_newest, &r);
    const struct object *node = r.to ? cache_get(c->nodes, "", r.to) : NULL;
    r.node = node ? object_json(node, a) : NULL;
    if (is_ready(r.node))
        cache_index_each(c->leases, "disk", key, take_over, &r);
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static void index_disk(const struct json *lease, void (*emit)(void *, const char *), void *arg)
{
    const struct json *id = json_get(json_path(lease, "metadata.annotations"), STORAGE_DISK_ID);
    if (json_str(id).n && str_is(json_path_str(lease, "metadata.namespace"), "kube-node-lease"))
        emit(arg, json_cstr(id));
}

static void enqueue_if_shared(void *unit, const char *id)
{
    struct renames *c = unit;
    if (cache_index_count(c->leases, "disk", id) > 1)
        controller_enqueue(c->unit.controller, id);
}

/* The new Node's heartbeats bring its key back. */
static void lease_changed(void *unit, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    (void)old;
    if (new)
        index_disk(object_read(new, &a), enqueue_if_shared, unit);
}

int node_rename_start(struct ctl *ctl)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(ctl, sizeof(struct renames), "node-rename", reconcile, &u);
    if (rc < 0)
        return rc;
    struct renames *c = (struct renames *)u;
    rc = ctl_unit_listen(u, "/apis/coordination.k8s.io/v1/leases", lease_changed, &c->leases);
    if (rc == 0)
        rc = cache_index_add(c->leases, "disk", index_disk);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/api/v1/nodes", &c->nodes);
    if (rc == 0)
        rc = ctl_unit_cache(u, "/api/v1/persistentvolumes", &c->volumes);
    return rc < 0 ? rc : ctl_unit_cache(u, MEMBERS, &c->members);
}
