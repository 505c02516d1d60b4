/* Where the copies of a replicated volume go, and how large they are. See local_int.h. */
#include "controlplane/controllers/volumes/local_int.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/volume_encryption.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/codec/node_selector.h"
#include "lib/codec/taint.h"

/* On a record: the nodes that could not create their copy of the new volume, as ",A,B,". */
#define FAILED_NODES "machine.keelson.dev/failed-nodes"

enum { MIN_VOTERS = 3 };

/* ---- the second node ---- */

enum obstacle { NOT_READY, NO_SUPPORT, TOPOLOGY, NO_DISK, NO_ROOM, ENCRYPTS, FAILED, OBSTACLES };

static const char *const obstacle_texts[OBSTACLES] = {
    [NOT_READY] = "not ready or cordoned",
    [NO_SUPPORT] = "on a release without replication",
    [TOPOLOGY] = "outside the class's allowedTopologies",
    [NO_DISK] = "without the class's data disk",
    [NO_ROOM] = "without enough free storage",
    [ENCRYPTS] = "only for encrypted volumes",
    [FAILED] = "unable to create the copy",
};

/* In the order of their weight. */
struct merits {
    bool runs_pod, has_sibling, other_zone;
    int64_t room_bytes;
};

struct search {
    struct local_task *d;
    const struct json *record, *class;
    const struct json *node; /* that has the other copy */
    const struct json *pod;  /* of the claim, or NULL */
    unsigned obstacles[OBSTACLES];
    const char *best;
    struct merits merits;
};

static struct str label_of(const struct json *node, const char *key)
{
    return json_str(json_get(json_path(node, "metadata.labels"), key));
}

static bool same_label(const struct json *a, const struct json *b, const char *key)
{
    return str_eq(label_of(a, key), label_of(b, key));
}

bool replica_pod_fits(const struct json *pod, const struct json *node)
{
    const struct json *labels = json_path(node, "metadata.labels");
    const struct json *required =
        json_path(pod, "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution");
    for (const struct json *m = json_first(json_path(pod, "spec.nodeSelector")); m; m = m->next)
        if (!json_equal(m, json_get_str(labels, m->key)))
            return false;
    return json_absent(required) ||
           node_selector_matches(required, json_path_cstr(node, "metadata.name"), labels);
}

static bool runs_pod(const struct search *s, const struct json *node)
{
    for (const struct json *t = json_first(json_path(node, "spec.taints")); t; t = t->next)
        if (!str_is(json_path_str(t, "effect"), "PreferNoSchedule") &&
            !taint_tolerated(json_path(s->pod, "spec.tolerations"), t))
            return false;
    return replica_pod_fits(s->pod, node) && same_label(s->node, node, "kubernetes.io/arch");
}

struct sibling_search {
    const struct local_task *d;
    bool found;
};

static bool check_sibling_record(void *ctx, struct object *o)
{
    struct sibling_search *s = ctx;
    s->found |= replicated_copy(object_read(o, s->d->a), str_of(s->d->node)) != NULL;
    return true;
}

static void check_sibling(void *ctx, const char *claim)
{
    struct sibling_search *s = ctx;
    if (!claim)
        return;
    s->found |= local_ledger_promises_node(&s->d->u->ledger, claim, s->d->node);
    cache_index_each(s->d->u->records, "claim", claim, check_sibling_record, s);
}

/* OBSTACLES: none, and d->pool is set. */
static enum obstacle find_obstacle(const struct search *s, struct local_task *d)
{
    const struct json *spec = json_get(s->record, "spec");
    const char *listed = arena_printf(d->a, ",%s,", d->node);
    if (!condition_is_true(d->object, "Ready") ||
        json_path_bool(d->object, "spec.unschedulable", false))
        return NOT_READY;
    if (!storage_node_replicates(d->object) || !storage_annotation(d->object, STORAGE_LOCAL_PATH).n)
        return NO_SUPPORT;
    if (!storage_class_allows(s->class, json_path(d->object, "metadata.labels")))
        return TOPOLOGY;
    if (listed && json_path_bool(spec, "new", false) &&
        str_find(storage_annotation(s->record, FAILED_NODES), str_of(listed)) >= 0)
        return FAILED;
    if (json_path(s->record, "metadata.uid") && !json_path_bool(spec, "encrypted", false) &&
        str_is(storage_annotation(d->object, STORAGE_NODE_ENCRYPTS), "true"))
        return ENCRYPTS;
    if (!local_pool_named(d, json_path_str(spec, "disk")))
        return NO_DISK;
    return local_left_in(&d->pool) < replicated_copy_bytes(json_path_i64(spec, "deviceBytes", 0))
               ? NO_ROOM
               : OBSTACLES;
}

