/*
 * Pods come and go, nodes fail and return, the attacher fails, and leaders change while former ones
 * keep running on stale caches. At every revision of the store:
 *
 *  - a ReadWriteOnce volume has at most one VolumeAttachment, and is published to at most one node;
 *  - no detach begins while a healthy node has the volume mounted.
 *
 * Once the faults end, every volume that is needed is mounted, nothing else is attached, and the
 * controller writes nothing. SEED=N replays one seed, and SEEDS=N runs more.
 */
#include "attach_world.h"

#include <stdlib.h>

#include "controlplane/api/object.h"

enum { NODES = 3, HANDLES = 3, EXCLUSIVE_HANDLES = 2, CLAIMS = 4, POD_SLOTS = 5, STEPS = 3000 };

static const char *const nodes[NODES] = {"n0", "n1", "n2"};
static const char *const handles[HANDLES] = {"h0", "h1", "h2"}; /* claim N has N % HANDLES */

static struct model {
    uint64_t seed;
    struct pod {
        bool exists;
        unsigned node, handle;
    } pods[POD_SLOTS];
    enum { UP, UNREACHABLE, DELETED } node[NODES];
    struct volume {
        bool needed; /* as the kubelet last saw it */
        bool in_use, mounted, published, has_attachment;
    } volumes[NODES][HANDLES];
} m;

static struct {
    size_t mounts, forced, late_writes, refused_creates, refused_deletes;
} totals;

#define CHECK(condition, what)                                                               \
    do {                                                                                     \
        if (!(condition))                                                                    \
            fail_msg("%s at tick %lld; replay with SEED=%llu", what, (long long)world.ticks, \
                     (unsigned long long)m.seed);                                            \
    } while (0)

static unsigned below(unsigned n)
{
    return (unsigned)prng_below(&world.prng, n);
}

static bool needed(unsigned node, unsigned handle)
{
    for (const struct pod *p = m.pods; p < m.pods + POD_SLOTS; p++)
        if (p->exists && p->node == node && p->handle == handle)
            return true;
    return false;
}

/* ---- invariants ---- */

static void check_exclusive(void)
{
    for (unsigned h = 0; h < EXCLUSIVE_HANDLES; h++) {
        unsigned attachments = 0, published = 0;
        for (unsigned n = 0; n < NODES; n++) {
            attachments += m.volumes[n][h].has_attachment;
            published += m.volumes[n][h].published;
        }
        CHECK(attachments <= 1 && published <= 1, "a volume is attached to two nodes");
    }
}

static bool is_deleting(const struct store_value *v)
{
    return !v || str_find(store_value_bytes(v), STR("\"deletionTimestamp\"")) >= 0;
}

static void attachment_changed(void *ctx, const struct store_event *e)
{
    struct arena a CLEANUP_ARENA;
    struct json *o;
    (void)ctx;
    arena_init(&a, 1 << 20);
    assert_int_equal(
        json_parse(&a, store_value_bytes(e->value ? e->value : e->previous), NULL, &o, NULL), 0);
    struct str name = json_path_str(o, "spec.nodeName");
    unsigned claim = (unsigned)atoi(json_path_cstr(o, "spec.source.persistentVolumeName") + 1);
    struct volume *v = &m.volumes[atoi(name.p + 1)][claim % HANDLES];
    v->has_attachment = e->value;
    check_exclusive();
    if (!is_deleting(e->value) || is_deleting(e->previous) || !v->mounted)
        return;
    const struct json *node = object_load(world.api->api, &a, "", "nodes", STR(""), name, NULL);
    CHECK(!attachment_node_ready(node) || attachment_node_out_of_service(node),
          "a volume is detached from a healthy node that has it mounted");
    totals.forced++;
    v->mounted = false;
}

/* ---- actors ---- */

static void user_step(void)
{
    unsigned slot = below(POD_SLOTS), claim = below(CLAIMS);
    struct pod *p = &m.pods[slot];
    if (p->exists) {
        pod_delete(text("p%u", slot));
        p->exists = false;
        return;
    }
    *p = (struct pod){true, below(NODES), claim % HANDLES};
    pod_create(text("p%u", slot), nodes[p->node], text("c%u", claim));
}

static void kubelet_step(unsigned n, unsigned h)
{
    struct volume *v = &m.volumes[n][h];
    if (m.node[n] != UP)
        return;
    if (!world.fault_percent || below(2))
        v->needed = needed(n, h);
    if (!v->needed && v->mounted) {
        v->mounted = false;
    } else if (v->needed != v->in_use) {
        node_set_in_use(nodes[n], handles[h], v->needed);
        v->in_use = v->needed;
    } else if (v->needed && !v->mounted && node_lists(nodes[n], handles[h])) {
        const struct json *o = get(attachment_path(nodes[n], handles[h]));
        v->mounted = json_path_bool(o, "status.attached", false) &&
                     !json_path(o, "metadata.deletionTimestamp");
        CHECK(!v->mounted || v->published, "a volume is mounted without being published");
        totals.mounts += v->mounted;
    }
}

