/*
 * Requests that end somewhere else: logs, exec, attach, port-forward at the kubelet, proxy at
 * nodes, pods and services. Here it is decided where to, with upstream's checks
 * (pkg/registry/core/pod/strategy.go); whoever carries the bytes is told through ops->proxy.
 *
 * Where to is taken from objects that others write, so addresses that would reach this machine's
 * own services (loopback, link-local, ...) are refused (CVE-2022-3294), except the machine's own.
 */
#include <stdio.h>

#include "api/admission/webhook/webhook.h"
#include "api/endpoint.h"
#include "api/object.h"
#include "api/reply.h"
#include "api/server.h"
#include "api/status.h"
#include "api/verbs/connect.h"
#include "api/write.h"
#include "port/net.h"

enum { KUBELET_PORT = 10250 };

struct place {
    struct api_request *r;
    struct arena *a;
    const struct json *object; /* the pod, node or service */
    struct str name, port;     /* of "scheme:name:port" */
    bool https;
};

static bool address_allowed(const struct api *api, struct str ip)
{
    static const char *const refused[] = {"127.", "169.254.", "0.",  "224.", "239.", "255.",
                                          "::1",  "fe8",      "fe9", "fea",  "feb",  "ff"};
    if (!ip.n || str_is(ip, "::"))
        return false;
    if (str_is(ip, api->node_addr))
        return true;
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        if (str_starts(ip, str_of(refused[i])))
            return false;
    return true;
}

void connect_hand_over(struct api_request *r, const struct api_proxy_target *to)
{
    if (!to->target || !to->host) {
        fail_memory(r);
        return;
    }
    request_enter(r);
    r->ended = true;
    list_remove(&r->link);
    r->ops->proxy(r->ctx, to);
    request_leave(r);
}

static void hand_over(struct api_request *r, struct str host, int64_t port, const char *server_name,
                      const char *target, const char *prefix)
{
    const struct api_proxy_target to = {.host = arena_strndup(&r->arena, host.p, host.n), .port = (uint16_t)port,
                                        .server_name = server_name, .target = target, .prefix = prefix};
    if (!address_allowed(r->api, host) || port <= 0 || port > 65535)
        fail_bad_request(r, "address not allowed");
    else
        connect_hand_over(r, &to);
}

int connect_find_kubelet(struct api_request *r, const struct json *node, struct api_proxy_target *ret_place)
{
    int64_t port = json_path_i64(node, "status.daemonEndpoints.kubeletEndpoint.Port", 0);
    struct str ip = STR("");
    for (const struct json *m = json_first(json_path(node, "status.addresses")); m && !ip.n; m = m->next)
        if (str_is(json_path_str(m, "type"), "InternalIP"))
            ip = json_path_str(m, "address");
    if (!ip.n)
        return -E_NOT_FOUND;
    if (!address_allowed(r->api, ip) || port < 0 || port > 65535 ||
        (str_is(ip, r->api->node_addr) && port == r->api->port)) /* CVE-2022-3294 */
        return -E_FORBIDDEN;
    const char *host = arena_strndup(&r->arena, ip.p, ip.n);
    const char *name = arena_strdup(&r->arena, json_path_cstr(node, "metadata.name"));
    if (!host || !name)
        return -E_NOMEM;
    *ret_place = (struct api_proxy_target){.host = host, .port = port ? (uint16_t)port : KUBELET_PORT,
                                           .server_name = name};
    return 0;
}

void connect_to_kubelet(struct api_request *r, struct str node, const char *target, const char *prefix)
{
    const struct json *n = object_load(r->api, &r->work, "", "nodes", STR(""), node, NULL);
    struct api_proxy_target to = {0};
    int rc = connect_find_kubelet(r, n, &to);
    to.target = target;
    to.prefix = prefix;
    if (!n)
        fail_not_found(r, schema_resource_find(STR(""), STR("v1"), STR("nodes")), node);
    else if (rc == -E_NOT_FOUND)
        fail_elsewhere(r, "the node has no InternalIP yet");
    else if (rc == -E_FORBIDDEN)
        fail_bad_request(r, "address not allowed");
    else
        connect_hand_over(r, &to);
}

