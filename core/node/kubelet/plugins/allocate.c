/*
 * Allocation of device plugin devices to a pod's containers, one container and resource at a time:
 *
 *   choose, and note the choice -> GetPreferredAllocation, which may replace it -> Allocate
 *
 * A resource serves one pod at a time. What an init container had goes to the containers after it.
 * A pod waits for a plugin that is away, as all are after a boot, and keeps its devices.
 */
#include "kube/dra/devices.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/quantity.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/cdi.h"
#include "node/kubelet/plugins/plugins_int.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/resources/topology_manager.h"
#include "node/kubelet/status/events.h"

enum { RESPONSE_S = 120, MESSAGE_BYTES = 4 * 1024 * 1024 };

static void reject(struct pod *p, const char *why)
{
    struct err text;
    if (!p || p->state != POD_PREPARING)
        return;
    err_set(&text, E_UNAVAILABLE,
            "Pod was rejected: Allocate failed due to %s, which is unexpected", why);
    events_pod(p, NULL, "Warning", "UnexpectedAdmissionError", "%s", text.text);
    pod_fail(p, "UnexpectedAdmissionError", text.text);
}

static bool is_of(const struct json *record, const struct resource *r)
{
    return cstr_eq(json_path_cstr(record, "resource"), r->name);
}

/* ---- choosing ---- */

enum use { FREE, REUSABLE, TAKEN }; /* the later one wins */

struct choice {
    uint8_t *uses; /* by the device's index */
    bool soon;     /* a pod that has some is on its way out */
};

/* What is left for a container of this pod; its own record, if it has one, does not count. */
static bool snapshot(struct plugins *pl, struct arena *a, const struct resource *r, const char *uid,
                     const struct json *own, struct choice *c)
{
    *c = (struct choice){.uses = arena_zalloc(a, r->device_count + 1)};
    if (!c->uses)
        return false;
    for (size_t i = 0; i < r->device_count; i++)
        c->uses[i] = r->devices[i].healthy ? FREE : TAKEN;
    for (const struct json *pod = json_first(json_get(pl->checkpoint, "devices")); pod;
         pod = pod->next) {
        const struct pod *holder = pods_get(pl->node, pod->key.p);
        for (const struct json *record = json_first(pod); record; record = record->next) {
            if (record == own || !is_of(record, r))
                continue;
            uint8_t use =
                str_is(pod->key, uid) && json_path_bool(record, "init", false) ? REUSABLE : TAKEN;
            c->soon |= !holder || holder->api_gone || holder->state >= POD_STOPPING;
            for (const struct json *id = json_first(json_get(record, "ids")); id; id = id->next) {
                const struct device *d = resource_device(r, json_str(id));
                if (d && c->uses[d - r->devices] < use)
                    c->uses[d - r->devices] = use;
            }
        }
    }
    return true;
}

static bool lies_on(const struct device *d, unsigned nodes)
{
    struct str rest = d->topology, node;
    while (proto_next(&rest, 1, &node))
        if (proto_u64(node, 1) < MACHINE_NODES && nodes >> proto_u64(node, 1) & 1)
            return true;
    return !proto_has(d->topology, 1);
}

/* c NULL: as if all were free. */
static int64_t left_on(const struct resource *r, const struct choice *c, unsigned nodes)
{
    int64_t left = 0;
    for (size_t i = 0; i < r->device_count; i++)
        left += (!c || c->uses[i] != TAKEN) && lies_on(&r->devices[i], nodes);
    return left;
}

/* Leaves only those on the container's NUMA nodes, if they are enough. */
static void keep_near(const struct resource *r, struct choice *c, const struct container *container,
                      int64_t wanted)
{
    const struct assignment *g = container ? topology_assignment(container) : NULL;
    if (!g || left_on(r, c, g->nodes) < wanted)
        return;
    for (size_t i = 0; i < r->device_count; i++)
        if (!lies_on(&r->devices[i], g->nodes))
            c->uses[i] = TAKEN;
}

static const struct json *record_of(const struct container *c, const struct resource *r)
{
    const struct json *record =
        json_first(checkpoint_of(c->pod->node->plugins, "devices", c->pod->uid));
    while (record && !(is_of(record, r) && cstr_eq(json_path_cstr(record, "container"), c->name)))
        record = record->next;
    return record;
}

