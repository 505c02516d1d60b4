/* See lock.h. */
#include "controlplane/api/machine/lock.h"

#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/machine/node_configuration.h"
#include "controlplane/api/machine/quorum.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"

#define LEASE_GROUP     "coordination.k8s.io"
#define LEASE_NAMESPACE "kube-system"
#define LEASE_NAME      "keelson-maintenance"
#define ACCOUNT(name)   "system:serviceaccount:kube-system:" name

/* ---- the state after the write ---- */

struct loader {
    struct write *w;
    struct maintenance *state;
    struct store_snapshot *snapshot;
    const struct json *written;
    void (*add)(struct maintenance *m, const struct json *object);
};

static bool has_node(const void *ctx, const char *name)
{
    const struct write *w = ctx;
    const struct str key = object_key_of(w->a, "", "nodes", STR(""), str_of(name));
    return key.p && store_get(w->api->store, key);
}

static bool load_object(void *ctx, struct store_value *v)
{
    struct loader *l = ctx;
    struct arena scratch CLEANUP_ARENA;
    struct json *object;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    if (str_eq(store_value_key(v), l->w->key))
        return true;
    int rc = json_parse_lazily(&scratch, store_value_text(v, &scratch), &object);
    if (rc == 0)
        l->add(l->state, object);
    l->w->a->failed |= rc < 0 || scratch.failed;
    return !l->w->a->failed;
}

static void load_range(struct loader *l, struct str from, struct str to,
                       void (*add)(struct maintenance *m, const struct json *object))
{
    l->add = add;
    store_snapshot_range(l->snapshot, from, to, load_object, l);
    if (l->written && str_starts(l->w->key, from))
        add(l->state, l->written);
}

#define RANGE(resource) \
    STR("/" MACHINE_GROUP "/" resource "/"), STR("/" MACHINE_GROUP "/" resource "0")

/* written: takes the place of the write's object; NULL: that is gone. */
static struct maintenance load(struct write *w, const struct json *written)
{
    const struct raft_members *members = store_members(w->api->store);
    struct maintenance m = {
        .arena = w->a, .now_ms = w->now_us / 1000, .has_node = has_node, .ctx = w};
    struct loader l = {.w = w, .state = &m, .written = written};
    for (const struct raft_member *r = members->at; r < members->at + members->count; r++)
        if (!r->learner)
            m.voters[m.voter_count++] = (struct maintenance_voter){
                .id = r->id, .connected = quorum_is_connected(w->api, r)};
    if (store_snapshot_take(w->api->store, &l.snapshot) < 0) {
        w->a->failed = true;
        return m;
    }
    load_range(&l, RANGE("members"), maintenance_add_member);
    load_range(&l, RANGE("nodemachines"), maintenance_add_machine);
    load_range(&l, RANGE("upgrades"), maintenance_add_upgrade);
    load_range(&l, RANGE("replicatedvolumes"), maintenance_add_volume);
    store_snapshot_release(l.snapshot);
    return m;
}

/* ---- the transaction ---- */

static void require_unchanged(struct write *w, struct str key)
{
    const struct store_value *v = key.p ? store_get(w->api->store, key) : NULL;
    if (!str_eq(key, w->key))
        write_compare(w, key, v ? v->mod_revision : 0);
}

/* Two writers leave the Lease alone: API servers of release 0.2.0, and the deletion of a Member,
 * which must work in a full store. */
static void require_same_voters(struct write *w, const struct maintenance *m)
{
    for (const struct maintenance_node *n = m->nodes; n; n = n->next)
        for (unsigned i = 0; i < m->voter_count; i++) {
            const struct str name = str_of(n->name);
            if (m->voters[i].id != n->member_id)
                continue;
            require_unchanged(w, object_key_of(w->a, MACHINE_GROUP, "members", STR(""), name));
            require_unchanged(w, object_key_of(w->a, MACHINE_GROUP, "nodemachines", STR(""), name));
        }
}

static struct json *new_lease(struct write *w, const char *holders)
{
    struct arena *a = w->a;
    const struct json *old =
        object_load_lazily(w->api, a, LEASE_GROUP, "leases", STR(LEASE_NAMESPACE), STR(LEASE_NAME));
    struct json *lease = json_new(a, JSON_OBJECT), *meta = json_object_at(a, lease, "metadata");
    struct json *spec = json_object_at(a, lease, "spec");
    char uid[37], now[TIME_TEXT];
    crypto_uuid(uid);
    time_format_micro(w->now_us, now);
    json_set_cstr(a, meta, "name", LEASE_NAME);
    json_set_cstr(a, meta, "namespace", LEASE_NAMESPACE);
    json_set_cstr(a, meta, "uid", old ? json_path_cstr(old, "metadata.uid") : uid);
    json_set_cstr(a, meta, "creationTimestamp",
                  old ? json_path_cstr(old, "metadata.creationTimestamp") : w->now);
    if (holders[0])
        json_set_cstr(a, spec, "holderIdentity", holders);
    json_set_cstr(a, spec, "renewTime", now);
    return lease;
}

static void replace_lease(struct write *w, const struct maintenance *m)
{
    const struct schema_resource *leases =
        schema_resource_find(STR(LEASE_GROUP), STR("v1"), STR("leases"));
    const struct str key = object_key(w->a, leases, STR(LEASE_NAMESPACE), STR(LEASE_NAME));
    struct json *lease = new_lease(w, maintenance_holders(m));
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (w->a->failed || object_encode(w->a, leases, lease, &text) < 0) {
        w->a->failed = true;
        return;
    }
    require_unchanged(w, key);
    write_put(w, key, arena_str(w->a, buf_str(&text)));
}

