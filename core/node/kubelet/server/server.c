/* Who may ask, and what for. See server.h. */
#include "node/kubelet/server/server_int.h"

#include <stdarg.h>
#include <stdio.h>

#include "lib/base/identities.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/context.h"
#include "node/kubelet/images/layer_server.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "lib/net/http/body_pipe.h"
#include "node/kubelet/server/stream_tokens.h"
#include "lib/port/repair.h"
#include "lib/net/http/http_pools.h"
#include "lib/net/http/http_status.h"

enum { ARENA_BYTES = 1024 * 1024, MOST_PARTS = 6 };
enum { REVIEWS_MAX = 32, STREAMS_MAX = 4096 };

static const struct client_pool_type reviews = {"kubelet authorizations", "send fewer requests at once", REVIEWS_MAX, pool_slot_evict};
static const struct client_pool_type streams = {"log, exec and port-forward streams", "close unused ones", STREAMS_MAX, pool_slot_evict};

int server_take_stream(struct server *s, const struct pod *p, struct pool_slot *slot)
{
    return pool_slot_take(&s->streams, holder_of_namespace(str_of(p->namespace)).text, slot);
}

/* ---- answers ---- */

void request_free(struct request *q)
{
    if (q->busy)
        return;
    load_forget(q);
    repair_forget(q->repair);
    review_forget(q);
    pool_slot_release(&q->slot);
    log_response_abandon(q->node_log);
    logread_free(q->logread);
    log_socket_free(q->log_socket);
    if (q->pod)
        pod_unref(q->pod);
    list_remove(&q->link);
    arena_done(&q->arena);
    mem_free(q);
}

void request_fail(struct request *q, int status, const char *fmt, ...)
{
    char text[1024];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    if (q->http) {
        http_request_set_ctx(q->http, NULL); /* its body may still come */
        http_reply_status(q->http, status, text);
    }
    q->http = NULL;
    request_free(q);
}

/* ---- authorization ---- */

/* 0, or -E_UNAUTHORIZED, -E_FORBIDDEN with the reason. */
static int authorize(struct http_request *r, struct err *err)
{
    struct cert_info peer;
    int rc = http_request_peer_cert(r, &peer, err);
    if (rc < 0)
        return err_set(err, E_UNAUTHORIZED, "Unauthorized");
    if (!(peer.use & CERT_USE_CLIENT))
        return err_set(err, E_UNAUTHORIZED, "Unauthorized: the certificate is not for clients");
    if (cstr_eq(peer.common_name, IDENTITY_KUBELET_CLIENT))
        return 0;
    for (size_t i = 0; i < peer.org_count; i++)
        if (cstr_eq(peer.orgs[i], "system:masters"))
            return 0;
    return err_set(err, E_FORBIDDEN, "Forbidden (user=%.100s, resource=nodes, subresource=proxy)", peer.common_name);
}

/* ---- paths ---- */

static bool find_target(struct request *q, char **parts, size_t count, bool with_container)
{
    struct node *n = q->server->node;
    size_t at = with_container && count == 5 ? 4 : 3; /* .../namespace/pod[/uid]/container */
    struct pod *p = pods_find(n, parts[1], parts[2]);
    if (!p) {
        request_fail(q, 404, "pod does not exist");
        return false;
    }
    q->pod = p;
    pod_ref(p);
    q->container = with_container ? pod_container(p, parts[at]) : NULL;
    if (with_container && !q->container) {
        request_fail(q, 404, "container %s not found in pod %s_%s", parts[at], p->name, p->namespace);
        return false;
    }
    return true;
}

static bool is_stream(const char *verb)
{
    return cstr_eq(verb, "exec") || cstr_eq(verb, "attach") || cstr_eq(verb, "portForward");
}

static void route_pod(struct request *q, char **parts, size_t count)
{
    bool logs = cstr_eq(parts[0], "containerLogs"), forward = cstr_eq(parts[0], "portForward");
    size_t least = forward ? 3 : 4;
    if (count < least || count > least + 1) {
        request_fail(q, 404, "404 page not found");
        return;
    }
    if (!find_target(q, parts, count, !forward))
        return;
    if (logs)
        requests_logs(q);
    else
        requests_stream(q, cstr_eq(parts[0], "exec"), forward);
}

