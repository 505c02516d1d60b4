/*
 * EndpointSlices of each Service with a selector: at most 100 endpoints a slice, one group of
 * slices for each set of resolved ports. Source: kubernetes.io, "EndpointSlices"; KEP-752.
 *
 * A pod stays in the slice that it was put in, so its change writes that slice alone. What each slice
 * should say is kept here, and it is written until the cache shows it so. Each address family has a
 * controller of its own.
 */
#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "controlplane/controllers/services/service_pods.h"
#include "controlplane/controllers/services/slices.h"
#include "controlplane/controllers/services/topology_hints.h"
#include "controlplane/controllers/services/trigger_time.h"

#define COMPONENT "endpoint-slice-controller"

enum { SLICE_ENDPOINTS = 100, SLICES_A_PASS = 32, NAME_SIZE = 254, RESHARE_MS = 1000 };

struct slices_unit {
    struct service_unit services;
    const char *family, *index;
    struct cache *nodes;
    struct zones zones;
    struct map automatic; /* keys of the Services whose hints depend on all nodes */
};

struct slice {
    struct slice *next;
    struct list backends; /* all with the same ports, ordered by their text */
    size_t count;
    int64_t verified; /* revision of the object that was found to say so; 0: none */
    char name[NAME_SIZE];
};

struct layout { /* the state of a selection */
    bool begun;
    struct port_sets ports;
    struct trigger_time trigger;
    const char *told; /* of automatic hints */
    struct slice *slices;
    struct map found; /* name of a pod -> the slice that had it at the beginning */
};

struct pass {
    struct service_unit *unit;
    struct slices_unit *own; /* the same */
    bool automatic;
    struct arena *arena;
    struct plan *plan;
    const struct object *object;
    const struct json *service;
    struct layout *layout;
    int64_t trigger_ms;
    struct map wanted; /* names of slices */
};

static bool has_automatic_hints(const struct json *service)
{
    const struct json *annotations = json_path(service, "metadata.annotations");
    const struct json *older = json_get(annotations, "service.kubernetes.io/topology-aware-hints");
    const char *mode = json_cstr(older ? older : json_get(annotations, "service.kubernetes.io/topology-mode"));
    return cstr_eq(mode, "Auto") || cstr_eq(mode, "auto");
}

static void add_hint(struct arena *a, struct json *endpoint, const char *list, const char *name)
{
    struct json *hints = name[0] ? json_array_at(a, json_object_at(a, endpoint, "hints"), list) : NULL;
    if (hints)
        json_set_cstr(a, json_append(a, hints, json_new(a, JSON_OBJECT)), "name", name);
}

static struct json *endpoint_of(const struct pass *w, struct arena *a, const struct json *pod, const struct zone *zone)
{
    const struct json *service = w->service;
    struct json *e = json_new(a, JSON_OBJECT);
    struct json *addresses = json_array_at(a, e, "addresses"), *c = json_object_at(a, e, "conditions");
    bool leaving = !json_absent(json_path(pod, "metadata.deletionTimestamp"));
    bool serving = ctl_pod_ready(pod);
    bool always = json_path_bool(service, "spec.publishNotReadyAddresses", false);

    const char *ip = service_pod_address(pod, w->own->family);
    char canonical[NET_ADDR_TEXT];
    struct net_addr addr;
    if (net_addr_parse(str_of(ip), false, &addr) == 0)
        ip = net_addr_format(&addr, false, canonical);
    json_append(a, addresses, json_new_cstr(a, ip));
    json_set_bool(a, c, "ready", always || (serving && !leaving));
    json_set_bool(a, c, "serving", serving);
    json_set_bool(a, c, "terminating", leaving);
    if (service_names_pod(service, pod))
        json_set_str(a, e, "hostname", json_path_str(pod, "spec.hostname"));
    if (json_path_cstr(pod, "spec.nodeName")[0])
        json_set_str(a, e, "nodeName", json_path_str(pod, "spec.nodeName"));
    json_set(a, e, "targetRef", service_target_ref(a, pod));
    if (zone)
        json_set_cstr(a, e, "zone", zone->name);
    const char *distribution = json_path_cstr(service, "spec.trafficDistribution");
    if (w->automatic || !distribution[0] || !json_path_bool(c, "ready", false))
        return e;
    add_hint(a, e, "forZones", json_path_cstr(e, "zone"));
    if (cstr_eq(distribution, "PreferSameNode"))
        add_hint(a, e, "forNodes", json_path_cstr(e, "nodeName"));
    return e;
}