static bool is_better(const struct merits *a, const char *name, const struct search *s)
{
    const struct merits *b = &s->merits;
    if (a->runs_pod != b->runs_pod)
        return a->runs_pod;
    if (a->has_sibling != b->has_sibling)
        return a->has_sibling;
    if (a->other_zone != b->other_zone)
        return a->other_zone;
    if (a->room_bytes != b->room_bytes)
        return a->room_bytes > b->room_bytes;
    return strcmp(name, s->best) < 0;
}

static bool consider(void *ctx, struct object *o)
{
    struct search *s = ctx;
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    struct local_task d = *s->d;
    if (replicated_copy(s->record, str_of(o->name)))
        return true;
    d.a = &scratch;
    local_read_node(&d, o->name);
    const enum obstacle obstacle = find_obstacle(s, &d);
    if (obstacle != OBSTACLES) {
        s->obstacles[obstacle]++;
    } else {
        struct sibling_search siblings = {.d = &d};
        storage_index_pod_claims(s->pod, check_sibling, &siblings);
        const struct merits merits = {runs_pod(s, d.object), siblings.found,
                                      !same_label(s->node, d.object, "topology.kubernetes.io/zone"),
                                      local_left_in(&d.pool)};
        if (!s->best || is_better(&merits, o->name, s)) {
            s->best = o->name;
            s->merits = merits;
        }
    }
    s->d->a->failed |= scratch.failed;
    return true;
}

static bool take_pod(void *ctx, struct object *o)
{
    struct search *s = ctx;
    s->pod = object_json(o, s->d->a);
    return !ctl_pod_active(s->pod);
}

static const char *explain(const struct search *s)
{
    const char *text = "";
    for (size_t i = 0; text && i < OBSTACLES; i++)
        if (s->obstacles[i])
            text = arena_printf(s->d->a, "%s%s%u %s", text, text[0] ? ", " : "", s->obstacles[i],
                                obstacle_texts[i]);
    if (text && !text[0])
        return "the cluster has no other node for the second copy: add one";
    text = text ? arena_printf(s->d->a, "no other node can hold the second copy (%s)", text) : NULL;
    return text ? text : "out of memory";
}

static void add_copy(struct local_task *d, struct json *record)
{
    struct json *spec = json_get(record, "spec");
    struct json *copy =
        json_append(d->a, json_array_at(d->a, spec, "copies"), json_new(d->a, JSON_OBJECT));
    if (d->pool.disk.id.n)
        json_set_str(d->a, copy, "diskID", d->pool.disk.id);
    json_set_cstr(d->a, copy, "node", d->node);
}

static void promise_copy(struct local_task *d, const struct json *record)
{
    const int64_t bytes = replicated_copy_bytes(json_path_i64(record, "spec.deviceBytes", 0));
    local_promise(d, json_path_cstr(record, "metadata.name"), bytes, bytes);
}

void replica_set_peer(struct local_task *d, struct json *record, const char *node)
{
    struct json *spec = json_get(record, "spec"), *copies = json_get(spec, "copies");
    if (json_count(copies) > 1)
        json_remove_at(copies, str_is(json_path_str(json_first(copies), "node"), node));
    add_copy(d, record);
    promise_copy(d, record);
    json_set_cstr(d->a, spec, "primary", node);
    json_remove(spec, "promote");
}

const char *replica_choose_peer(struct local_task *d, struct json *record, const struct json *class,
                                const char *node)
{
    struct search s = {.d = d,
                       .record = record,
                       .class = class,
                       .node = object_json(cache_get(d->u->nodes, "", node), d->a)};
    const struct str former = replicated_peer(record, str_of(node));
    const struct str failed = storage_annotation(record, FAILED_NODES);
    const char *claim = arena_printf(d->a, "%s/%s", json_path_cstr(record, "spec.claim.namespace"),
                                     json_path_cstr(record, "spec.claim.name"));
    cache_index_each(d->u->pods, "claim", claim ? claim : "", take_pod, &s);
    cache_each(d->u->nodes, consider, &s);
    if (!s.best) {
        local_wait_for_node(d, LOCAL_ANY_NODE);
        return explain(&s);
    }
    const char *list =
        arena_printf(d->a, "%s" STR_FMT ",", failed.n ? failed.p : ",", STR_ARG(former));
    if (list && former.n && json_path_bool(record, "spec.new", false))
        json_set_cstr(d->a, json_object_at(d->a, json_get(record, "metadata"), "annotations"),
                      FAILED_NODES, list);
    local_read_node(d, s.best);
    local_pool_named(d, json_path_str(record, "spec.disk"));
    replica_set_peer(d, record, node);
    return NULL;
}