const char *request_subresource(const char *path)
{
    enum log_route route = log_service_route(str_of(path));
    return route == LOG_ROUTE_LOGS ? "log" : route == LOG_ROUTE_BUNDLE ? "proxy" : stats_subresource(path);
}

void request_respond(struct request *q)
{
    if (stats_subresource(q->path))
        stats_respond(q);
    else
        node_logs_respond(q);
}

static void route(struct request *q)
{
    char *parts[MOST_PARTS] = {0};
    struct str rest = str_of(q->path), part;
    size_t count = 0;
    while (str_split(&rest, '/', &part)) {
        if (part.n == 0)
            continue;
        if (count == MOST_PARTS) {
            count = 0;
            break;
        }
        parts[count++] = arena_strndup(&q->arena, part.p, part.n);
    }
    const char *verb = count ? parts[0] : "";
    if (q->arena.failed)
        request_fail(q, 500, "out of memory");
    else if (q->stranger)
        review_begin(q);
    else if (request_subresource(q->path))
        request_respond(q);
    else if (cstr_eq(verb, "usage") && count == 2)
        metrics_read(q, cstr_eq(parts[1], "nodes"));
    else if (cstr_eq(verb, "containerLogs") || is_stream(verb))
        route_pod(q, parts, count);
    else
        request_fail(q, 404, "404 page not found");
}

/* ---- from the HTTP server ---- */

void request_take_upgrade(struct request *q, const struct http_head *head)
{
    struct str websocket = http_header_get(head, "sec-websocket-protocol");
    q->websocket = http_header_has(head, "upgrade", "websocket");
    q->spdy = http_header_has(head, "upgrade", "spdy/3.1");
    q->websocket_key = arena_str(&q->arena, http_header_get(head, "sec-websocket-key"));
    if (q->websocket) {
        q->protocols = arena_str(&q->arena, websocket);
        return;
    }
    struct buf all CLEANUP_BUF = {0};
    buf_init(&all, LIMIT_HEADER_BYTES);
    for (size_t i = 0; i < head->header_count; i++)
        if (str_is(head->headers[i].name, "x-stream-protocol-version"))
            buf_printf(&all, "%s" STR_FMT, buf_len(&all) ? "," : "", STR_ARG(head->headers[i].value));
    q->protocols = arena_str(&q->arena, buf_str(&all));
}

static int decode_target(struct request *q, struct str target, struct err *err)
{
    struct str path, query;
    url_split(arena_str(&q->arena, target), &path, &query);
    int rc = url_path_decode(&q->arena, path, &path, err);
    q->path = rc < 0 ? "" : path.p;
    return rc < 0 ? rc : url_query_parse(&q->arena, query, &q->query, err);
}

static bool is_revoked(const struct server *s, struct http_request *r)
{
    struct cert_info peer;
    struct err err = {0};
    return s->revocations.list.users.count && http_request_peer_cert(r, &peer, &err) == 0 &&
           revocation_list_has_cert(&s->revocations.list, &peer);
}