/* ---- which pod is in which slice ---- */

static struct slice *add_slice(struct layout *l, const char *name)
{
    struct slice *s = mem_zalloc(sizeof *s);
    if (!s)
        return NULL;
    list_init(&s->backends);
    STR_MUST_COPY(s->name, sizeof s->name, str_of(name));
    s->next = l->slices;
    l->slices = s;
    return s;
}

static void layout_done(void *state)
{
    struct layout *l = state;
    for (struct slice *s = l->slices, *next; s; s = next) {
        next = s->next;
        mem_free(s);
    }
    map_done(&l->found, NULL);
    port_sets_done(&l->ports);
}

static bool is_ours(const struct pass *w, const struct object *slice)
{
    return !slice->deleting && cstr_eq(slice->controller_uid, w->object->uid);
}

static bool take_over(void *ctx, struct object *o)
{
    struct pass *w = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *tree = is_ours(w, o) ? object_json(o, &a) : NULL;
    if (!cstr_eq(json_path_cstr(tree, "addressType"), w->own->family))
        return true;
    struct slice *s = add_slice(w->layout, o->name);
    for (const struct json *e = json_first(json_get(tree, "endpoints")); e && s; e = e->next)
        if (map_set(&w->layout->found, json_path_str(e, "targetRef.name"), s, NULL) < 0)
            return false; /* the others are laid out anew */
    return true;
}

static const char *ports_of(const struct slice *s)
{
    return s->count ? LIST_OF(s->backends.next, struct backend, link)->ports->text : "[]";
}

static bool fits(const struct slice *s, const struct backend *b)
{
    return s && (!s->count || (s->count < SLICE_ENDPOINTS && ports_of(s) == b->ports->text));
}

static int place(struct layout *l, struct backend *b, struct slice *s)
{
    if (!fits(s, b))
        s = l->slices;
    while (s && !fits(s, b))
        s = s->next;
    s = s ? s : add_slice(l, "");
    if (!s)
        return -E_NOMEM;
    struct list *before = s->backends.prev;
    while (before != &s->backends && strcmp(LIST_OF(before, struct backend, link)->address, b->address) > 0)
        before = before->prev;
    list_add_after(before, &b->link);
    b->slice = s;
    s->verified = 0;
    s->count++;
    ASSERT(s->count <= SLICE_ENDPOINTS);
    return 0;
}

/* A pod whose Node was deleted may look ready until it is garbage collected. */
static bool has_lost_node(const struct pass *w, const struct json *pod)
{
    const char *node = json_path_cstr(pod, "spec.nodeName");
    return node[0] && !cache_get(w->own->nodes, "", node) && !json_path_bool(w->service, "spec.publishNotReadyAddresses", false);
}

static int read_pod(void *ctx, struct arena *a, struct selection_member *m, const struct json *pod)
{
    struct pass *w = ctx;
    struct backend *was = m->kept, *now = NULL;
    struct slice *home = was ? was->slice : map_get(&w->layout->found, str_of(m->name));
    if (service_pod_address(pod, w->own->family) && !has_lost_node(w, pod)) {
        struct zone *zone = zones_of_node(&w->own->zones, json_path_cstr(pod, "spec.nodeName"));
        const struct json *e = endpoint_of(w, a, pod, zone);
        now = backend_new(e, port_set_get(&w->layout->ports, a, w->service, pod),
                          json_path_bool(e, "conditions.ready", false));
        if (!now)
            return -E_NOMEM;
        now->zone = zone;
    }
    if (backend_same(was, now)) {
        backend_free(now);
        return 0;
    }
    trigger_time_note(&w->layout->trigger, was, now, pod);
    if (was) {
        ASSERT(home->count > 0);
        list_remove(&was->link);
        home->count--;
        home->verified = 0;
        backend_free(was);
    }
    m->kept = now;
    return now ? place(w->layout, now, home) : 0;
}

