/*
 * Lists for deletion what the disabled parts (lib/ipc/disable.h) have created. A name alone proves
 * nothing, since a replacement takes the same one: an object is deleted only if its labels, type or
 * field managers show that it is the part's. Volumes and keys are never listed. Users' objects only
 * lose the addresses that the part has published in their status.
 */
#include "controlplane/api/default_objects.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "kube/machine_api/address_group.h"
#include "kube/machine_api/dns_endpoints.h"
#include "kube/machine_api/route_set.h"
#include "lib/ipc/disable.h"

#define RBAC "rbac.authorization.k8s.io"

/* Takes an entry of managedFields. */
static bool is_own_manager(const struct json *entry)
{
    const struct str manager = json_path_str(entry, "manager");
    return str_is(manager, "kube-apiserver") || str_is(manager, "kube-controller-manager") ||
           str_is(manager, ROUTING_COMPONENT);
}

/* Whether no client outside of this process has written to it. */
static bool is_unedited(const struct json *object)
{
    const struct json *entries = json_path(object, "metadata.managedFields");
    for (const struct json *e = json_first(entries); e; e = e->next)
        if (!is_own_manager(e))
            return false;
    return json_count(entries) > 0;
}

static struct str label_of(const struct json *object, const char *name)
{
    return json_str(json_get(json_path(object, "metadata.labels"), name));
}

static bool is_route_set(const struct json *secret)
{
    return str_is(json_path_str(secret, "type"), ROUTING_SET_TYPE);
}

/* A load balancer may have written to it too. */
static bool is_dedicated_service(const struct json *service)
{
    const struct json *e = json_first(json_path(service, "metadata.managedFields"));
    while (e && !str_is(json_path_str(e, "manager"), ROUTING_COMPONENT))
        e = e->next;
    return e && label_of(service, DEDICATED_LABEL).n;
}

static bool is_dedicated_slice(const struct json *slice)
{
    return str_is(label_of(slice, "endpointslice.kubernetes.io/managed-by"), DEDICATED_MANAGER);
}

static bool is_computed_group(const struct json *group)
{
    return label_of(group, ADDRESS_GROUPS_LABEL).n;
}

static bool has_our_addresses(const struct json *object)
{
    if (!json_count(json_path(object, "status.loadBalancer.ingress")) &&
        !json_count(json_path(object, "status.addresses")))
        return false;
    const struct json *entries = json_path(object, "metadata.managedFields");
    for (const struct json *e = json_first(entries); e; e = e->next)
        if (is_own_manager(e) && (json_path(e, "fieldsV1.f:status.f:loadBalancer.f:ingress") ||
                                  json_path(e, "fieldsV1.f:status.f:addresses")))
            return true;
    return false;
}

static int remove_addresses(struct arena *a, struct json *stored, const struct json *wanted)
{
    (void)wanted;
    if (!has_our_addresses(stored))
        return 0;
    struct json *status = json_object_at(a, stored, "status");
    if (json_get(status, "loadBalancer"))
        json_set(a, status, "loadBalancer", json_new(a, JSON_OBJECT));
    json_remove(status, "addresses");
    return 1;
}

