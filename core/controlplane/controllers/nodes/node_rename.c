/*
 * Completes the rename of a node. A machine with a new name registers a new Node. Its disk ID
 * (controlplane/join/disk_id.h) is then on two Leases, and once the old Node is no longer Ready:
 *
 *   1. PersistentVolumes and ReplicatedVolumes that name the old Node are changed to name the new
 * one.
 *   2. Its Member, if any, is replaced by one of the new name. The replica stays the same.
 *      A worker gets none, since that would void its certificate
 * (controlplane/api/auth/node_names.h).
 *   3. The old Node is deleted, so that its pods are replaced.
 *
 * An old Node that was still renewing its Lease after the new one had registered is another machine
 * with a copy of the disk, and is left alone.
 *
 * The old Lease is gone if the owner has deleted the old Node, or if a restore has brought back a
 * volume from before the rename. So each Member, and each volume of a single node, is annotated
 * beforehand with "NODE/DISK". DISK is a digest, since whoever knows the ID can pass for the disk.
 *
 * A key is such a digest.
 */
#include "controlplane/controllers/ctl_int.h"
#include "kube/machine_api/node_certificates.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/port/crypto.h"

#define MEMBERS    "/apis/machine.keelson.dev/v1alpha1/members"
#define ANNOTATION "machine.keelson.dev/node-disk"

enum { CLOCK_SKEW_S = 30, DISK_DIGITS = 32, LOCATION_BYTES = 256 + DISK_DIGITS };

struct renames {
    struct ctl_unit unit;
    struct cache *leases, *nodes, *volumes, *records, *members;
};

struct renaming {
    struct renames *renames;
    struct plan *plan;
    struct arena *a;
    const char *disk;
    const struct json *node;    /* the new one */
    const struct object *lease; /* its Lease */
    const char *from, *to;
    const struct object *old; /* the Node `from`, if it exists */
    bool cloned;              /* another Ready node has run beside it */
    bool unfinished;          /* the plan has no room for more volumes */
};

/* ---- where a volume or Member is ---- */

static bool is_member(const struct json *object)
{
    return json_path(object, "spec.id") != NULL;
}

/* "": none, or several. A volume counts once it is no longer being bound. */
static const char *node_of(const struct json *object)
{
    static const char *const fields[][2] = {{"matchExpressions", STORAGE_HOSTNAME},
                                            {"matchFields", STORAGE_NODE_NAME}};
    const struct json *terms = json_path(object, "spec.nodeAffinity.required.nodeSelectorTerms");
    if (is_member(object))
        return json_path_cstr(object, "metadata.name");
    if (json_count(terms) != 1 || str_is(json_path_str(object, "status.phase"), "Pending"))
        return "";
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++)
        for (const struct json *j = json_first(json_get(json_first(terms), fields[i][0])); j;
             j = j->next)
            if (str_is(json_path_str(j, "key"), fields[i][1]) &&
                str_is(json_path_str(j, "operator"), "In") &&
                json_count(json_get(j, "values")) == 1)
                return json_cstr(json_first(json_get(j, "values")));
    return "";
}

static const char *location_of(const struct json *object)
{
    return json_cstr(json_get(json_path(object, "metadata.annotations"), ANNOTATION));
}

/* "" also if the annotation was copied from another node's object. */
static const char *disk_of(const struct json *object)
{
    const char *location = location_of(object), *node = node_of(object);
    const size_t n = strlen(node);
    return n && strncmp(location, node, n) == 0 && location[n] == '/' ? location + n + 1 : "";
}

static void set_location(struct renaming *r, struct json *object)
{
    struct json *meta = json_get(object, "metadata");
    if (r->cloned)
        json_remove(json_get(meta, "annotations"), ANNOTATION);
    else if (cstr_eq(node_of(object), r->to))
        json_set_cstr(r->a, json_object_at(r->a, meta, "annotations"), ANNOTATION,
                      arena_printf(r->a, "%s/%s", r->to, r->disk));
}

static void update(struct renaming *r, const struct object *o, struct json *object)
{
    const bool member = is_member(object);
    const char *path =
        arena_printf(r->a, "%s/%s", member ? MEMBERS : "/api/v1/persistentvolumes", o->name);
    set_location(r, object);
    if (path)
        plan_update(r->plan, path, object, member ? r->renames->members : r->renames->volumes);
}

static bool annotate(struct renaming *r, struct object *o)
{
    struct json *object = object_json(o, r->a);
    if (object && (r->cloned || !cstr_eq(disk_of(object), r->disk)))
        update(r, o, object);
    return true;
}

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

static bool move_volume(struct renaming *r, struct object *o)
{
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
    if (moved)
        update(r, o, volume);
    return true;
}