/* ---- containers ---- */

static void put_names(struct buf *out, const struct json *containers)
{
    buf_putc(out, '[');
    for (const struct json *c = json_first(containers); c; c = c->next)
        buf_printf(out, "%s%s", c == json_first(containers) ? "" : " ", json_path_cstr(c, "name"));
    buf_putc(out, ']');
}

static bool has_container(const struct json *list, struct str name)
{
    for (const struct json *c = json_first(list); c; c = c->next)
        if (str_eq(json_path_str(c, "name"), name))
            return true;
    return false;
}

/* The container that is meant; nonzero: answered. */
static int find_container(struct api_request *r, const struct json *pod, struct str *ret)
{
    const struct json *main = json_path(pod, "spec.containers"),
                      *init = json_path(pod, "spec.initContainers");
    const struct json *ephemeral = json_path(pod, "spec.ephemeralContainers");
    struct str name = url_param(&r->url, "container");
    struct buf text CLEANUP_BUF;
    buf_init(&text, 4096);
    if (!name.n && json_count(main) == 1) {
        *ret = json_path_str(json_first(main), "name");
        return 0;
    }
    if (!name.n) {
        buf_printf(&text, "a container name must be specified for pod " STR_FMT ", choose one of: ",
                   STR_ARG(r->url.name));
        put_names(&text, main);
        if (json_count(init)) {
            buf_puts(&text, " or one of the init containers: ");
            put_names(&text, init);
        }
        return fail_bad_request(r, "%s", buf_cstr(&text));
    }
    if (!has_container(main, name) && !has_container(init, name) && !has_container(ephemeral, name))
        return fail_bad_request(r, "container " STR_FMT " is not valid for pod " STR_FMT,
                                STR_ARG(name), STR_ARG(r->url.name));
    *ret = name;
    return 0;
}