/* One empty slice stays to say that there is nothing. */
static int drop_empty(struct layout *l)
{
    map_done(&l->found, NULL);
    for (struct slice **at = &l->slices; *at;) {
        struct slice *s = *at;
        if (s->count || !l->slices->next) {
            at = &s->next;
            continue;
        }
        *at = s->next;
        mem_free(s);
    }
    return l->slices || add_slice(l, "") ? 0 : -E_NOMEM;
}

/* ---- automatic hints ---- */

static void share_out(struct pass *w, const struct selection *s)
{
    struct zones *zones = &w->own->zones;
    struct selection_member *m;
    const char *why_not = NULL;
    zones_begin(zones);
    LIST_EACH(m, &s->members, link) {
        const struct backend *b = m->kept;
        if (b && b->ready && b->zone)
            b->zone->endpoints++;
        else if (b && b->ready)
            why_not = "One or more endpoints do not have a zone specified";
    }
    why_not = why_not ? why_not : zones_share(zones);
    LIST_EACH(m, &s->members, link) {
        struct backend *b = m->kept;
        struct zone *serves = b && b->ready && !why_not ? zones_assign(zones, b->zone) : NULL;
        if (b && b->serves != serves) {
            b->serves = serves;
            b->slice->verified = 0;
        }
    }
    const char *state = why_not ? why_not : "Topology Aware Hints has been enabled";
    const char *message = arena_printf(w->arena, "%s, addressType: %s", state, w->own->family);
    if (state != w->layout->told && message)
        plan_event(w->plan, w->service, why_not ? "Warning" : "Normal",
                   why_not ? "TopologyAwareHintsDisabled" : "TopologyAwareHintsEnabled", COMPONENT, message);
    w->layout->told = state;
}

static bool touch_pod(void *unit, struct object *pod)
{
    selecting_touch(unit, pod);
    return true;
}

static void node_changed(void *unit, struct object *old, struct object *new)
{
    struct slices_unit *u = unit;
    struct arena a CLEANUP_ARENA;
    struct map_iter it;
    struct str key;
    void *value;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *name = (new ? new : old)->name;
    const unsigned changes = zones_note(&u->zones, name, object_read(new, &a));
    if (changes & ZONES_MOVED || !old || !new)
        cache_index_each(u->services.selecting.pods, "node", name, touch_pod, u);
    for (map_iter_init(&u->automatic, &it); changes && map_iter_next(&u->automatic, &it, &key, &value);)
        controller_enqueue_after(u->services.selecting.unit.controller, key.p, RESHARE_MS);
}

/* ---- writing ---- */

/* False: nothing had to be looked at. */
static bool settle(struct pass *w, struct slice *s)
{
    struct arena *a = w->arena;
    const struct object *o = cache_get(w->unit->out, w->object->namespace, s->name);
    struct backend *b;
    if (o ? o->resource_version == s->verified : !service_may_create(w->unit, w->object->namespace))
        return false;
    if (w->object->deleting && !(o && is_ours(w, o))) /* the garbage collector would delete a new one again */
        return false;
    while (!s->name[0] || (o && !is_ours(w, o))) {
        const char *name = ctl_random_name(w->unit->selecting.unit.ctl, a, w->object->name);
        if (!name)
            return true;
        STR_MUST_COPY(s->name, sizeof s->name, str_of(name));
        o = cache_get(w->unit->out, w->object->namespace, name);
        if (o || map_has(&w->wanted, str_of(name)))
            s->name[0] = 0;
    }
    struct json *tree = slice_new(a, SLICES_OF_PODS, "Service", w->service, s->name, w->own->family);
    struct json *endpoints = json_array_at(a, tree, "endpoints");
    json_set(a, tree, "ports", ctl_tree(a, ports_of(s)));
    LIST_EACH(b, &s->backends, link)
        add_hint(a, json_append(a, endpoints, ctl_tree(a, b->address)), "forZones", b->serves ? b->serves->name : "");
    const char *prefix = arena_printf(a, "Error updating Endpoint Slices for Service %s/%s", w->object->namespace, w->object->name);
    if (slice_write(w->plan, w->unit->out, tree, w->trigger_ms))
        plan_event_failed(w->plan, w->service, "FailedToUpdateEndpointSlices", COMPONENT, prefix);
    else if (o)
        s->verified = o->resource_version;
    return true;
}