/* What the pod's containers that are placed on these nodes, and `also`, have yet to choose. */
static int64_t promised(struct arena *a, const struct pod *p, const struct resource *r,
                        unsigned nodes, const struct container *also)
{
    const struct json *spec = NULL;
    int64_t sum = 0;
    for (size_t i = p->main_end; p->state <= POD_PREPARING && i-- > 0;) {
        const struct container *c = p->containers[i];
        const struct assignment *g = topology_assignment(c);
        if ((c != also && !(g && g->nodes & nodes)) || record_of(c, r))
            continue;
        spec = spec ? spec : json_get(pod_tree(p, a), "spec");
        sum = topology_pod_sum(sum, qos_request(container_spec(spec, c), r->name, false), c);
    }
    return sum;
}

static bool resource_fits(struct step *s, const struct container *c, const struct resource *r,
                          unsigned nodes, bool all_free)
{
    const struct node *n = s->pod->node;
    int64_t wanted = c ? qos_request(step_container(s, c), r->name, false)
                       : qos_pod_request(s->spec, r->name, false);
    struct choice choice;
    struct map_iter it;
    void *pod;
    if (!wanted || devices_claim_provides(s->tree, str_of(r->name)) ||
        left_on(r, NULL, 0) == (int64_t)r->device_count)
        return true;
    if (all_free || !snapshot(n->plugins, s->a, r, s->pod->uid, NULL, &choice))
        return left_on(r, NULL, nodes) >= wanted;
    wanted = c ? 0 : wanted;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &pod);)
        wanted += promised(s->a, pod, r, nodes, c);
    return left_on(r, &choice, nodes) >= wanted;
}

bool plugins_fit(struct step *s, const struct container *c, unsigned nodes, bool all_free)
{
    const struct map *resources = &s->pod->node->plugins->resources;
    struct map_iter it;
    void *r;
    for (map_iter_init(resources, &it); map_iter_next(resources, &it, NULL, &r);)
        if (!resource_fits(s, c, r, nodes, all_free))
            return false;
    return true;
}

static void take(struct arena *a, const struct resource *r, struct choice *c,
                 const struct device *d, enum use use, struct json *ids)
{
    if (!d || c->uses[d - r->devices] != use)
        return;
    c->uses[d - r->devices] = TAKEN;
    json_append(a, ids, json_new_str(a, d->id));
}

/* Up to `wanted` ids: the pod's own, then those that the plugin prefers, then any. */
static struct json *choose(struct arena *a, const struct resource *r, struct choice *c,
                           int64_t wanted, struct str preferred)
{
    struct json *ids = json_new(a, JSON_ARRAY);
    for (size_t i = 0; i < r->device_count && json_count(ids) < wanted; i++)
        take(a, r, c, &r->devices[i], REUSABLE, ids);
    for (struct str id; json_count(ids) < wanted && proto_next(&preferred, 1, &id);)
        take(a, r, c, resource_device(r, id), FREE, ids);
    for (size_t i = 0; i < r->device_count && json_count(ids) < wanted; i++)
        take(a, r, c, &r->devices[i], FREE, ids);
    return ids;
}

/* ---- asking ---- */

/* The record that the plugin is being asked about; NULL: its pod has gone. */
static struct json *pending(const struct plugins *pl, const struct resource *r)
{
    for (struct json *record = json_first(checkpoint_of(pl, "devices", r->allocating)); record;
         record = record->next)
        if (is_of(record, r) && !json_get(record, "edits"))
            return record;
    return NULL;
}

static void on_response(struct plugins *pl, struct resource *r, const char *failure)
{
    if (failure && r->listed)
        reject(pods_get(pl->node, r->allocating), failure);
    r->allocating[0] = 0;
    plugins_wake(pl);
}

static void allocated(struct plugins *pl, const char *name, const char *failure, struct str reply)
{
    struct resource *r = map_get(&pl->resources, str_of(name));
    struct json *record = pending(pl, r);
    if (!failure && !proto_has(reply, 1))
        failure = "a device plugin response without a container";
    if (record && !failure) {
        json_set(&pl->memory, record, "edits",
                 cdi_edits_of_allocation(&pl->memory, proto_bytes(reply, 1)));
        json_set_bool(&pl->memory, record, "pre_start", r->pre_start);
        checkpoint_save(pl);
    }
    on_response(pl, r, failure);
}

static void got_preferred(struct plugins *pl, const char *name, const char *failure,
                          struct str reply)
{
    struct resource *r = map_get(&pl->resources, str_of(name));
    struct json *record = pending(pl, r);
    struct choice c;
    if (record && !failure && snapshot(pl, &pl->memory, r, r->allocating, record, &c)) {
        uint32_t wanted = json_count(json_get(record, "ids"));
        const struct pod *p = pods_get(pl->node, r->allocating);
        keep_near(r, &c, p ? pod_container(p, json_path_cstr(record, "container")) : NULL, wanted);
        struct json *ids = choose(&pl->memory, r, &c, wanted, proto_bytes(reply, 1));
        if (json_count(ids) == wanted)
            json_set(&pl->memory, record, "ids", ids);
    }
    on_response(pl, r, failure);
}