static void put_escaped(struct buf *out, struct str s)
{
    for (size_t i = 0; i < s.n; i++) {
        char c = s.p[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                     c == '-' || c == '_' || c == '.' || c == '~';
        if (plain)
            buf_putc(out, c);
        else
            buf_printf(out, "%%%02X", (unsigned char)c);
    }
}

void connect_put_param(struct buf *out, const char *name, struct str value)
{
    bool first = str_find_byte(buf_str(out), '?') < 0;
    buf_printf(out, "%c%s=", first ? '?' : '&', name);
    put_escaped(out, value);
}

static const char *kept(struct api_request *r, struct buf *b)
{
    return b->failed ? NULL : arena_strdup(&r->arena, buf_cstr(b));
}

/* ---- pods: log, exec, attach, portforward ---- */

static int load_pod(struct api_request *r, const struct json **ret)
{
    const struct json *pod =
        object_load(r->api, &r->work, "", "pods", r->url.ns, r->url.name, NULL);
    if (!pod)
        return fail_not_found(r, schema_resource_find(STR(""), STR("v1"), STR("pods")),
                              r->url.name);
    *ret = pod;
    return 0;
}

static void pod_log(struct api_request *r)
{
    static const char *const passed[] = {"follow",     "previous",  "sinceSeconds", "sinceTime",
                                         "timestamps", "tailLines", "limitBytes",   "stream"};
    const struct json *pod;
    struct str container;
    struct buf target CLEANUP_BUF;
    buf_init(&target, 16 * 1024);
    if (load_pod(r, &pod) != 0 || find_container(r, pod, &container) != 0)
        return;
    struct str node = json_path_str(pod, "spec.nodeName");
    if (!node.n) {
        reply_bytes(r, 200, "text/plain", STR(""));
        return;
    }
    buf_printf(&target, "/containerLogs/" STR_FMT "/" STR_FMT "/" STR_FMT, STR_ARG(r->url.ns),
               STR_ARG(r->url.name), STR_ARG(container));
    for (size_t i = 0; i < sizeof passed / sizeof passed[0]; i++) {
        struct str v = url_param(&r->url, passed[i]);
        if (v.n)
            connect_put_param(&target, passed[i], v);
    }
    connect_to_kubelet(r, node, kept(r, &target), NULL);
}

static void put_streams(struct api_request *r, struct buf *target)
{
    static const struct {
        const char *own, *kubelet;
    } flags[] = {{"stdin", "input"}, {"stdout", "output"}, {"stderr", "error"}, {"tty", "tty"}};
    for (size_t i = 0; i < 4; i++)
        if (url_flag(&r->url, flags[i].own))
            connect_put_param(target, flags[i].kubelet, STR("1"));
    for (size_t i = 0; i < r->url.param_count; i++)
        if (str_is(r->url.params[i].name, "command"))
            connect_put_param(target, "command", r->url.params[i].value);
}

static void pod_stream(struct api_request *r, const char *verb)
{
    const struct json *pod;
    struct str container;
    struct buf target CLEANUP_BUF;
    bool ports = cstr_eq(verb, "portForward");
    buf_init(&target, 64 * 1024);
    if (load_pod(r, &pod) != 0 || (!ports && find_container(r, pod, &container) != 0))
        return;
    struct str node = json_path_str(pod, "spec.nodeName");
    if (!node.n) {
        fail_bad_request(r, "pod " STR_FMT " does not have a host assigned", STR_ARG(r->url.name));
        return;
    }
    if (cstr_eq(verb, "exec") && !url_param(&r->url, "command").n) {
        fail_bad_request(r, "you must specify at least 1 command for the container");
        return;
    }
    buf_printf(&target, "/%s/" STR_FMT "/" STR_FMT, verb, STR_ARG(r->url.ns), STR_ARG(r->url.name));
    if (ports) {
        for (size_t i = 0; i < r->url.param_count; i++)
            if (str_is(r->url.params[i].name, "ports"))
                connect_put_param(&target, "port", r->url.params[i].value);
    } else {
        buf_printf(&target, "/" STR_FMT, STR_ARG(container));
        put_streams(r, &target);
    }
    connect_to_kubelet(r, node, kept(r, &target), NULL);
}

/* ---- proxy ---- */

/* "name", "name:port" or "scheme:name:port" */
static int split_name(struct place *p)
{
    struct str rest = p->r->url.name, part[3];
    size_t n = 0;
    while (n < 3 && str_split(&rest, ':', &part[n]))
        n++;
    p->name = n == 3 ? part[1] : part[0];
    p->port = n == 3 ? part[2] : n == 2 ? part[1] : STR("");
    p->https = n == 3 && str_is(part[0], "https");
    if (n == 3 && !p->https && part[0].n && !str_is(part[0], "http"))
        p->name = STR("");
    return p->name.n ? 0
                     : fail_bad_request(p->r, "invalid proxy request \"" STR_FMT "\"",
                                        STR_ARG(p->r->url.name));
}

static const char *proxy_target(struct api_request *r)
{
    struct str rest = r->url.rest.n ? r->url.rest : STR("/");
    return arena_printf(&r->arena, STR_FMT "%s" STR_FMT, STR_ARG(rest), r->url.query.n ? "?" : "",
                        STR_ARG(r->url.query));
}

static const char *proxy_prefix(struct api_request *r)
{
    return arena_strndup(&r->arena, r->url.path.p, r->url.path.n - r->url.rest.n);
}

/* A page's own links are relative to its root, which ends in a slash. */
static bool sent_to_root(struct api_request *r)
{
    bool reads = cstr_eq(r->method, "GET") || cstr_eq(r->method, "HEAD");
    if (r->url.rest.n || !reads)
        return false;
    const char *to = arena_printf(&r->arena, STR_FMT "/%s" STR_FMT, STR_ARG(r->url.path),
                                  r->url.query.n ? "?" : "", STR_ARG(r->url.query));
    if (!to) {
        fail_memory(r);
        return true;
    }
    const struct api_header headers[] = {{STR("location"), str_of(to)}, {STR("content-length"), STR("0")}};
    r->head_sent = true;
    if (r->ops->head(r->ctx, 301, headers, 2))
        request_end(r);
    else
        request_gone(r);
    return true;
}

static int load(struct place *p, const char *resource)
{
    p->object = object_load(p->r->api, p->a, "", resource, p->r->url.ns, p->name, NULL);
    if (p->object)
        return 0;
    return fail_not_found(p->r, schema_resource_find(STR(""), STR("v1"), str_of(resource)),
                          p->name);
}

static void pod_proxy(struct place *p)
{
    int64_t port = 0;
    if (load(p, "pods") != 0)
        return;
    if (p->port.n && str_to_i64(p->port, &port) < 0) {
        fail_bad_request(p->r, "invalid port in \"" STR_FMT "\"", STR_ARG(p->r->url.name));
        return;
    }
    for (const struct json *c = json_first(json_path(p->object, "spec.containers")); c && !port;
         c = c->next)
        port = json_path_i64(json_first(json_get(c, "ports")), "containerPort", 0);
    struct str ip = json_path_str(p->object, "status.podIP");
    if (!ip.n)
        fail_bad_request(p->r, "address not allowed: the pod has no address yet");
    else
        hand_over(p->r, ip, port ? port : 80, p->https ? "" : NULL, proxy_target(p->r), proxy_prefix(p->r));
}

static const struct json *find_port(const struct place *p)
{
    int64_t number = 0;
    bool numeric = p->port.n && str_to_i64(p->port, &number) == 0;
    const struct json *ports = json_path(p->object, "spec.ports");
    if (!p->port.n)
        return json_first(ports);
    for (const struct json *m = json_first(ports); m; m = m->next)
        if (numeric ? json_path_i64(m, "port", 0) == number
                    : str_eq(json_path_str(m, "name"), p->port))
            return m;
    return NULL;
}

static void service_proxy(struct place *p)
{
    struct api_request *r = p->r;
    struct endpoint chosen;
    if (load(p, "services") != 0)
        return;
    const struct json *port = find_port(p);
    if (!port) {
        fail_elsewhere(r, "no service port found for the requested name or number");
        return;
    }
    int rc = endpoint_choose(r->api, p->a, p->object, port, &chosen);
    if (rc == -E_NOMEM)
        fail_memory(r);
    else if (rc < 0)
        fail_elsewhere(r, arena_printf(&r->arena, "no endpoints available for service \"" STR_FMT "\"",
                               STR_ARG(p->name)));
    else
        hand_over(r, chosen.ip, chosen.addr.port, p->https ? "" : NULL, proxy_target(r), proxy_prefix(r));
}

static void connect_to(struct api_request *r)
{
    const char *name = schema_resource_name(r->resource);
    struct place p = {.r = r, .a = &r->work};
    if (cstr_eq(name, "pods/log"))
        pod_log(r);
    else if (cstr_eq(name, "pods/exec"))
        pod_stream(r, "exec");
    else if (cstr_eq(name, "pods/attach"))
        pod_stream(r, "attach");
    else if (cstr_eq(name, "pods/portforward"))
        pod_stream(r, "portForward");
    else if (split_name(&p) != 0 || sent_to_root(r))
        return;
    else if (cstr_eq(name, "nodes/proxy"))
        connect_to_kubelet(r, p.name, proxy_target(r), proxy_prefix(r));
    else if (cstr_eq(name, "pods/proxy"))
        pod_proxy(&p);
    else if (cstr_eq(name, "services/proxy"))
        service_proxy(&p);
    else
        fail_no_route(r);
}

static void admitted(struct write *w)
{
    connect_to(w->r);
}

void connect_handle(struct api_request *r)
{
    if (cstr_eq(schema_resource_subresource(r->resource), "log") ||
        hooks_ask_connect(r, admitted) == 0)
        connect_to(r);
}
