/*
 * Admission check for Service externalIPs. Every node routes traffic for an external IP to its
 * Service, whoever owns the address (CVE-2020-8554), so adding one needs the same permission as
 * setting a load balancer address.
 */
#include "api/auth/auth.h"
#include "api/status.h"
#include "api/write.h"
#include "base/map.h"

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

int admit_external_ips(struct write *w)
{
    if (schema_resource_group(w->resource)[0] ||
        !cstr_eq(schema_resource_plural(w->resource), "services") || !adds_one(w))
        return 0;
    const struct auth_ask ask = {.user = &w->r->user,
                                 .verb = "update",
                                 .is_resource = true,
                                 .group = "",
                                 .version = "v1",
                                 .resource = "services",
                                 .subresource = "status",
                                 .ns = arena_strndup(w->a, w->ns.p, w->ns.n),
                                 .name = arena_strndup(w->a, w->name.p, w->name.n),
                                 .path = ""};
    if (!ask.ns || !ask.name)
        return fail_memory(w->r);
    struct buf reason CLEANUP_BUF = {0};
    buf_init(&reason, REASON_BYTES);
    if (auth_allows(w->api, &ask, &reason))
        return 0;
    return fail_forbidden(
        w->r, w->resource, w->name,
        "adding to spec.externalIPs requires permission to update services/status in this "
        "namespace: request that permission, or use type LoadBalancer");
}