/* The API server renames it in the status. Its peer recognizes it by formerNode. */
static bool move_record(struct renaming *r, struct object *o)
{
    struct json *record = object_mentions(o, str_of(r->from)) ? object_json(o, r->a) : NULL;
    struct json *spec = json_get(record, "spec"), *copy = json_first(json_get(spec, "copies"));
    while (copy && !str_is(json_path_str(copy, "node"), r->from))
        copy = copy->next;
    if (!copy || replicated_copy(record, str_of(r->to)))
        return true;
    json_set_cstr(r->a, copy, "node", r->to);
    json_set_cstr(r->a, copy, "formerNode", r->from);
    if (str_is(json_path_str(spec, "primary"), r->from))
        json_set_cstr(r->a, spec, "primary", r->to);
    if (str_is(json_path_str(spec, "promote.node"), r->from))
        json_remove(spec, "promote");
    plan_update(r->plan, arena_printf(r->a, REPLICATED_VOLUMES_PATH "/%s", o->name), record,
                r->renames->records);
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
    set_location(r, member);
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

static bool find_newest(void *ctx, struct object *lease)
{
    struct renaming *r = ctx;
    const struct object *node = cache_get(r->renames->nodes, "", lease->name);
    const bool newer = !r->lease || lease->resource_version > r->lease->resource_version;
    const struct json *tree = node && newer ? object_json(node, r->a) : NULL;
    if (is_ready(tree)) {
        r->lease = lease;
        r->to = lease->name;
        r->node = tree;
    }
    return true;
}

/* Whether the Lease was renewed after another Node had registered. The times alone could come from
 * a wrong clock. */
static bool outlasted(struct renaming *r, const struct object *lease, const struct json *other,
                      const struct object *other_lease)
{
    const struct json *renewal = json_path(object_json(lease, r->a), "spec.renewTime");
    const struct json *earlier = json_get(
        json_path(object_json(other_lease, r->a), "metadata.annotations"), STORAGE_DISK_RENEWALS);
    return str_find(json_str(earlier), json_str(renewal)) < 0 &&
           ctl_time(renewal) >
               ctl_time(json_path(other, "metadata.creationTimestamp")) + CLOCK_SKEW_S;
}

static bool find_old_lease(void *ctx, struct object *lease)
{
    struct renaming *r = ctx;
    const struct object *old = cache_get(r->renames->nodes, "", lease->name);
    if (!old || cstr_eq(old->name, r->to))
        return true;
    const struct json *tree = object_json(old, r->a);
    const bool overlapped = outlasted(r, lease, r->node, r->lease);
    if (is_ready(tree)) {
        r->cloned |= overlapped && outlasted(r, r->lease, tree, lease);
    } else if (!old->deleting && !overlapped &&
               lease->resource_version < r->lease->resource_version) {
        r->from = old->name;
        r->old = old;
    }
    return true;
}

static bool is_worker(const struct json *node)
{
    return json_get(json_path(node, "metadata.annotations"), NODE_CLIENT_KEY) != NULL;
}

static bool find_stranded(struct renaming *r, struct object *o)
{
    const struct json *object = object_json(o, r->a);
    const struct object *node = cache_get(r->renames->nodes, "", node_of(object));
    if (!r->from && object && !(is_member(object) && (o->deleting || is_worker(r->node))) &&
        (!node || (node->deleting && !is_ready(object_json(node, r->a)))))
        r->from = arena_strdup(plan_arena(r->plan), node_of(object));
    return !r->from;
}

struct visit {
    struct renaming *renaming;
    bool (*fn)(struct renaming *r, struct object *o);
};

/* A node can have more volumes than fit in one reconcile. So each is read into an arena of its own,
 * and the rest is left for the next reconcile once the writes take half of the plan's. */
static bool visit_one(void *ctx, struct object *o)
{
    const struct visit *v = ctx;
    struct renaming *r = v->renaming;
    struct arena scratch CLEANUP_ARENA, *kept = r->a;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    r->a = &scratch;
    const bool goes_on = v->fn(r, o);
    r->a = kept;
    kept->failed |= scratch.failed;
    r->unfinished = kept->used_bytes > LIMIT_RECONCILE_ARENA / 2;
    if (r->unfinished)
        plan_requeue(r->plan, 1);
    return goes_on && !r->unfinished;
}

static void take_over(struct renaming *r)
{
    const char *path = arena_printf(r->a, "/api/v1/nodes/%s", r->from);
    const char *message = arena_printf(
        r->a, "Node %s was renamed to %s, which has its local volumes now", r->from, r->to);
    if (!path || !message)
        return;
    cache_each(r->renames->records, visit_one, &(struct visit){r, move_record});
    plan_barrier(r->plan); /* a volume that names the old node brings the key back */
    if (!r->unfinished)
        cache_each(r->renames->volumes, visit_one, &(struct visit){r, move_volume});
    if (r->unfinished)
        return;
    if (!is_worker(r->node))
        move_member(r);
    plan_barrier(r->plan);
    if (r->old)
        plan_delete(r->plan, path, r->old, NULL, r->renames->nodes);
    plan_event(r->plan, r->node, "Normal", "NodeRenamed", "node-rename-controller", message);
}

static void each_located(struct renaming *r, const char *index, const char *value,
                         bool (*fn)(struct renaming *r, struct object *o))
{
    cache_index_each(r->renames->volumes, index, value, visit_one, &(struct visit){r, fn});
    cache_index_each(r->renames->members, index, value, visit_one, &(struct visit){r, fn});
}

static size_t count_located(const struct renaming *r, const char *index, const char *value)
{
    return cache_index_count(r->renames->volumes, index, value) +
           cache_index_count(r->renames->members, index, value);
}

/* Each new volume brings the key back. So those that are known to be in place are not read. */
static void settle(struct renaming *r)
{
    char location[LOCATION_BYTES];
    STR_MUST_FORMAT(location, sizeof location, "%s/%s", r->to, r->disk);
    const size_t in_place = count_located(r, "disk", location);
    const bool has_other_disk =
        count_located(r, "only-node", r->to) > in_place + count_located(r, "no-disk", r->to);
    if (!r->cloned && count_located(r, "disk", r->disk) > in_place)
        each_located(r, "disk", r->disk, find_stranded);
    if (r->from)
        take_over(r);
    else if (r->cloned)
        each_located(r, "disk", r->disk, annotate);
    else
        each_located(r, has_other_disk ? "only-node" : "no-disk", r->to, annotate);
}

/* One old name at a time, since each changes the volumes. The disk of clones identifies neither. */
static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct renames *c = ctx;
    struct renaming r = {.renames = c, .plan = p, .a = a, .disk = key};
    cache_index_each(c->leases, "disk", key, find_newest, &r);
    if (r.to) {
        cache_index_each(c->leases, "disk", key, find_old_lease, &r);
        settle(&r);
    }
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

/* ---- indexes ---- */

static bool disk_of_lease(const struct json *lease, char ret_disk[DISK_DIGITS + 1])
{
    const struct json *id = json_get(json_path(lease, "metadata.annotations"), STORAGE_DISK_ID);
    uint8_t digest[SHA256_BYTES];
    if (!json_str(id).n || !str_is(json_path_str(lease, "metadata.namespace"), "kube-node-lease"))
        return false;
    sha256_of(json_str(id), digest);
    hex_encode(ret_disk, digest, DISK_DIGITS / 2);
    return true;
}

static void index_lease(const struct json *lease, void (*emit)(void *, const char *), void *arg)
{
    char disk[DISK_DIGITS + 1];
    if (disk_of_lease(lease, disk))
        emit(arg, disk);
}

static void index_node(const struct json *object, void (*emit)(void *, const char *), void *arg)
{
    if (node_of(object)[0])
        emit(arg, node_of(object));
}

static void index_without_disk(const struct json *object, void (*emit)(void *, const char *),
                               void *arg)
{
    if (!disk_of(object)[0])
        index_node(object, emit, arg);
}

/* Under DISK, and under NODE/DISK. */
static void index_disk(const struct json *object, void (*emit)(void *, const char *), void *arg)
{
    if (!disk_of(object)[0])
        return;
    emit(arg, disk_of(object));
    emit(arg, location_of(object));
}

static bool is_settled(const struct cache *objects, const char *node, const char *disk)
{
    char location[LOCATION_BYTES];
    STR_MUST_FORMAT(location, sizeof location, "%s/%s", node, disk);
    const size_t count = cache_index_count(objects, "disk", location);
    return count == cache_index_count(objects, "disk", disk) &&
           count == cache_index_count(objects, "only-node", node);
}

/* A Node's heartbeats bring its key back for as long as there is work. */
static void lease_changed(void *unit, struct object *old, struct object *new)
{
    struct renames *c = unit;
    char disk[DISK_DIGITS + 1];
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    (void)old;
    if (new && disk_of_lease(object_read(new, &a), disk) &&
        (cache_index_count(c->leases, "disk", disk) > 1 ||
         !is_settled(c->volumes, new->name, disk) || !is_settled(c->members, new->name, disk)))
        controller_enqueue(c->unit.controller, disk);
}

static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct renames *c = unit;
    (void)old;
    if (new)
        lease_changed(c, NULL, cache_get(c->leases, "kube-node-lease", new->name));
}

static void located_changed(void *unit, struct object *old, struct object *new)
{
    struct renames *c = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    (void)old;
    if (new)
        lease_changed(c, NULL,
                      cache_get(c->leases, "kube-node-lease", node_of(object_read(new, &a))));
}

static int listen_to_located(struct ctl_unit *u, const char *path, struct cache **ret_cache)
{
    int rc = ctl_unit_listen(u, path, located_changed, ret_cache);
    if (rc == 0)
        rc = cache_index_add(*ret_cache, "only-node", index_node);
    if (rc == 0)
        rc = cache_index_add(*ret_cache, "no-disk", index_without_disk);
    return rc < 0 ? rc : cache_index_add(*ret_cache, "disk", index_disk);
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
        rc = cache_index_add(c->leases, "disk", index_lease);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/nodes", node_changed, &c->nodes);
    if (rc == 0)
        rc = listen_to_located(u, "/api/v1/persistentvolumes", &c->volumes);
    if (rc == 0)
        rc = ctl_unit_cache(u, REPLICATED_VOLUMES_PATH, &c->records);
    return rc < 0 ? rc : listen_to_located(u, MEMBERS, &c->members);
}
