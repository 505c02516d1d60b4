/*
 * Requests that end somewhere else: logs, exec, attach, port-forward at the kubelet, proxy at
 * nodes, pods and services. Here it is decided where to, with upstream's checks
 * (pkg/registry/core/pod/strategy.go); whoever carries the bytes is told through ops->proxy. The query is
 * decoded once, into the object that admission judges, and only that object is carried out.
 *
 * Where to is taken from objects that others write, so addresses that would reach this machine's
 * own services (loopback, link-local, ...) are refused (CVE-2022-3294), except the machine's own.
 */
#include <stdio.h>

#include "controlplane/api/admission/webhook/webhook.h"
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/endpoint.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/connect.h"
#include "controlplane/api/write.h"
#include "lib/port/net.h"
#include "lib/net/pod_options.h"

struct place {
    struct api_request *r;
    struct arena *a;
    const struct json *object; /* the pod, node or service */
    const char *target, *prefix;
    struct str name, port;     /* of "scheme:name:port" */
    bool https;
};

static bool is_own_address(const struct api *api, struct str ip)
{
    struct net_addr addr, own;
    return net_addr_parse(ip, false, &addr) == 0 && net_addr_parse(str_of(api->node_addr), false, &own) == 0 &&
           addr.family == own.family && memcmp(addr.ip, own.ip, sizeof own.ip) == 0;
}

/* Compares bytes, since an address has many spellings. */
static bool address_allowed(const struct api *api, struct str ip)
{
    static const uint8_t embeds_ipv4[10];
    struct net_addr addr;
    if (is_own_address(api, ip))
        return true;
    if (net_addr_parse(ip, false, &addr) < 0 || net_addr_is_local(&addr) || addr.ip[0] == 0xff)
        return false;
    return addr.family == 4 ? addr.ip[0] >> 4 != 0xe /* multicast */
                            : memcmp(addr.ip, embeds_ipv4, sizeof embeds_ipv4) != 0;
}

