/*
 * What must hold after every revision, read from the store of whichever plane applies it first.
 *
 * A controller answers for what it takes away itself. Once a node was given up, pods are lost
 * behind its back, and how many must stay is no longer checked.
 */
#include "planes.h"

#include <stdio.h>

enum { ARENA = 16 << 20, WEB_MOST = 5 };

struct change {
    struct world *world;
    struct store *store;
    int64_t revision;
    struct arena arena;
    const struct json *old, *new;
    struct json *found;
    struct str mentioning; /* if set, `stored` leaves out the objects without this text */
};

static struct json *tree_of(struct change *c, struct store_value *v)
{
    struct json *tree;
    return v && json_parse(&c->arena, store_value_text(v, &c->arena), NULL, &tree, NULL) == 0
               ? tree
               : NULL;
}

static bool collect(void *ctx, struct store_value *v)
{
    struct change *c = ctx;
    if (!c->mentioning.n || str_find(store_value_text(v, &c->arena), c->mentioning) >= 0)
        json_append(&c->arena, c->found, tree_of(c, v));
    return true;
}

/* The first of the objects whose keys begin so, as they were after the change. */
static const struct json *stored(struct change *c, const char *prefix)
{
    struct store_snapshot *snap;
    c->found = json_new(&c->arena, JSON_ARRAY);
    if (store_snapshot_take_at(c->store, STR(""), c->revision, &snap)) {
        fail(c->world, "revision %lld cannot be read", (long long)c->revision);
        return NULL;
    }
    store_snapshot_range(snap, str_of(prefix), str_of(arena_printf(&c->arena, "%s~", prefix)),
                         collect, c);
    store_snapshot_release(snap);
    return json_first(c->found);
}

static bool serves(const struct json *pod)
{
    return pod_is_ready(pod) && !json_path(pod, "metadata.deletionTimestamp");
}

static int serving(struct change *c, const char *name)
{
    int count = 0;
    for (const struct json *p = stored(c, arena_printf(&c->arena, "/core/pods/fleet/%s", name)); p;
         p = p->next)
        count += serves(p);
    return count;
}

static void check_loss(struct change *c, const char *app)
{
    static const struct {
        const char *app, *by;
        int least;
    } floors[] = {{"web", "maxUnavailable", 3},
                  {"agent", "maxUnavailable", WORKERS - 1},
                  {"quorum", "minAvailable", 2}};
    for (size_t i = 0; i < sizeof floors / sizeof floors[0]; i++)
        if (cstr_eq(app, floors[i].app) && serving(c, app) < floors[i].least)
            fail(c->world, "%s is down to %d pods: fewer than %s allows", app, serving(c, app),
                 floors[i].by);
    c->world->fleet.losses++;
}

static void check_pod(struct change *c)
{
    const struct json *pod = c->new ? c->new : c->old;
    const char *app = json_path_cstr(pod, "metadata.labels.app"),
               *name = json_path_cstr(pod, "metadata.name");
    int alike = 0;
    if (!c->old && cstr_eq(app, "agent"))
        for (const struct json *p = stored(c, "/core/pods/fleet/agent"); p; p = p->next)
            alike += json_equal(json_path(p, "spec.affinity"), json_path(pod, "spec.affinity"));
    if (alike > 1)
        fail(c->world, "%s is the second pod of its DaemonSet for a node", name);
    if (c->world->fleet.node_lost)
        return;
    if (serves(c->old) && !serves(c->new))
        check_loss(c, app);
    if (!c->old && cstr_eq(app, "db") && name[3] > '0' &&
        !serving(c, arena_printf(&c->arena, "db-%c", name[3] - 1)))
        fail(c->world, "%s is made before the pod before it is ready", name);
}

static void check_surge(struct change *c)
{
    int64_t sum = 0;
    if (json_path_i64(c->new, "spec.replicas", 0) <= json_path_i64(c->old, "spec.replicas", 0))
        return;
    for (const struct json *s = stored(c, "/apps/replicasets/fleet/"); s; s = s->next)
        sum += json_path_i64(s, "spec.replicas", 0);
    if (sum > WEB_MOST)
        fail(c->world, "web is up to %lld pods: more than maxSurge allows", (long long)sum);
}

static void check_job(struct change *c)
{
    int64_t now = json_path_i64(c->new, "status.succeeded", 0),
            before = json_path_i64(c->old, "status.succeeded", 0);
    if (c->new && (now > JOB_COMPLETIONS || now < before))
        fail(c->world, "%s counts %lld pods that succeeded, after %lld",
             json_path_cstr(c->new, "metadata.name"), (long long)now, (long long)before);
}