/* ---- records ---- */

/* It begins anywhere, so that a port is not used again at once. Returns why there is none. */
static const char *choose_port(struct local_task *d, struct json *record)
{
    const int64_t wanted = json_path_i64(record, "spec.port", 0) - REPLICA_FIRST_PORT;
    const uint64_t first =
        wanted >= 0 ? (uint64_t)wanted : str_hash_stable(json_path_str(record, "metadata.name"));
    char text[sizeof "65535"];
    for (uint64_t i = 0; i < REPLICA_PORTS; i++) {
        d->port = REPLICA_FIRST_PORT + (int64_t)((first % REPLICA_PORTS + i) % REPLICA_PORTS);
        STR_MUST_FORMAT(text, sizeof text, "%d", (int)d->port);
        if (!cache_index_count(d->u->records, "port", text) &&
            !local_ledger_promises_port(&d->u->ledger, d->port)) {
            json_set_i64(d->a, json_get(record, "spec"), "port", d->port);
            return NULL;
        }
    }
    local_wait_for_node(d, LOCAL_ANY_NODE);
    return "the cluster has 1000 replicated volumes, which is the limit: delete one";
}

/* d->pool is the place of the first copy. Returns why there is no second. */
static const char *place(struct local_task *d, struct json *record, const struct json *class)
{
    struct local_task other = *d;
    struct json *spec = json_get(record, "spec");
    json_set_i64(d->a, spec, "deviceBytes",
                 replicated_device_bytes(json_path_i64(spec, "sizeBytes", 0)));
    add_copy(d, record);
    const char *why = replica_choose_peer(&other, record, class, d->node);
    if (why)
        return why;
    promise_copy(d, record);
    if (json_path_bool(spec, "new", false) &&
        str_is(storage_annotation(other.object, STORAGE_NODE_ENCRYPTS), "true"))
        json_set_bool(d->a, spec, "encrypted", true);
    return NULL;
}

static struct json *new_record(struct local_task *d, const char *name, int64_t size_bytes,
                               struct str disk, bool encrypted)
{
    struct json *record = replica_new_record(d->a, name), *spec = json_get(record, "spec");
    json_set_i64(d->a, spec, "sizeBytes", size_bytes);
    if (disk.n)
        json_set_str(d->a, spec, "disk", disk);
    if (encrypted)
        json_set_bool(d->a, spec, "encrypted", true);
    return record;
}

static void warn_of_quorum(struct local_task *d, const struct json *claim,
                           const struct json *record)
{
    const struct ctl_replicas *replicas = d->u->unit.ctl->replicas;
    const struct raft_members *members = replicas ? replicas->members(replicas->ctx) : NULL;
    size_t voters = 0;
    for (size_t i = 0; members && i < members->count; i++)
        voters += !members->at[i].learner;
    for (const struct json *c = json_first(json_path(record, "spec.copies"));
         c && members && voters < MIN_VOTERS; c = c->next) {
        const char *name = json_path_cstr(c, "node");
        const struct json *node = object_json(cache_get(d->u->nodes, "", name), d->a);
        if (!json_get(json_path(node, "metadata.labels"), "node-role.kubernetes.io/control-plane"))
            continue;
        plan_event(d->p, claim, "Warning", "ManualFailover", STORAGE_LOCAL,
                   arena_printf(d->a,
                                "The cluster loses its quorum with node %s, which has a copy, so "
                                "the volume then needs manual steps. Automatic failover requires "
                                "three control plane nodes.",
                                name));
        return;
    }
}