void connect_hand_over(struct api_request *r, const struct api_proxy_target *to)
{
    if (!to->target || !to->host) {
        fail_memory(r);
        return;
    }
    request_enter(r);
    request_proxy(r, to);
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
    for (const struct json *m = json_first(json_path(node, "status.addresses")); m && !ip.n; m = m->next)
        if (str_is(json_path_str(m, "type"), "ExternalIP")) /* some clouds report no other */
            ip = json_path_str(m, "address");
    if (!ip.n)
        return -E_NOT_FOUND;
    if (!address_allowed(r->api, ip) || port < 0 || port > 65535 ||
        (is_own_address(r->api, ip) && port == r->api->port)) /* CVE-2022-3294 */
        return -E_FORBIDDEN;
    const char *host = arena_strndup(&r->arena, ip.p, ip.n);
    const char *name = arena_strdup(&r->arena, json_path_cstr(node, "metadata.name"));
    if (!host || !name)
        return -E_NOMEM;
    *ret_place = (struct api_proxy_target){.host = host, .port = port ? (uint16_t)port : KUBELET_DEFAULT_PORT,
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
static int find_container(struct api_request *r, const struct json *pod, struct str name, struct str *ret)
{
    const struct json *main = json_path(pod, "spec.containers"),
                      *init = json_path(pod, "spec.initContainers");
    const struct json *ephemeral = json_path(pod, "spec.ephemeralContainers");
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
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
    const struct json *pod;
    struct pod_log_options o;
    struct str container;
    struct err err = {0};
    struct buf target CLEANUP_BUF;
    buf_init(&target, LIMIT_HEADER_BYTES);
    int rc = pod_log_options_decode(&r->url.query, &o, &err);
    if (rc == -E_INVALID)
        fail_status(r, 422, "Invalid", NULL, "PodLogOptions \"" STR_FMT "\" is invalid: %s", STR_ARG(r->url.name),
                    err.text);
    else if (rc < 0)
        fail_code(r, rc, err.text);
    if (rc < 0 || load_pod(r, &pod) != 0 || find_container(r, pod, o.container, &container) != 0)
        return;
    struct str node = json_path_str(pod, "spec.nodeName");
    if (!node.n) {
        reply_bytes(r, 200, "text/plain", STR(""));
        return;
    }
    buf_printf(&target, "/containerLogs/" STR_FMT "/" STR_FMT "/" STR_FMT, STR_ARG(r->url.ns),
               STR_ARG(r->url.name), STR_ARG(container));
    pod_log_options_encode(&target, &o);
    connect_to_kubelet(r, node, kept(r, &target), NULL);
}

static const struct stream_route {
    const char *subresource, *kubelet_path;
    enum pod_stream stream;
} stream_routes[] = {{"exec", "exec", POD_EXEC}, {"attach", "attach", POD_ATTACH},
                     {"portforward", "portForward", POD_PORT_FORWARD}};

/* NULL: the request is for a proxy. */
static const struct stream_route *stream_route_of(const struct api_request *r)
{
    for (size_t i = 0; i < sizeof stream_routes / sizeof stream_routes[0]; i++)
        if (cstr_eq(schema_resource_subresource(r->resource), stream_routes[i].subresource))
            return &stream_routes[i];
    return NULL;
}

/* A WebSocket request is a GET, which read-only roles allow. nonzero: answered. */
static int authorize_stream(struct api_request *r)
{
    if (cstr_eq(r->url.verb, "create") || !json_path_bool(r->api->settings, "streams_require_create", true))
        return 0;
    return auth_require_verb(r, "create");
}

/* The kubelet routes by the first segment of the path, after this same normalization. */
static bool is_kubelet_stream(struct arena *a, const char *target)
{
    struct str path, query, first = {0};
    url_split(str_of(target), &path, &query);
    if (url_path_decode(a, path, &path, NULL) < 0)
        return true;
    while (!first.n && str_split(&path, '/', &first))
        continue;
    for (size_t i = 0; i < sizeof stream_routes / sizeof stream_routes[0]; i++)
        if (str_is(first, stream_routes[i].kubelet_path))
            return true;
    return false;
}

static void pod_stream(struct api_request *r, const struct stream_route *route, const struct json *options)
{
    const struct json *pod;
    struct str container;
    struct buf target CLEANUP_BUF;
    bool ports = route->stream == POD_PORT_FORWARD;
    buf_init(&target, LIMIT_BODY_BYTES);
    if (load_pod(r, &pod) != 0 ||
        (!ports && find_container(r, pod, json_path_str(options, "container"), &container) != 0))
        return;
    struct str node = json_path_str(pod, "spec.nodeName");
    if (!node.n) {
        fail_bad_request(r, "pod " STR_FMT " does not have a host assigned", STR_ARG(r->url.name));
        return;
    }
    if (route->stream == POD_EXEC && !json_str(json_first(json_get(options, "command"))).n) {
        fail_bad_request(r, "you must specify at least 1 command for the container");
        return;
    }
    buf_printf(&target, "/%s/" STR_FMT "/" STR_FMT, route->kubelet_path, STR_ARG(r->url.ns), STR_ARG(r->url.name));
    if (!ports)
        buf_printf(&target, "/" STR_FMT, STR_ARG(container));
    pod_stream_options_encode(&target, options);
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
    if (rest.p || (n == 3 && !p->https && part[0].n && !str_is(part[0], "http")))
        p->name = STR("");
    return p->name.n ? 0
                     : fail_bad_request(p->r, "invalid proxy request \"" STR_FMT "\"",
                                        STR_ARG(p->r->url.name));
}

/* The query is the backend's to read, so it stays as it was sent. */
static const char *proxy_target(struct api_request *r, struct str path)
{
    struct buf target CLEANUP_BUF;
    buf_init(&target, LIMIT_BODY_BYTES);
    if (!str_starts(path, STR("/")))
        buf_putc(&target, '/');
    url_path_encode(&target, path);
    if (r->url.query.text.n)
        buf_printf(&target, "?" STR_FMT, STR_ARG(r->url.query.text));
    return kept(r, &target);
}

/* A page's own links are relative to its root, which ends in a slash. */
static bool sent_to_root(struct api_request *r)
{
    bool reads = cstr_eq(r->method, "GET") || cstr_eq(r->method, "HEAD");
    if (r->url.rest.n || !reads)
        return false;
    const char *to = arena_printf(&r->arena, STR_FMT "/%s" STR_FMT, STR_ARG(r->url.path),
                                  r->url.query.text.n ? "?" : "", STR_ARG(r->url.query.text));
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

/* *port stays if the name has none. nonzero: answered. */
static int read_port(const struct place *p, int64_t *port)
{
    if (p->port.n && (str_to_i64(p->port, port) < 0 || *port < 1 || *port > UINT16_MAX))
        return fail_bad_request(p->r, "invalid port in \"" STR_FMT "\"", STR_ARG(p->r->url.name));
    return 0;
}

/* Another port than the kubelet's is dialed like a pod's, without our certificate. */
static void node_proxy(struct place *p)
{
    struct api_proxy_target kubelet;
    int64_t port = 0;
    if (read_port(p, &port) != 0 || (port && load(p, "nodes") != 0))
        return;
    if (port && connect_find_kubelet(p->r, p->object, &kubelet) == 0 && port != kubelet.port)
        hand_over(p->r, str_of(kubelet.host), port, p->https ? "" : NULL, p->target, p->prefix);
    else if (!is_kubelet_stream(p->a, p->target) || authorize_stream(p->r) == 0)
        connect_to_kubelet(p->r, p->name, p->target, p->prefix);
}

static void pod_proxy(struct place *p)
{
    int64_t port = 0;
    if (load(p, "pods") != 0 || read_port(p, &port) != 0)
        return;
    for (const struct json *c = json_first(json_path(p->object, "spec.containers")); c && !port;
         c = c->next)
        port = json_path_i64(json_first(json_get(c, "ports")), "containerPort", 0);
    struct str ip = json_path_str(p->object, "status.podIP");
    if (!ip.n)
        fail_bad_request(p->r, "address not allowed: the pod has no address yet");
    else
        hand_over(p->r, ip, port ? port : 80, p->https ? "" : NULL, p->target, p->prefix);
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
        hand_over(r, chosen.ip, chosen.addr.port, p->https ? "" : NULL, p->target, p->prefix);
}

static void proxy(struct api_request *r, const struct json *options)
{
    const char *name = schema_resource_name(r->resource);
    struct place p = {.r = r, .a = &r->work, .target = proxy_target(r, json_path_str(options, "path")),
                      .prefix = arena_str(&r->arena, r->url.proxy_root).p};
    if (!p.target || !p.prefix)
        fail_memory(r);
    else if (split_name(&p) != 0 || sent_to_root(r))
        return;
    else if (cstr_eq(name, "nodes/proxy"))
        node_proxy(&p);
    else if (cstr_eq(name, "pods/proxy"))
        pod_proxy(&p);
    else if (cstr_eq(name, "services/proxy"))
        service_proxy(&p);
    else
        fail_no_route(r);
}

static void admitted(struct write *w)
{
    const struct stream_route *route = stream_route_of(w->r);
    if (route)
        pod_stream(w->r, route, w->view);
    else
        proxy(w->r, w->view);
}

/* PodExecOptions, PodProxyOptions and the like. nonzero: answered. */
static int decode_options(struct write *w)
{
    struct api_request *r = w->r;
    const struct stream_route *route = stream_route_of(r);
    struct err err = {0};
    w->view = json_new(w->a, JSON_OBJECT);
    int rc = route ? pod_stream_options_decode(w->a, &r->url.query, route->stream, POD_QUERY_API, &w->view, &err) : 0;
    if (rc < 0)
        return fail_code(r, rc, err.text);
    if (r->url.rest.n)
        json_set_str(w->a, w->view, "path", r->url.rest);
    json_set_cstr(w->a, w->view, "kind", schema_resource_kind(r->resource));
    json_set_cstr(w->a, w->view, "apiVersion", "v1");
    return w->a->failed ? fail_memory(r) : 0;
}

void connect_handle(struct api_request *r)
{
    if (cstr_eq(schema_resource_subresource(r->resource), "log")) {
        pod_log(r);
        return;
    }
    struct write *w = write_new(r, schema_resource_main(r->resource), r->url.ns, r->url.name);
    if (!w)
        return;
    w->again = connect_handle;
    if (stream_route_of(r) && authorize_stream(r) != 0)
        return;
    if (decode_options(w) == 0 && hooks_ask(w, "CONNECT", admitted) == 0)
        admitted(w);
}