static const struct leftover {
    const char *part, *group, *resource;
    const char *ns, *name; /* NULL: any */
    bool (*is_ours)(const struct json *object);
    const char *marker;  /* text that all of them contain, so that others are not parsed */
    const char *version; /* NULL: v1 */
    bool only_addresses;
} leftovers[] = {
    {PART_DNS, "", "services", "kube-system", "kube-dns", .is_ours = is_unedited},
    {PART_DNS, "discovery.k8s.io", "endpointslices", "kube-system",
     .is_ours = dns_slice_is_of_nodes},
    {PART_LOCAL_STORAGE, "storage.k8s.io", "storageclasses", "", "local", .is_ours = is_unedited},
    /* So that the class is created again with the part. */
    {PART_LOCAL_STORAGE, "", "configmaps", "kube-system", DEFAULTS_RECORD, .is_ours = is_unedited},
    {PART_NETWORK_POLICY, "machine.keelson.dev", "addressgroups", .is_ours = is_computed_group,
     .version = "v1alpha1"},
    {PART_INGRESS, "networking.k8s.io", "ingressclasses", "", ROUTING_CLASS,
     .is_ours = is_unedited},
    {PART_INGRESS, "gateway.networking.k8s.io", "gatewayclasses", "", ROUTING_CLASS,
     .is_ours = is_unedited},
    {PART_INGRESS, "", "services", ROUTE_SET_NAMESPACE, ROUTE_SET_SERVICE, .is_ours = is_unedited},
    {PART_INGRESS, RBAC, "roles", ROUTE_SET_NAMESPACE, ROUTE_SET_SERVICE, .is_ours = is_unedited},
    {PART_INGRESS, RBAC, "rolebindings", ROUTE_SET_NAMESPACE, ROUTE_SET_SERVICE,
     .is_ours = is_unedited},
    {PART_INGRESS, "", "secrets", ROUTE_SET_NAMESPACE, .is_ours = is_route_set},
    {PART_INGRESS, "", "services", .is_ours = is_dedicated_service, .marker = DEDICATED_LABEL},
    {PART_INGRESS, "discovery.k8s.io", "endpointslices", .is_ours = is_dedicated_slice,
     .marker = DEDICATED_MANAGER},
    {PART_INGRESS, "networking.k8s.io", "ingresses", .is_ours = has_our_addresses,
     .only_addresses = true},
    {PART_INGRESS, "gateway.networking.k8s.io", "gateways", .is_ours = has_our_addresses,
     .only_addresses = true},
};

struct search {
    struct defaults *d;
    const struct leftover *row;
};

static bool add_if_ours(void *ctx, struct store_value *v)
{
    const struct search *s = ctx;
    struct arena *kept = s->d->arena;
    CLEANUP_ARENA struct arena a;
    struct json *object;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct str text = store_value_text(v, &a);
    if (s->row->marker && str_find(text, str_of(s->row->marker)) < 0)
        return true;
    if (json_parse(&a, text, NULL, &object, NULL) == 0 && s->row->is_ours(object)) {
        struct default_object o = {
            .group = s->row->group,
            .version = s->row->version,
            .resource = s->row->resource,
            .ns = arena_strdup(kept, json_path_cstr(object, "metadata.namespace")),
            .name = arena_strdup(kept, json_path_cstr(object, "metadata.name"))};
        if (s->row->only_addresses) {
            o.object = json_new(kept, JSON_OBJECT);
            o.update = remove_addresses;
            o.updates_status = true;
        }
        defaults_add(s->d, &o);
    }
    kept->failed |= a.failed;
    return !kept->failed;
}

static void add_leftovers(struct defaults *d, struct store_snapshot *snap,
                          const struct leftover *row)
{
    struct search s = {d, row};
    const struct str key = object_key_of(d->arena, row->group, row->resource,
                                         str_of(row->ns ? row->ns : ""), str_of(row->name));
    if (!key.p)
        return;
    if (row->name) {
        struct store_value *v = store_snapshot_get(snap, key);
        if (v)
            add_if_ours(&s, v);
        return;
    }
    /* Without a name, the key ends with a slash, and "0" sorts right after that. */
    const struct str end =
        arena_join(d->arena, (struct str[]){str_make(key.p, key.n - 1), STR("0")}, 2);
    if (end.p)
        store_snapshot_range(snap, key, end, add_if_ours, &s);
}

void defaults_add_disabled(struct defaults *d)
{
    struct store_snapshot *snap;
    if (!json_count(d->api->disabled))
        return;
    if (store_snapshot_take(d->api->store, &snap) < 0) {
        d->arena->failed = true;
        return;
    }
    for (size_t i = 0; i < sizeof leftovers / sizeof leftovers[0]; i++)
        if (disable_has(d->api->disabled, leftovers[i].part))
            add_leftovers(d, snap, &leftovers[i]);
    store_snapshot_release(snap);
}