void replica_provision(struct local_task *d, const struct json *claim, const struct json *class,
                       const char *name)
{
    struct json *record = object_json(cache_get(d->u->records, "", name), d->a);
    if (record && (json_path(record, "metadata.deletionTimestamp") ||
                   json_path_str(record, "spec.deletion").n))
        return; /* its removal brings the claim back */
    if (!record) {
        record = new_record(d, name, storage_claim_size(claim), storage_disk_name_of_class(class),
                            local_is_encrypted(d, claim, class));
        json_set_bool(d->a, json_get(record, "spec"), "new", true);
        replica_set_claim(d->a, record, json_path_str(claim, "metadata.namespace"),
                          json_path_str(claim, "metadata.name"));
        const char *why = choose_port(d, record);
        if (why || (why = place(d, record, class))) {
            local_tell(d, claim, "Warning", "ProvisioningFailed", why);
            return;
        }
        plan_create(d->p, REPLICATED_VOLUMES_PATH, record, d->u->records, PLAN_TOLERATE_NOTHING);
        plan_event_failed(d->p, claim, "ProvisioningFailed", STORAGE_LOCAL,
                          "cannot create the ReplicatedVolume");
        plan_barrier(d->p);
    }
    if (json_path_bool(record, "spec.new", false) ||
        !json_path_bool(record, "spec.encrypted", false))
        replica_create_secret(d, name);
    plan_barrier(d->p);
    struct json *volume = local_new_volume(d, claim, class, name);
    local_annotate(d, volume, STORAGE_REPLICATED, STR("true"));
    local_annotate(d, volume, STORAGE_ENCRYPTED,
                   json_path_bool(record, "spec.encrypted", false) ? STR("true") : STR(""));
    json_set_path(
        d->a, volume, "spec.local.path",
        json_new_cstr(d->a, replicated_path(d->a, str_of(name),
                                            storage_annotation(d->object, STORAGE_LOCAL_PATH))));
    replica_describe_volume(d, volume, record);
    local_create_volume(d, claim, volume);
    warn_of_quorum(d, claim, record);
}

/* Without `new`, the nodes neither format nor trust anything. Without a placement, as after an
 * undelete, the label names the node that has the data. */
void replica_recreate(struct local_task *d, const struct json *volume)
{
    const struct json *class = object_json(
        cache_get(d->u->classes, "", json_path_cstr(volume, "spec.storageClassName")), d->a);
    const struct json *placement = storage_placement(d->a, volume);
    const struct str disk = placement ? json_path_str(placement, "disk")
                            : class   ? storage_disk_name_of_class(class)
                                      : label_of(volume, STORAGE_DISK_LABEL);
    struct json *record =
        new_record(d, json_path_cstr(volume, "metadata.name"), storage_volume_size(volume), disk,
                   storage_is_encrypted(volume));
    struct json *spec = json_get(record, "spec");
    replica_set_claim(d->a, record, json_path_str(volume, "spec.claimRef.namespace"),
                      json_path_str(volume, "spec.claimRef.name"));
    for (const struct json *m = json_first(placement); m; m = m->next)
        json_set_key(d->a, spec, m->key, json_clone(d->a, m));
    local_read_node(d, storage_node_of_volume(volume));
    const char *why = choose_port(d, record);
    if (!why && placement) {
        local_promise(d, json_path_cstr(volume, "metadata.name"), 0, 0); /* of the port */
    } else if (!why && !local_pool_named(d, disk)) {
        why = "its data disk is not ready";
        local_wait_for_node(d, d->node);
    } else if (!why) {
        why = place(d, record, class);
    }
    if (replicated_copy(record, str_of(d->node)))
        json_set_cstr(d->a, spec, "primary", d->node);
    if (why)
        local_tell(d, volume, "Warning", "FailedSync",
                   arena_printf(d->a, "cannot create its ReplicatedVolume: %s", why));
    else
        plan_create(d->p, REPLICATED_VOLUMES_PATH, record, d->u->records, PLAN_TOLERATE_EXISTS);
}

/* ---- sizes ---- */

/* A deleted node's successor is chosen for the new size. */
const char *replica_grow(struct local_task *d, struct json *record, int64_t device_bytes)
{
    struct json *spec = json_get(record, "spec");
    const int64_t bytes = replicated_copy_bytes(device_bytes);
    const int64_t more = bytes - replicated_copy_bytes(json_path_i64(spec, "deviceBytes", 0));
    struct local_task nodes[2] = {*d, *d}, *n = nodes;
    if (more <= 0)
        return NULL;
    for (const struct json *c = json_first(json_get(spec, "copies")); c; c = c->next, n++) {
        ASSERT(n < nodes + 2);
        local_read_node(n, json_path_cstr(c, "node"));
        const struct local_pool *pool = local_pool_of(n, json_path_str(c, "diskID"));
        if (!n->object || (pool && more <= local_left_in(pool)))
            continue;
        local_wait_for_node(d, LOCAL_ANY_NODE);
        const char *why =
            pool
                ? arena_printf(d->a, "node %s has %s left for volumes, but its copy needs %s more",
                               n->node, local_amount(d, local_left_in(pool)), local_amount(d, more))
                : arena_printf(d->a, "the volume's data disk is not ready on node %s", n->node);
        return why ? why : "out of memory";
    }
    while (n-- > nodes)
        if (n->object)
            local_promise(n, json_path_cstr(record, "metadata.name"), more, bytes);
    json_set_i64(d->a, spec, "deviceBytes", device_bytes);
    return NULL;
}
