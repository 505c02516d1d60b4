/* See component.h. */
#include "controlplane/api/about/component.h"

#include "controlplane/api/metrics.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/net/zpages.h"

bool component_requested(const struct api_request *r)
{
    return str_is(r->url.path, "/statusz") || str_is(r->url.path, "/flagz") ||
           str_is(r->url.path, "/metrics/slis");
}

/* Settings in effect, under the names of kube-apiserver's flags. */
static struct json *flags_of(struct arena *a, const struct api *api)
{
    const struct cluster_net *net = &api->cluster;
    struct json *flags = json_new(a, JSON_OBJECT);
    char four[NET_PREFIX_TEXT], six[NET_PREFIX_TEXT];
    json_set_cstr(a, flags, "advertise-address", api->node_addr);
    json_set_cstr(a, flags, "allow-privileged", "true");
    json_set_cstr(a, flags, "authorization-mode", "[Node,RBAC]");
    json_set_cstr(a, flags, "enable-bootstrap-token-auth", "true");
    json_set_cstr(a, flags, "enable-priority-and-fairness", "true");
    json_set_cstr(a, flags, "profiling", "false");
    json_set_cstr(a, flags, "secure-port", arena_printf(a, "%u", api->port));
    json_set_cstr(a, flags, "service-cluster-ip-range",
                  arena_printf(a, "%s%s%s", net_prefix_format(&net->services, four),
                               api->dual_stack ? "," : "",
                               api->dual_stack ? net_prefix_format(&net->services6, six) : ""));
    json_set_cstr(a, flags, "service-node-port-range",
                  arena_printf(a, "%u-%u", net->node_port_first, net->node_port_last));
    return flags;
}

/* Returns as zpages_write. */
static const char *write_page(struct api_request *r, struct buf *out)
{
    if (str_is(r->url.path, "/metrics/slis")) {
        health_write_slis(r->api, out);
        return "text/plain; version=0.0.4; charset=utf-8";
    }
    const int64_t started_us = api_metrics_started_us(r->api);
    const struct zpages z = {.component = "kube-apiserver",
                             .started_s = started_us / 1000000,
                             .uptime_s = (api_now_us(r->api) - started_us) / 1000000,
                             .paths = "/flagz /healthz /livez /metrics /readyz /statusz /version",
                             .flags = flags_of(&r->arena, r->api)};
    return zpages_write(&r->arena, &z, str_is(r->url.path, "/flagz") ? ZPAGE_FLAGS : ZPAGE_STATUS,
                        r->accept_header, out);
}

void component_serve(struct api_request *r)
{
    CLEANUP_BUF struct buf out;
    buf_init(&out, LIMIT_BODY_BYTES);
    if (!cstr_eq(r->url.verb, "get")) {
        fail_method(r);
        return;
    }
    const char *type = write_page(r, &out);
    if (out.failed || r->arena.failed)
        fail_memory(r);
    else if (type)
        reply_bytes(r, 200, type, buf_str(&out));
    else
        fail_status(r, 406, "NotAcceptable", NULL, ZPAGES_ACCEPTED);
}