/* ---- requests ---- */

static const char *name_of(const struct json *object)
{
    return json_path_cstr(object, "metadata.name");
}

struct maintenance machine_lock_take(struct write *w)
{
    const struct maintenance m = load(w, w->object);
    require_same_voters(w, &m);
    replace_lease(w, &m);
    return m;
}

struct maintenance machine_lock_state(struct write *w)
{
    return load(w, NULL);
}

void machine_lock_refresh(struct write *w)
{
    const struct maintenance m = load(w, NULL);
    replace_lease(w, &m);
}

static int enforce(struct write *w, const struct maintenance *m, struct maintenance_request request)
{
    const char *why = maintenance_check(m, request), *user = w->r->user.name;
    if (why)
        why = arena_printf(w->a, "node %s: %s", request.node, why);
    if (w->a->failed)
        return fail_memory(w->r);
    if (!why)
        return 0;
    if (cstr_eq(user, ACCOUNT("upgrade-controller")) ||
        cstr_eq(user, ACCOUNT("configuration-controller")))
        return fail_conflict(w->r, w->resource, w->name, why);
    request_warn(w->r, "%s", why);
    return 0;
}

int machine_lock_commit_machine(struct write *w)
{
    const unsigned before = maintenance_causes_of(w->old, 0).held;
    const unsigned after = maintenance_causes_of(w->object, 0).held;
    const unsigned taken = w->subresource[0] ? 0 : after & ~before;
    if (before == after)
        return 0;
    const struct maintenance m = load(w, w->object);
    replace_lease(w, &m);
    if (!taken)
        return 0;
    const bool upgrade = taken & MAINTENANCE_UPGRADE;
    const struct maintenance_request request = {.node = name_of(w->object),
                                                .cause = upgrade ? MAINTENANCE_UPGRADE
                                                                 : MAINTENANCE_CONFIGURATION,
                                                .drained = upgrade};
    require_same_voters(w, &m);
    return enforce(w, &m, request);
}

/* An object with their names as keys. */
static struct json *holders_of(struct arena *a, const struct json *upgrade)
{
    struct json *names = json_new(a, JSON_OBJECT);
    for (const struct json *e = json_first(json_path(upgrade, "status.nodes")); e; e = e->next)
        if (maintenance_entry_holds(e))
            json_set_key(a, names, json_path_str(e, "name"), json_new_bool(a, true));
    return names;
}

int machine_lock_commit_upgrade(struct write *w)
{
    const struct json *before = holders_of(w->a, w->old), *after = holders_of(w->a, w->object);
    if (json_equal(before, after))
        return 0;
    const struct maintenance m = load(w, w->object);
    int rc = 0;
    require_same_voters(w, &m);
    replace_lease(w, &m);
    for (const struct json *n = json_first(after); n && rc == 0; n = n->next)
        if (!json_get_str(before, n->key))
            rc = enforce(w, &m, (struct maintenance_request){n->key.p, MAINTENANCE_UPGRADE, false});
    return rc;
}

void machine_lock_deleted(struct write *w)
{
    /* An update that removes the last finalizer may have added the Lease already. */
    w->compare_count = w->op_count = 0;
    if (maintenance_causes_of(w->old, 0).held || json_count(holders_of(w->a, w->old))) {
        const struct maintenance m = load(w, NULL);
        replace_lease(w, &m);
    }
}

/* A machine that is being reset erases itself once its Member or Node is gone. The controller
 * deletes those only if it may, or if the machine has begun. */
static const char *check_reset(struct write *w, const struct maintenance *m)
{
    const char *node = name_of(w->old);
    if (!(maintenance_find(m, node)->causes.down & MAINTENANCE_RESET) ||
        cstr_eq(w->r->user.name, ACCOUNT("machine-reset-controller")))
        return NULL;
    const struct json *machine =
        object_load(w->api, w->a, MACHINE_GROUP, "nodemachines", STR(""), w->name, NULL);
    const char *why = maintenance_check_erasure(
        m, &(struct maintenance_erasure){node, "", json_path(machine, "spec.power.eraseVolumes")});
    return why ? maintenance_message(m,
                                     "%s, which its reset would then erase: first cancel that by "
                                     "deleting the NodeMachine, or request it again with the names "
                                     "of the volumes to erase",
                                     why)
               : NULL;
}

int machine_lock_remove_member(struct write *w)
{
    const struct maintenance m = load(w, w->old);
    const char *why = maintenance_check(
        &m, (struct maintenance_request){name_of(w->old), MAINTENANCE_REMOVAL, false});
    why = why ? why : check_reset(w, &m);
    require_same_voters(w, &m);
    if (w->a->failed)
        return fail_memory(w->r);
    return why ? fail_conflict(w->r, w->resource, w->name, why) : 0;
}

static bool note_found(void *ctx, struct store_value *v)
{
    (void)v;
    *(bool *)ctx = true;
    return false;
}

int machine_lock_remove_node(struct write *w)
{
    bool has_volumes = false;
    if (node_configuration_each_stored(w->api, MACHINE_GROUP, "replicatedvolumes", note_found,
                                       &has_volumes) < 0)
        return fail_memory(w->r);
    if (!has_volumes)
        return 0;
    const struct maintenance m = load(w, NULL);
    const char *why = check_reset(w, &m), *last = maintenance_last_copies(&m, name_of(w->old));
    if (w->a->failed)
        return fail_memory(w->r);
    if (why)
        return fail_conflict(w->r, w->resource, w->name, why);
    if (last)
        request_warn(w->r,
                     "node %s: %s. The data stays on its disk, and no pod can use it until the "
                     "node has registered again",
                     name_of(w->old), last);
    return 0;
}