static void query(struct pod *p, struct resource *r, const char *method, struct buf *of_container,
                  plugin_done_fn *done)
{
    const struct plugin_request q = {r->socket,    method,     r->name,
                                     of_container, RESPONSE_S, .done = done};
    proto_wrap(of_container, 1, 0);
    if (plugin_call(p->node->plugins, &q))
        STR_MUST_COPY(r->allocating, sizeof r->allocating, str_of(p->uid));
}

static void query_to_allocate(struct pod *p, struct resource *r, const struct json *ids)
{
    struct buf message CLEANUP_BUF = {0};
    buf_init(&message, MESSAGE_BYTES);
    for (const struct json *id = json_first(ids); id; id = id->next) {
        const struct device *d = resource_device(r, json_str(id));
        if (!d || !d->healthy) {
            reject(p, "previously allocated devices that are no longer healthy");
            return;
        }
    }
    proto_put_strings(&message, 1, ids);
    query(p, r, "/v1beta1.DevicePlugin/Allocate", &message, allocated);
}

/* A ContainerPreferredAllocationRequest; false: there is nothing to choose. */
static bool put_offer(struct buf *out, const struct resource *r, const struct choice *c,
                      int64_t wanted)
{
    int64_t reused = 0;
    for (size_t i = 0; i < r->device_count; i++) {
        if (c->uses[i] != TAKEN)
            protowire_put_bytes_always(out, 1, r->devices[i].id);
        if (c->uses[i] == REUSABLE)
            protowire_put_bytes_always(out, 2, r->devices[i].id);
        reused += c->uses[i] == REUSABLE;
    }
    protowire_put_i64(out, 3, wanted);
    return reused < wanted;
}

static void reserve(struct step *s, const struct container *container, struct resource *r,
                    int64_t wanted)
{
    struct pod *p = s->pod;
    struct plugins *pl = p->node->plugins;
    struct buf offer CLEANUP_BUF = {0};
    struct choice c;
    struct err why;
    buf_init(&offer, MESSAGE_BYTES);
    if (!snapshot(pl, s->a, r, p->uid, NULL, &c))
        return;
    keep_near(r, &c, container, wanted);
    bool offers = r->prefers && put_offer(&offer, r, &c, wanted);
    const struct json *ids = choose(s->a, r, &c, wanted, STR(""));
    if (json_count(ids) < wanted) {
        err_set(&why, E_LIMIT,
                "requested number of devices unavailable for %s. Requested: %lld, Available: %u",
                r->name, (long long)wanted, json_count(ids));
        if (!c.soon && !s->a->failed)
            reject(p, why.text);
        return;
    }
    struct json *record = checkpoint_add(pl, "devices", p->uid);
    json_set_cstr(&pl->memory, record, "container", container->name);
    json_set_cstr(&pl->memory, record, "resource", r->name);
    json_set_bool(&pl->memory, record, "init", container->kind == CONTAINER_INIT);
    json_set(&pl->memory, record, "ids", json_clone(&pl->memory, ids));
    if (offers)
        query(p, r, "/v1beta1.DevicePlugin/GetPreferredAllocation", &offer, got_preferred);
    else
        query_to_allocate(p, r, ids);
}

static bool has_devices(struct step *s, const struct container *c, struct resource *r,
                        int64_t wanted)
{
    const struct json *record = record_of(c, r);
    if (wanted <= 0 || json_get(record, "edits"))
        return true;
    if (r->allocating[0])
        return false;
    if (!r->listed || (record && !r->device_count))
        events_pod(s->pod, NULL, "Warning", "DevicePluginUnavailable",
                   "Waiting for the device plugin for %s to register and list its devices",
                   r->name);
    else if (record)
        query_to_allocate(s->pod, r, json_get(record, "ids"));
    else
        reserve(s, c, r, wanted);
    return false;
}

bool allocate_work(struct step *s)
{
    const struct plugins *pl = s->pod->node->plugins;
    for (size_t i = 0; pl->resources.count && i < s->pod->main_end; i++) {
        const struct container *c = s->pod->containers[i];
        for (const struct json *j = json_first(json_path(step_container(s, c), "resources.limits"));
             j; j = j->next) {
            struct resource *r = map_get(&pl->resources, j->key);
            if (r && !devices_claim_provides(s->tree, j->key) &&
                !has_devices(s, c, r, quantity_text_value(json_str(j))))
                return plugins_wait(s->pod);
        }
    }
    return true;
}