static void on_begin(void *server_ctx, struct http_request *r, const struct http_head *head)
{
    struct server *s = server_ctx;
    struct err err = {0}, malformed = {0};
    if (is_revoked(s, r)) {
        http_request_set_ctx(r, NULL);
        http_reply_status(r, 401, "Unauthorized: " REVOKED_MESSAGE);
        return;
    }
    if (s->node->layer_server && cstr_eq(head->method, "GET") && str_starts(head->target, STR(LAYER_SERVER))) {
        http_request_set_ctx(r, NULL);
        layer_server_respond(s->node->layer_server, r, head->target);
        return;
    }
    int rc = authorize(r, &err);
    struct request *q = mem_zalloc(sizeof *q);
    http_request_set_ctx(r, q);
    if (!q) {
        http_reply_status(r, 500, "out of memory");
        return;
    }
    q->server = s;
    q->http = r;
    arena_init(&q->arena, ARENA_BYTES);
    list_push_back(&s->requests, &q->link);
    int decoded = decode_target(q, head->target, &malformed);
    q->method = arena_strdup(&q->arena, head->method);
    q->stranger = rc < 0;
    q->authorization = arena_str(&q->arena, http_header_get(head, "authorization"));
    q->accept = arena_str(&q->arena, http_header_get(head, "accept"));
    request_take_upgrade(q, head);
    if (q->arena.failed)
        request_fail(q, 500, "out of memory");
    else if (q->stranger && !(cstr_eq(q->method, "GET") && request_subresource(q->path)))
        request_fail(q, err_http_status(err.code), "%s", err.text);
    else if (decoded < 0)
        request_fail(q, 400, "%s", malformed.text);
    else if (cstr_eq(q->method, "POST") && cstr_eq(q->path, "/images/load"))
        load_begin(q);
    else if (cstr_eq(q->method, "POST") && cstr_eq(q->path, "/releases"))
        load_release_begin(q, head->content_length);
    else if (str_starts(str_of(q->path), STR(REPAIR_KUBELET_PATH)))
        repair_respond(q, head);
}

/* Only an archive of images or of a volume has a body that matters. */
static void on_body(void *ctx, struct http_request *r, struct str bytes)
{
    struct request *q = ctx;
    (void)r;
    if (q && q->load)
        load_body(q, bytes);
    else if (q && q->repair)
        body_pipe_write(repair_pipe(q->repair), bytes);
}

static void on_complete(void *ctx, struct http_request *r)
{
    struct request *q = ctx;
    (void)r;
    if (q && q->load)
        load_complete(q);
    else if (q && q->repair)
        body_pipe_complete(repair_pipe(q->repair));
    else if (q)
        route(q);
}

static void on_aborted(void *ctx, struct http_request *r)
{
    struct request *q = ctx;
    (void)r;
    if (!q)
        return;
    q->http = NULL;
    request_free(q);
}

static void on_drained(void *ctx, struct http_request *r)
{
    struct request *q = ctx;
    (void)r;
    if (q && q->node_log)
        log_response_drained(q->node_log);
    else if (q && q->repair)
        body_pipe_drained(repair_pipe(q->repair));
    else if (q)
        requests_logs_drained(q);
}

/* ---- life ---- */

int server_new(struct node *n, int listen_fd, struct server **ret_server)
{
    static const struct http_server_handlers handlers = {on_begin, on_body, on_complete, on_aborted, on_drained};
    struct server *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->node = n;
    client_pool_init(&s->reviews, &reviews, n->loop, pool_notes_reporter(n->o.pool_notes));
    client_pool_init(&s->streams, &streams, n->loop, pool_notes_reporter(n->o.pool_notes));
    list_init(&s->requests);
    list_init(&s->upgrades);
    list_init(&s->repairs);
    log_service_init(&s->logs, n->loop, n->o.operations);
    node_revocations_init(&s->revocations, n);
    struct http_server_options o = {.loop = n->loop, .net = n->o.net, .tls = n->o.serving,
                                    .listen_fd = listen_fd, .group = &s->revocations.connections,
                                    .handlers = &handlers, .ctx = s};
    int rc = http_server_new(&o, &s->http);
    if (rc < 0) {
        node_revocations_done(&s->revocations);
        mem_free(s);
        return rc;
    }
    conn_pools_init(http_server_pools(s->http), n->loop, pool_notes_reporter(n->o.pool_notes));
    *ret_server = s;
    return 0;
}

void server_free(struct server *s)
{
    struct request *q, *next;
    if (!s)
        return;
    http_server_free(s->http);
    stream_tokens_free(s->stream_tokens);
    upgrades_free(s);
    LIST_EACH_SAFE (q, next, &s->requests, link) {
        q->busy = false; /* nothing answers any more */
        q->http = NULL;
        request_free(q);
    }
    repairs_free(s);
    health_slis_done(&s->slis);
    log_service_done(&s->logs);
    node_revocations_done(&s->revocations);
    mem_free(s);
}
