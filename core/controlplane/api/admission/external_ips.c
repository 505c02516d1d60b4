/*
 * Admission check for Service externalIPs. Every node routes traffic for an external IP to its
 * Service, whoever owns the address (CVE-2020-8554), so adding one needs the same permission as
 * setting a load balancer address. The ingress controller makes external IPs of a Gateway's
 * addresses, so those that were added with this permission are recorded on the Gateway.
 */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"
#include "kube/schema/gateway_api.h"
#include "lib/base/map.h"
#include "lib/codec/json_list_index.h"

enum { REASON_BYTES = 1000 };

/* True also when memory runs out. */
static bool adds_one(const struct write *w)
{
    struct map had = {0};
    bool adds = false;
    for (struct json *j = json_first(json_path(w->old, "spec.externalIPs")); j; j = j->next)
        adds |= map_set(&had, json_str(j), j, NULL) < 0;
    for (const struct json *j = json_first(json_path(w->object, "spec.externalIPs")); j;
         j = j->next)
        adds |= !map_has(&had, json_str(j));
    map_done(&had, NULL);
    return adds;
}

/* name: of a Service, or empty for all of the namespace. */
static bool may_set_addresses(struct write *w, struct str name)
{
    const struct auth_ask ask = {.user = &w->r->user,
                                 .verb = "update",
                                 .is_resource = true,
                                 .group = "",
                                 .version = "v1",
                                 .resource = "services",
                                 .subresource = "status",
                                 .ns = arena_strndup(w->a, w->ns.p, w->ns.n),
                                 .name = arena_strndup(w->a, name.p, name.n),
                                 .path = ""};
    struct buf reason CLEANUP_BUF = {0};
    buf_init(&reason, REASON_BYTES);
    return ask.ns && ask.name && auth_allows(w->r, &ask, &reason);
}

int admit_external_ips(struct write *w)
{
    if (schema_resource_group(w->resource)[0] ||
        !cstr_eq(schema_resource_plural(w->resource), "services") || !adds_one(w) ||
        may_set_addresses(w, w->name))
        return 0;
    if (w->a->failed)
        return fail_memory(w->r);
    return fail_forbidden(
        w->r, w->resource, w->name,
        "adding to spec.externalIPs requires permission to update services/status in this "
        "namespace: request that permission, or use type LoadBalancer");
}

int admit_gateway_addresses(struct write *w)
{
    struct buf permitted CLEANUP_BUF;
    buf_init(&permitted, w->a->cap_bytes);
    if (w->subresource[0] || !cstr_eq(schema_resource_group(w->resource), GATEWAY_GROUP) ||
        !cstr_eq(schema_resource_plural(w->resource), "gateways"))
        return 0;
    CLEANUP_JSON_LIST_INDEX struct json_list_index before =
        json_list_index_of(json_path(w->old, "spec.addresses"), "value");
    for (const struct json *j = json_first(json_path(w->object, "spec.addresses")); j;
         j = j->next) {
        const struct str value = json_path_str(j, "value");
        if (value.n && str_find_byte(value, ',') < 0 &&
            (json_list_index_get(&before, value) ? gateway_address_is_permitted(w->old, value)
                                                 : may_set_addresses(w, STR(""))))
            buf_printf(&permitted, "%s%s", buf_len(&permitted) ? "," : "", value.p);
    }
    w->a->failed |= permitted.failed;
    if (buf_len(&permitted))
        json_set_cstr(w->a, json_object_at(w->a, json_get(w->object, "metadata"), "annotations"),
                      GATEWAY_PERMITTED_ADDRESSES, buf_cstr(&permitted));
    else
        json_remove(json_path(w->object, "metadata.annotations"), GATEWAY_PERMITTED_ADDRESSES);
    return w->a->failed ? fail_memory(w->r) : 0;
}
