/* See endpoint.h. Slices of other Services are passed over by their companions, unparsed. */
#include "controlplane/api/endpoint.h"

#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "kube/machine_api/endpoint_address.h"

struct search {
    struct api *api;
    struct arena *a;
    const struct kind *kind;
    struct str service, port_name;
    struct endpoint chosen;
    size_t slices, ready;
    bool failed;
};

bool endpoint_external(const struct json *service, int64_t port, struct endpoint *ret)
{
    if (!str_is(json_path_str(service, "spec.type"), "ExternalName"))
        return false;
    *ret = (struct endpoint){.external_name = json_path_cstr(service, "spec.externalName"),
                             .addr.port = (uint16_t)port};
    return true;
}

void endpoint_direct(struct arena *a, const struct endpoint *e, struct str ns, struct str name,
                     int64_t port, const char *path, struct url_request_options *request)
{
    const char *own = arena_printf(a, STR_FMT "." STR_FMT ".svc", STR_ARG(name), STR_ARG(ns));
    if (!own)
        return;
    request->server_name = own;
    request->address = e->external_name ? (struct net_addr){0} : e->addr;
    request->url =
        str_of(arena_printf(a, "https://%s:%lld%s%s", e->external_name ? e->external_name : own,
                            (long long)port, *path == '/' ? "" : "/", path));
    request->host = arena_printf(a, "%s:%lld", own, (long long)port);
}

const struct json *endpoint_service_port(const struct json *service, int64_t number)
{
    const struct json *m = json_first(json_path(service, "spec.ports"));
    while (m && json_path_i64(m, "port", 0) != number)
        m = m->next;
    return m;
}

static void choose_in(struct search *s, const struct json *slice)
{
    int64_t port = 0;
    for (const struct json *m = json_first(json_get(slice, "ports")); m; m = m->next)
        if (str_eq(json_path_str(m, "name"), s->port_name))
            port = json_path_i64(m, "port", 0);
    for (const struct json *e = json_first(json_get(slice, "endpoints")); e && port; e = e->next) {
        struct endpoint one = {.ip = json_str(json_first(json_get(e, "addresses")))};
        if (!json_path_bool(e, "conditions.ready", true) ||
            !endpoint_address_parse(json_path_str(slice, "addressType"), one.ip, &one.addr))
            continue;
        one.addr.port = (uint16_t)port;
        if (prng_below(&s->api->prng, ++s->ready) == 0)
            s->chosen = one;
    }
}

static bool look_at_slice(void *ctx, struct store_value *v)
{
    struct search *s = ctx;
    const struct companion *c = companion_of(s->kind, v);
    struct str owner;
    struct json *slice;
    if (c && !(companion_label(c, STR("kubernetes.io/service-name"), &owner) &&
               str_eq(owner, s->service)))
        return true;
    if (!c || json_parse(s->a, store_value_bytes(v), NULL, &slice, NULL) < 0) {
        s->failed = true;
        return false;
    }
    s->slices++;
    choose_in(s, slice);
    return true;
}

int endpoint_choose(struct api *api, struct arena *a, const struct json *service,
                    const struct json *port, struct endpoint *ret)
{
    const struct schema_resource *slices =
        schema_resource_find(STR("discovery.k8s.io"), STR("v1"), STR("endpointslices"));
    struct search s = {.api = api,
                       .a = a,
                       .kind = kind_find(slices),
                       .service = json_path_str(service, "metadata.name"),
                       .port_name = json_path_str(port, "name")};
    struct store_snapshot *snap;
    struct str from = object_key(a, slices, json_path_str(service, "metadata.namespace"), STR(""));
    char *to = from.p ? arena_strndup(a, from.p, from.n) : NULL;
    if (!to || store_snapshot_take(api->store, &snap) < 0)
        return -E_NOMEM;
    to[from.n - 1] = '/' + 1;
    store_snapshot_range(snap, from, str_make(to, from.n), look_at_slice, &s);
    store_snapshot_release(snap);
    if (s.failed)
        return -E_NOMEM;
    if (!s.ready)
        return s.slices ? -E_UNAVAILABLE : -E_NOT_FOUND;
    *ret = s.chosen;
    return 0;
}
