/* Endpoints that describe the kubelet's process: /healthz, /metrics/slis, /statusz and /flagz. */
#include "lib/net/zpages.h"
#include "node/kubelet/context.h"
#include "node/kubelet/server/server_int.h"

/* The kubelet has one event loop, so a response shows that all of these work. */
static void observe_health(struct server *s)
{
    static const char *const checks[] = {"log", "ping", "syncloop"};
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++)
        health_slis_observe(&s->slis, "healthz", checks[i], true);
}

const char *component_write_health(struct request *q, struct buf *out)
{
    observe_health(q->server);
    buf_puts(out, "ok");
    return "text/plain; charset=utf-8";
}

const char *component_write_slis(struct request *q, struct buf *out)
{
    observe_health(q->server);
    health_slis_write(&q->server->slis, q->server->node->started_s, out);
    return "text/plain; version=0.0.4";
}

const char *component_write_status(struct request *q, struct buf *out)
{
    struct node *n = q->server->node;
    const int64_t now_s = node_now_s(n);
    const struct zpages z = {.component = "kubelet",
                             .started_s = n->started_s,
                             .uptime_s = now_s > n->started_s ? now_s - n->started_s : 0,
                             .paths = "/configz /flagz /healthz /metrics /statusz"};
    return zpages_write(&q->arena, &z, ZPAGE_STATUS, q->accept, out);
}

/* Settings in effect, under the names of upstream's flags. /configz has more. */
const char *component_write_flags(struct request *q, struct buf *out)
{
    const struct node_options *o = &q->server->node->o;
    struct arena *a = &q->arena;
    struct json *flags = json_new(a, JSON_OBJECT);
    json_set_cstr(a, flags, "anonymous-auth", "false");
    json_set_cstr(a, flags, "authentication-token-webhook", "true");
    json_set_cstr(a, flags, "authorization-mode", "Webhook");
    json_set_cstr(a, flags, "cluster-domain", o->cluster_domain);
    json_set_cstr(a, flags, "max-pods", arena_printf(a, "%lld", (long long)o->max_pods));
    json_set_cstr(a, flags, "port", arena_printf(a, "%u", o->kubelet_port));
    json_set_cstr(a, flags, "read-only-port", "0");
    json_set_cstr(a, flags, "rotate-certificates", "true");
    json_set_cstr(a, flags, "rotate-server-certificates", "true");
    return zpages_write(a, &(struct zpages){.component = "kubelet", .flags = flags}, ZPAGE_FLAGS,
                        q->accept, out);
}