static void check_volume(struct change *c)
{
    const char *was = json_path_cstr(c->old, "spec.claimRef.uid"),
               *is = json_path_cstr(c->new, "spec.claimRef.uid");
    if (was[0] && is[0] && !cstr_eq(was, is))
        fail(c->world, "volume %s is bound to a second claim",
             json_path_cstr(c->new, "metadata.name"));
}

/* Empty once the pod has terminated. */
static struct str address_in_use(const struct json *pod)
{
    const struct str phase = json_path_str(pod, "status.phase");
    const bool terminated = str_is(phase, "Succeeded") || str_is(phase, "Failed");
    return terminated ? STR("") : json_path_str(pod, "status.podIP");
}

static void check_address(struct change *c)
{
    const struct str ip = address_in_use(c->new);
    int holders = 0;
    if (!ip.n || str_eq(ip, address_in_use(c->old)))
        return;
    c->mentioning = str_of(arena_printf(&c->arena, "\"" STR_FMT "\"", STR_ARG(ip)));
    for (const struct json *p = stored(c, "/core/pods/"); p; p = p->next)
        holders += str_eq(ip, address_in_use(p));
    c->mentioning = STR("");
    if (holders > 1)
        fail(c->world, "%d pods have the address " STR_FMT, holders, STR_ARG(ip));
}

/* A Node's new CIDR has the addresses of all its pods, and of no other pod. */
static void check_cidr(struct change *c)
{
    const char *node = json_path_cstr(c->new, "metadata.name"),
               *text = json_path_cstr(c->new, "spec.podCIDR");
    struct net_prefix cidr;
    struct net_addr addr;
    if (json_path(c->old, "spec.podCIDR") || net_prefix_parse(str_of(text), &cidr) < 0)
        return;
    for (const struct json *p = stored(c, "/core/pods/"); p; p = p->next) {
        const char *host = json_path_cstr(p, "spec.nodeName");
        if (net_addr_parse(address_in_use(p), false, &addr) == 0 &&
            net_prefix_contains(&cidr, &addr) != cstr_eq(host, node))
            fail(c->world, "%s gets %s while a pod on %s has %s", node, text, host,
                 json_path_cstr(p, "status.podIP"));
    }
}

static void note_node(struct change *c)
{
    c->world->fleet.node_lost |= !pod_is_ready(c->new); /* a node has the same condition */
}

/* Heartbeats, and events that expire. */
static bool is_routine(const struct change *c, struct str key, const struct store_event *e)
{
    if (str_starts(key, STR("/core/nodes/")))
        return pod_is_ready(c->new) &&
               json_equal(json_get(c->old, "spec"), json_get(c->new, "spec"));
    return str_find(key, STR("/leases/")) >= 0 ||
           (!e->value && str_find(key, STR("/events/")) >= 0);
}

static void on_change(void *ctx, const struct store_event *e)
{
    static const struct {
        const char *prefix;
        void (*check)(struct change *c);
        bool scrambled_too;
    } rules[] = {
        {"/core/pods/fleet/", check_pod, false}, {"/apps/replicasets/fleet/", check_surge, false},
        {"/batch/jobs/", check_job, true},       {"/core/persistentvolumes/", check_volume, true},
        {"/core/nodes/", note_node, true},       {"/core/nodes/", check_cidr, true},
        {"/core/pods/", check_address, true},
    };
    struct plane *p = ctx;
    struct world *w = p->world;
    struct change c = {.world = w, .store = p->store, .revision = e->revision};
    struct str key = store_value_key(e->value ? e->value : e->previous);
    arena_init(&c.arena, ARENA);
    if (sim.trace)
        printf("          revision %lld: " STR_FMT "%s\n", (long long)e->revision, STR_ARG(key),
               !e->value      ? " goes"
               : !e->previous ? " comes"
                              : "");
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (!str_starts(key, str_of(rules[i].prefix)) ||
            (w->fleet.scrambled && !rules[i].scrambled_too))
            continue;
        c.old = c.old ? c.old : tree_of(&c, e->previous);
        c.new = c.new ? c.new : tree_of(&c, e->value);
        rules[i].check(&c);
    }
    if (!is_routine(&c, key, e)) {
        w->written_ns = sim.now_ns;
        str_copy(w->written, sizeof w->written, key);
    }
    arena_done(&c.arena);
}

void check_revisions(struct plane *p)
{
    struct world *w = p->world;
    if (!p->store || store_revision(p->store) <= w->checked)
        return;
    if (store_changes(p->store, w->checked, on_change, p) && w->faults)
        w->fleet.node_lost = true; /* for all we know of the revisions that are gone */
    w->checked = store_revision(p->store);
}
