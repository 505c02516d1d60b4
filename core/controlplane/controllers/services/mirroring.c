/*
 * EndpointSlice mirroring controller: mirrors the user-managed Endpoints of a Service without a
 * selector into EndpointSlices, one per subset and address family, with at most 1,000 addresses
 * each. Source: kubernetes.io, "EndpointSlices", mirroring.
 */
#include "controlplane/controllers/services/service_pods.h"
#include "controlplane/controllers/services/slices.h"
#include "controlplane/controllers/services/trigger_time.h"
#include "kube/machine_api/endpoint_address.h"

#define COMPONENT "endpoint-slice-mirroring-controller"

struct mirroring {
    struct ctl_unit unit;
    struct cache *services, *endpoints, *slices;
};

struct pass {
    struct mirroring *unit;
    struct arena *arena;
    struct plan *plan;
    const struct json *endpoints;
    struct map wanted; /* names of slices */
    struct map seen;   /* an address -> its entry that counts in the current subset */
    size_t skipped;
    bool wrote;
};

static struct str identity_of(struct arena *a, const struct json *address)
{
    return str_of(arena_printf(a, "%s %s", json_path_cstr(address, "ip"),
                               json_path_cstr(address, "targetRef.uid")));
}

static void note_addresses(struct pass *s, const struct json *addresses)
{
    for (struct json *from = json_first(addresses); from; from = from->next)
        s->arena->failed |= map_set(&s->seen, identity_of(s->arena, from), from, NULL) < 0;
}

static void add_addresses(struct pass *s, struct json *to, const struct json *addresses, bool ready,
                          bool v6)
{
    static const char *const taken[] = {"hostname", "nodeName", "targetRef"};
    struct arena *a = s->arena;
    for (const struct json *from = json_first(addresses); from; from = from->next) {
        char ip[NET_ADDR_TEXT]; /* canonical, which Endpoints need not be */
        struct net_addr addr;
        if (net_addr_parse(json_path_str(from, "ip"), false, &addr) < 0 ||
            net_addr_is_mapped(&addr) || (addr.family == 6) != v6 ||
            map_get(&s->seen, identity_of(a, from)) != from)
            continue;
        if (json_count(to) == SERVICE_ADDRESSES) {
            s->skipped++;
            continue;
        }
        struct json *e = json_append(a, to, json_new(a, JSON_OBJECT));
        json_append(a, json_array_at(a, e, "addresses"),
                    json_new_cstr(a, net_addr_format(&addr, false, ip)));
        json_set_path(a, e, "conditions.ready", json_new_bool(a, ready));
        for (size_t i = 0; i < sizeof taken / sizeof taken[0]; i++)
            json_set(a, e, taken[i], json_clone(a, json_get(from, taken[i])));
    }
}

static int mirror(struct pass *s, const struct json *subset, unsigned number, bool v6)
{
    struct arena *a = s->arena;
    const struct json *meta = json_get(s->endpoints, "metadata");
    struct json *list = json_new(a, JSON_ARRAY);
    add_addresses(s, list, json_get(subset, "addresses"), true, v6);
    add_addresses(s, list, json_get(subset, "notReadyAddresses"), false, v6);
    char *name = arena_printf(a, "%s-%.5s%u", json_path_cstr(meta, "name"),
                              json_path_cstr(meta, "uid"), 2 * number + v6);
    if (!name || !json_count(list))
        return 0;
    struct json *slice =
        slice_new(a, SLICES_MIRRORED, "Endpoints", s->endpoints, name, v6 ? "IPv6" : "IPv4");
    json_set(a, json_get(slice, "metadata"), "annotations",
             json_clone(a, json_get(meta, "annotations")));
    struct json *notes = json_object_at(a, json_get(slice, "metadata"), "annotations");
    json_remove(notes, "kubectl.kubernetes.io/last-applied-configuration");
    trigger_time_annotate(a, slice, 0);
    json_set(a, slice, "endpoints", list);
    json_set(a, slice, "ports", json_clone(a, json_get(subset, "ports")));
    for (struct json *port = json_first(json_array_at(a, slice, "ports")); port; port = port->next)
        json_set_str(a, port, "name",
                     json_path_str(port, "name")); /* in a slice it is never absent */
    if (slice_write(s->plan, s->unit->slices, slice, 0)) {
        plan_event_failed(s->plan, s->endpoints, "FailedToUpdateEndpointSlices", COMPONENT,
                          "Error updating Endpoint Slices");
        s->wrote = true;
    }
    return map_set(&s->wanted, str_of(name), s, NULL);
}

static bool drop_unwanted(void *ctx, struct object *slice)
{
    struct pass *s = ctx;
    if (!map_has(&s->wanted, str_of(slice->name)))
        slice_delete(s->plan, s->unit->slices, slice);
    return true;
}

static bool opts_out(const struct json *endpoints)
{
    const struct json *meta = json_get(endpoints, "metadata");
    return json_get(meta, "deletionTimestamp") ||
           cstr_eq(json_cstr(json_get(json_get(meta, "labels"),
                                      "endpointslice.kubernetes.io/skip-mirror")),
                   "true") ||
           json_get(json_get(meta, "annotations"), "control-plane.alpha.kubernetes.io/leader");
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct pass s = {.unit = ctx, .arena = a, .plan = p};
    const char *ns, *name;
    int rc = controller_key(a, key, &ns, &name);
    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    const struct json *service = object_json(cache_get(s.unit->services, ns, name), a);
    if (service && !json_count(json_path(service, "spec.selector")))
        s.endpoints = object_json(cache_get(s.unit->endpoints, ns, name), a);
    const struct json *subset =
        opts_out(s.endpoints) ? NULL : json_first(json_get(s.endpoints, "subsets"));
    for (unsigned i = 0; subset && rc == 0; subset = subset->next, i++) {
        /* An address that is listed twice counts once, and as not ready if either says so. */
        note_addresses(&s, json_get(subset, "addresses"));
        note_addresses(&s, json_get(subset, "notReadyAddresses"));
        rc = mirror(&s, subset, i, false);
        if (rc == 0)
            rc = mirror(&s, subset, i, true);
    }
    plan_barrier(p);
    cache_index_each(s.unit->slices, SLICES_MIRRORED, key, drop_unwanted, &s);
    map_done(&s.wanted, NULL);
    map_done(&s.seen, NULL);
    if (s.skipped && s.wrote)
        plan_event(
            p, s.endpoints, "Warning", "TooManyAddressesToMirror", COMPONENT,
            arena_printf(
                a,
                "%zu addresses get no traffic: only %d per subset are mirrored. Split the subsets, "
                "or create EndpointSlices directly",
                s.skipped, SERVICE_ADDRESSES));
    return rc;
}

int mirroring_start(struct ctl *c)
{
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct mirroring), "endpointslice-mirroring", reconcile, &u);
    if (rc < 0)
        return rc;
    struct mirroring *m = (struct mirroring *)u;
    rc = ctl_unit_listen(u, "/api/v1/services", ctl_enqueue_self, &m->services);
    if (rc == 0)
        rc = ctl_unit_listen(u, "/api/v1/endpoints", ctl_enqueue_self, &m->endpoints);
    return rc < 0 ? rc : slices_listen(u, SLICES_MIRRORED, &m->slices);
}