/* A call that reports an error may have had its effect. */
static void attacher_step(unsigned n, unsigned h)
{
    struct volume *v = &m.volumes[n][h];
    const char *path = attachment_path(nodes[n], handles[h]), *status = text("%s/status", path);
    const struct json *o = v->has_attachment ? get(path) : NULL;
    bool fails = below(100) < world.fault_percent, has_effect = !fails || below(2);
    if (!o)
        return;
    if (json_path(o, "metadata.deletionTimestamp")) {
        v->published &= !has_effect;
        request("PATCH", fails ? status : path,
                fails ? "{'status':{'detachError':{'message':'timeout'}}}"
                      : "{'metadata':{'finalizers':null}}");
    } else if (!json_path(o, "metadata.finalizers")) {
        request("PATCH", path, "{'metadata':{'finalizers':['example.com/attacher']}}");
    } else if (!json_path_bool(o, "status.attached", false)) {
        v->published |= has_effect;
        check_exclusive();
        request("PATCH", status,
                fails ? "{'status':{'attachError':{'message':'timeout'}}}"
                      : "{'status':{'attached':true,'attachError':null}}");
    }
}

/* A kubelet that registers again has lost its mounts. */
static void node_returns(unsigned n)
{
    if (m.node[n] == DELETED) {
        for (struct volume *v = m.volumes[n]; v < m.volumes[n] + HANDLES; v++)
            v->mounted = v->in_use = false;
        node_create(nodes[n]);
    }
    node_set_out_of_service(nodes[n], false);
    node_set_ready(nodes[n], true);
    m.node[n] = UP;
}

static void node_step(unsigned n)
{
    unsigned choice = below(5);
    if (m.node[n] == UP && choice < 2) {
        node_set_ready(nodes[n], false);
        m.node[n] = UNREACHABLE;
    } else if (m.node[n] == UNREACHABLE && choice == 0) {
        expect(request("DELETE", text("/api/v1/nodes/%s", nodes[n]), NULL), 200);
        m.node[n] = DELETED;
    } else if (m.node[n] == UNREACHABLE && choice == 1) {
        node_set_out_of_service(nodes[n], true);
    } else if (m.node[n] != UP) {
        node_returns(n);
    }
}

static void step(void)
{
    unsigned choice = below(1000), n = below(NODES), slot = below(LEADERS);
    if (choice < 5)
        leader_start(slot);
    else if (choice < 8 && world.leaders[!slot].caches)
        leader_stop(slot);
    else if (choice < 20)
        node_step(n);
    else if (choice < 45)
        user_step();
    for (unsigned h = 0; h < HANDLES; h++) {
        if (below(2))
            kubelet_step(n, h);
        if (below(2))
            attacher_step(n, h);
    }
    world_tick(below(150) ? 20 : 4 * MINUTE_MS);
}

/* ---- the end ---- */

static void converge(void)
{
    world.fault_percent = 0;
    if (world.leaders[0].caches)
        leader_stop(1);
    for (unsigned n = 0; n < NODES; n++)
        node_returns(n);
    for (int round = 0; round < 20; round++) {
        for (unsigned i = 0; i < NODES * HANDLES; i++) {
            kubelet_step(i % NODES, i / NODES);
            attacher_step(i % NODES, i / NODES);
        }
        world_settle(5000);
    }
}

static void check_converged(void)
{
    for (unsigned h = 0; h < HANDLES; h++) {
        unsigned needing = 0, mounting = 0;
        for (unsigned n = 0; n < NODES; n++) {
            const struct volume *v = &m.volumes[n][h];
            needing += needed(n, h);
            mounting += v->mounted;
            CHECK(v->mounted == v->has_attachment && v->mounted == v->published &&
                      v->mounted == node_lists(nodes[n], handles[h]),
                  "an attachment or a list entry is left over or missing");
        }
        CHECK(mounting == (h < EXCLUSIVE_HANDLES ? needing > 0 : needing), "a pod waits for ever");
    }
    leader_stop(1);
    leader_start(0);
    int64_t revision = 0;
    for (int i = 0; i < 2; i++) { /* the events of a new leader come first */
        revision = store_revision(world.api->node.store);
        world_settle(i * 7 * MINUTE_MS);
    }
    CHECK(revision == store_revision(world.api->node.store), "the controller keeps writing");
}

static void run(uint64_t seed)
{
    struct store_watch *watch;
    m = (struct model){.seed = seed};
    world_begin(seed);
    struct store *store = world.api->node.store;
    assert_int_equal(store_watch_new(store, STR("/storage.k8s.io/volumeattachments/"),
                                     store_revision(store), attachment_changed, NULL, &watch),
                     0);
    for (unsigned n = 0; n < NODES; n++)
        node_create(nodes[n]);
    for (unsigned c = 0; c < CLAIMS; c++)
        volume_create(text("c%u", c), handles[c % HANDLES],
                      c % HANDLES < EXCLUSIVE_HANDLES ? "ReadWriteOnce" : "ReadWriteMany");
    world.fault_percent = 5 + below(15);
    for (int i = 0; i < STEPS; i++)
        step();
    converge();
    check_converged();
    totals.late_writes += world.late_writes;
    totals.refused_creates += world.refused_creates;
    totals.refused_deletes += world.refused_deletes;
    store_watch_free(watch);
    world_end();
}

static void a_volume_is_never_attached_to_two_nodes(void **state)
{
    const char *one = getenv("SEED"), *count = getenv("SEEDS");
    (void)state;
    if (one) {
        run(strtoull(one, NULL, 10));
        return;
    }
    for (uint64_t seed = 1; seed <= (count ? strtoull(count, NULL, 10) : 12); seed++)
        run(seed);
    print_message("%zu mounts, %zu forced detaches, %zu late writes, %zu creates and %zu deletes "
                  "refused\n",
                  totals.mounts, totals.forced, totals.late_writes, totals.refused_creates,
                  totals.refused_deletes);
    assert_true(totals.mounts && totals.forced && totals.late_writes && totals.refused_creates &&
                totals.refused_deletes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_volume_is_never_attached_to_two_nodes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