static bool drop_unwanted(void *ctx, struct object *slice)
{
    struct pass *w = ctx;
    if (!map_has(&w->wanted, str_of(slice->name)) && ((w->layout && !w->object->deleting) || is_ours(w, slice)))
        slice_delete(w->plan, w->unit->out, slice);
    return true;
}

/* Slices that were looked at go to the end, so that busy ones do not keep the others waiting. */
static void go_on_at(struct layout *l, struct slice *last_done)
{
    struct slice *end = last_done;
    while (end->next)
        end = end->next;
    end->next = l->slices;
    l->slices = last_done->next;
    last_done->next = NULL;
}

static int write_slices(struct pass *w, const char *key)
{
    struct slice *last_done = NULL;
    w->trigger_ms = trigger_time_take(&w->layout->trigger, w->service, !cache_index_count(w->unit->out, w->own->index, key));
    int rc = drop_empty(w->layout), left = SLICES_A_PASS;
    for (struct slice *s = w->layout->slices; s && rc == 0; s = s->next) {
        if (left && settle(w, s) && --left == 0)
            last_done = s;
        rc = map_set(&w->wanted, str_of(s->name), s, NULL);
    }
    if (last_done) {
        go_on_at(w->layout, last_done);
        plan_requeue(w->plan, 1);
    }
    plan_barrier(w->plan);
    cache_index_each(w->unit->out, w->own->index, key, drop_unwanted, w);
    map_done(&w->wanted, NULL);
    return rc;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct pass w = {.unit = ctx, .own = ctx, .arena = a, .plan = p};
    struct selection *s;
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);

    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    w.object = cache_get(w.unit->services, ns, name);
    w.service = object_json(w.object, a);
    w.automatic = has_automatic_hints(w.service);
    if (!w.automatic)
        map_remove(&w.own->automatic, str_make(key, strlen(key) + 1));
    else if (map_set(&w.own->automatic, str_make(key, strlen(key) + 1), ctx, NULL) < 0)
        return -E_NOMEM;
    if (!service_selects(w.service) ||
        (!cstr_eq(service_family(w.service, 0), w.own->family) && !cstr_eq(service_family(w.service, 1), w.own->family))) {
        selection_close(&w.unit->selecting, key);
        if (w.service && !w.object->deleting) /* else they are the garbage collector's */
            cache_index_each(w.unit->out, w.own->index, key, drop_unwanted, &w);
        return 0;
    }
    rc = selection_open(&w.unit->selecting, key, w.service, true, (uint64_t)w.object->resource_version, &s);
    if (rc < 0)
        return rc;
    w.layout = s->state;
    if (!w.layout->begun)
        cache_index_each(w.unit->out, w.own->index, key, take_over, &w);
    w.layout->begun = true;
    rc = selection_refresh(s, p, read_pod, &w);
    if (rc > 0 && w.automatic)
        share_out(&w, s);
    return rc <= 0 ? rc : write_slices(&w, key);
}

static void unit_done(struct ctl_unit *unit)
{
    struct slices_unit *u = (struct slices_unit *)unit;
    selecting_done(unit);
    zones_done(&u->zones);
    map_done(&u->automatic, NULL);
}

static int start_family(struct ctl *c, const char *name, const char *family, const char *index)
{
    struct service_unit *u;
    int rc = service_unit_start(c, sizeof(struct slices_unit), name, reconcile, &u);
    if (rc < 0)
        return rc;
    ((struct slices_unit *)u)->family = family;
    ((struct slices_unit *)u)->index = index;
    u->selecting.unit.done = unit_done;
    u->selecting.state_size = sizeof(struct layout);
    u->selecting.state_done = layout_done;
    rc = cache_index_add(u->selecting.pods, "node", ctl_index_pod_node);
    if (rc == 0)
        rc = ctl_unit_listen(&u->selecting.unit, "/api/v1/nodes", node_changed, &((struct slices_unit *)u)->nodes);
    return rc < 0 ? rc : slices_listen(&u->selecting.unit, index, &u->out);
}

int endpointslice_start(struct ctl *c)
{
    int rc = start_family(c, "endpointslice", "IPv4", SLICES_OF_PODS);
    return rc < 0 || !c->pod_range6.addr.family ? rc : start_family(c, "endpointslice-ipv6", "IPv6", SLICES_OF_PODS6);
}
