/* See maintenance.h. */
#include "controlplane/controllers/nodes/maintenance.h"

#include "kube/volume/replicated.h"
#include "lib/base/limits.h"

#define API      "/apis/machine.keelson.dev/v1alpha1/"
#define INDEX    "maintenance"
#define RELEVANT "relevant"

struct loader {
    struct maintenance *state;
    void (*add)(struct maintenance *m, const struct json *object);
};

static bool load_object(void *ctx, struct object *o)
{
    const struct loader *l = ctx;
    struct arena scratch CLEANUP_ARENA;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    l->add(l->state, object_json(o, &scratch));
    l->state->arena->failed |= scratch.failed;
    return !scratch.failed;
}

static bool has_node(const void *nodes, const char *name)
{
    return cache_get(nodes, "", name) != NULL;
}

void ctl_maintenance_add_voters(struct maintenance *m, const struct ctl_replicas *r)
{
    const struct raft_members *members = r->members(r->ctx);
    for (const struct raft_member *v = members->at; v < members->at + members->count; v++) {
        const bool self = v->id == r->self(r->ctx);
        if (!v->learner)
            m->voters[m->voter_count++] =
                (struct maintenance_voter){.id = v->id,
                                           .connected = self || r->connected(r->ctx, v->id),
                                           .lagging = !self && !r->caught_up(r->ctx, v->id)};
    }
}

struct maintenance ctl_maintenance_load(const struct ctl_maintenance *c,
                                        const struct cache *upgrades, struct plan *p)
{
    struct maintenance m = {.arena = plan_arena(p),
                            .now_ms = plan_now_s(p) * 1000,
                            .has_node = has_node,
                            .ctx = c->nodes};
    if (c->ctl->replicas)
        ctl_maintenance_add_voters(&m, c->ctl->replicas);
    cache_each(c->members, load_object, &(struct loader){&m, maintenance_add_member});
    cache_index_each(c->machines, INDEX, RELEVANT, load_object,
                     &(struct loader){&m, maintenance_add_machine});
    cache_each(c->volumes, load_object, &(struct loader){&m, maintenance_add_volume});
    if (upgrades)
        cache_each(upgrades, load_object, &(struct loader){&m, maintenance_add_upgrade});
    return m;
}

static void index_machine(const struct json *machine, void (*emit)(void *, const char *), void *arg)
{
    if (json_path_bool(machine, "status.controlPlane", false) ||
        maintenance_causes_of(machine, 0).down)
        emit(arg, RELEVANT);
}

int ctl_maintenance_init(struct ctl_maintenance *c, struct ctl_unit *u)
{
    int rc;
    c->ctl = u->ctl;
    if ((rc = ctl_unit_cache(u, "/api/v1/nodes", &c->nodes)) < 0 ||
        (rc = ctl_unit_cache(u, API "nodemachines", &c->machines)) < 0 ||
        (rc = ctl_unit_cache(u, API "members", &c->members)) < 0 ||
        (rc = ctl_unit_cache(u, REPLICATED_VOLUMES_PATH, &c->volumes)) < 0)
        return rc;
    return cache_index_add(c->machines, INDEX, index_machine);
}
