/*
 * The cluster's part of a reset. Once a machine reports Leaving, it has recorded the reset on its
 * disk and terminated its pods. Then, in this order:
 *
 *   1. It waits while it has the last current copy of a replicated volume that it does not name.
 *   2. If it is the leader, it hands over leadership.
 *   3. Its Member is deleted, unless that would cost quorum: then the reset waits, or, if it is
 *      forced, leaves the Member.
 *   4. When the datastore has dropped the member, its Node is deleted.
 *
 * The machine erases itself when it sees the outcome (machine/agent/reset.h).
 */
#include <stdio.h>

#include "controlplane/controllers/nodes/maintenance.h"
#include "kube/machine_api/machine_power.h"

#define API "/apis/machine.keelson.dev/v1alpha1"

enum { POLL_MS = 500, QUORUM_POLL_MS = 5000, TRANSFERS_MAX = 10 };

struct resets {
    struct ctl_unit unit;
    struct cache *machines;
    struct ctl_maintenance maintenance;
    unsigned transfers; /* attempts; the controllers are restarted with each leadership */
    struct map told;
};

static const struct raft_member *find_replica(const struct ctl_replicas *r, struct str hex)
{
    const struct raft_members *members = r ? r->members(r->ctx) : NULL;
    for (uint32_t i = 0; members && i < members->count; i++) {
        char id[17];
        snprintf(id, sizeof id, "%016llx", (unsigned long long)members->at[i].id);
        if (str_is(hex, id))
            return &members->at[i];
    }
    return NULL;
}

/* The most advanced of the other connected voters, or 0. */
static uint64_t successor_of(const struct ctl_replicas *r, uint64_t leaving)
{
    const struct raft_members *members = r->members(r->ctx);
    uint64_t best = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t id = members->at[i].id;
        if (id == leaving || members->at[i].learner)
            continue;
        if (id != r->self(r->ctx) && !r->connected(r->ctx, id))
            continue;
        if (!best || r->match(r->ctx, id) > r->match(r->ctx, best))
            best = id;
    }
    return best;
}

static void block(struct resets *c, struct plan *p, const struct json *machine, const char *why,
                  const char *remedy)
{
    why = arena_printf(plan_arena(p),
                       "The reset is waiting: %s. To proceed anyway, request it again %s", why,
                       remedy);
    if (why)
        ctl_tell_once(&c->told, p, machine, "Warning", "ResetBlocked", "machine-reset-controller",
                      why);
    plan_requeue(p, QUORUM_POLL_MS);
}

/* True when the Node may be deleted. */
static bool remove_member(struct resets *c, struct plan *p, const struct json *machine)
{
    const struct ctl_replicas *r = c->unit.ctl->replicas;
    struct arena *a = plan_arena(p);
    const char *name = json_path_cstr(machine, "metadata.name");
    struct str id = json_path_str(machine, "spec.power.memberID");
    const struct raft_member *replica = find_replica(r, id);
    const struct maintenance m = ctl_maintenance_load(&c->maintenance, NULL, p);
    const bool force = json_path_bool(machine, "spec.power.force", false);
    const bool is_erasing = id.n && !replica; /* it has been removed */
    const char *why = maintenance_check_erasure(
        &m, &(struct maintenance_erasure){name, "", json_path(machine, "spec.power.eraseVolumes")});
    if (why && !is_erasing) {
        /* Its copies are down, so waiting repairs nothing. */
        block(c, p, machine, why,
              "with the names of the volumes to erase. To keep them, cancel it by deleting the "
              "NodeMachine");
        return false;
    }
    why = maintenance_check(&m, (struct maintenance_request){name, MAINTENANCE_REMOVAL, false});
    if (replica && why) {
        if (!force)
            block(c, p, machine, why, "with force");
        return force;
    }
    if (replica)
        plan_requeue(p, POLL_MS);
    const uint64_t successor = replica ? successor_of(r, replica->id) : 0;
    if (successor && replica->id == r->self(r->ctx) && c->transfers++ < TRANSFERS_MAX) {
        r->transfer(r->ctx, successor);
        return false;
    }
    const struct object *member = id.n ? cache_get(c->maintenance.members, "", name) : NULL;
    if (member && str_eq(json_path_str(object_json(member, a), "spec.id"), id)) {
        const char *path = arena_printf(a, API "/members/%s", name);
        if (path)
            plan_delete(p, path, member, NULL, c->maintenance.members);
        plan_barrier(p);
    }
    return !replica;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct resets *c = ctx;
    (void)err;
    const struct object *stored = cache_get(c->machines, "", key);
    const struct object *node = cache_get(c->maintenance.nodes, "", key);
    const struct json *machine = stored ? object_json(stored, a) : NULL;
    if (!cstr_eq(json_path_cstr(machine, "spec.power.action"), "Reset") ||
        !cstr_eq(machine_power_reported_phase(machine), "Leaving"))
        return a->failed ? -E_NOMEM : 0;
    const char *path = arena_printf(a, "/api/v1/nodes/%s", key);
    if (remove_member(c, p, machine) && path && node &&
        cstr_eq(node->uid, json_path_cstr(machine, "spec.power.nodeUID")))
        plan_delete(p, path, node, NULL, c->maintenance.nodes);
    return a->failed ? -E_NOMEM : 0;
}

static void machine_changed(void *unit, struct object *old, struct object *new)
{
    struct resets *c = unit;
    if (!new)
        map_remove(&c->told, str_of(old->uid));
    else if (object_mentions(new, STR("Leaving")))
        controller_enqueue(c->unit.controller, new->name);
}

static void done(struct ctl_unit *u)
{
    map_done(&((struct resets *)u)->told, NULL);
}

int machine_reset_start(struct ctl *ctl)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(ctl, sizeof(struct resets), "machine-reset", reconcile, &u);
    if (rc < 0)
        return rc;
    struct resets *c = (struct resets *)u;
    u->done = done;
    rc = ctl_unit_listen(u, API "/nodemachines", machine_changed, &c->machines);
    return rc < 0 ? rc : ctl_maintenance_init(&c->maintenance, u);
}
