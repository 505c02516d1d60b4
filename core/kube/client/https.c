/*
 * HTTPS transport: a few idle connections are kept; a call takes one or opens one. A call that
 * meets a kept connection which the server had closed meanwhile is sent again once on a new one,
 * if nothing of an answer has come. A connection on which the server has chosen HTTP/2 is shared.
 */
#include "kube/client/https.h"

#include <stdio.h>

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "lib/net/http/http2_client.h"

enum { IDLE_MAX = 4, IDLE_MS = 60 * 1000, STALL_MS = 30 * 1000, LOOK_MS = 5000, RETURN_MS = 60 * 1000 };

enum { TOKEN_BYTES = LIMIT_HEADER_BYTES / 2 };

struct idle {
    struct list link;
    struct https *https;
    struct conn *conn;
    struct loop_timer timer;
};

struct shared {
    struct list link;
    struct http2_client *client;
};

struct https {
    struct client_https_options o;
    char *server_name, *bearer, *user_agent;
    char host[300];
    struct client_server servers[CLIENT_SERVERS];
    size_t server_count, current;
    unsigned generation; /* one more with each change of the current server */
    struct list idle, shared, calls;
    size_t idle_count;
    /* The first connection is opened alone: the others then take up its TLS session. With HTTP/2 every
     * one is, since the others share it. */
    struct client_call *first;
    bool opened;
    char failure[600]; /* why a call last reached no server */
    struct loop_timer look;   /* for the first server, while another is used */
    struct client looker;     /* asks it whether it is ready; without ops: it is not being asked */
    struct client_call *look_call;
};

struct client_call {
    struct list link;
    struct https *https;
    struct client_handlers handlers;
    void *ctx;
    char *method, *path, *content_type, *accept;
    struct buf body;
    int timeout_ms;
    struct conn *conn;      /* being opened */
    struct http_call *http; /* on its way */
    struct http2_stream *stream; /* the same, on a shared connection */
    struct loop_timer start;
    struct net_addr server; /* whom conn and http are connected to */
    unsigned generation;
    size_t tried; /* servers that could not be connected to */
    bool reused, repeated, answered;
    bool left; /* a watch at a server that is no longer used: it ends */
    int failed; /* the result of `first`, for which it waited; told from the loop */
};

/* ---- idle connections ---- */

static void idle_drop(struct idle *i)
{
    loop_timer_cancel(i->https->o.loop, &i->timer);
    list_remove(&i->link);
    i->https->idle_count--;
    conn_free(i->conn);
    mem_free(i);
}

static void idle_closed(void *ctx, int rc, const char *message)
{
    (void)rc;
    (void)message;
    idle_drop(ctx);
}

static void idle_data(void *ctx, struct str bytes)
{
    (void)bytes;
    idle_drop(ctx); /* an answer to nothing */
}

static void idle_timeout(void *ctx)
{
    idle_drop(ctx);
}

static void idle_keep(struct https *s, struct conn *c)
{
    static const struct conn_handlers handlers = {NULL, idle_data, NULL, idle_closed};
    struct idle *i = s->idle_count < IDLE_MAX ? mem_zalloc(sizeof *i) : NULL;
    if (!i) {
        conn_free(c);
        return;
    }
    i->https = s;
    i->conn = c;
    conn_deadline(c, 0);
    loop_timer_init(&i->timer, idle_timeout, i);
    loop_timer_set(s->o.loop, &i->timer, IDLE_MS);
    list_push_front(&s->idle, &i->link);
    s->idle_count++;
    conn_set_handlers(c, &handlers, i);
}

static struct conn *idle_take(struct https *s)
{
    struct idle *i;
    while ((i = LIST_FIRST(&s->idle, struct idle, link)) && tls_outdated(conn_tls(i->conn)))
        idle_drop(i); /* it has the previous certificate */
    if (!i)
        return NULL;
    struct conn *c = i->conn;
    i->conn = NULL;
    idle_drop(i);
    return c;
}

/* ---- shared connections ---- */

static void shared_drop(void *ctx)
{
    struct shared *h = ctx;
    list_remove(&h->link);
    http2_client_free(h->client);
    mem_free(h);
}

static bool speaks_http2(struct conn *conn)
{
    return conn_tls(conn) && cstr_eq(tls_alpn(conn_tls(conn)), "h2");
}

/* Takes the connection over, unless the result is NULL. */
static struct http2_client *shared_add(struct https *s, struct conn *conn)
{
    struct shared *h = mem_zalloc(sizeof *h);
    const struct http2_client_options o = {.loop = s->o.loop, .idle_ms = IDLE_MS, .closed = shared_drop, .ctx = h};
    if (!h || http2_client_new(&o, conn, &h->client) < 0) {
        mem_free(h);
        return NULL;
    }
    list_push_back(&s->shared, &h->link);
    return h->client;
}

static struct http2_client *shared_with_room(struct https *s)
{
    struct shared *h;
    LIST_EACH(h, &s->shared, link)
        if (http2_client_has_room(h->client))
            return h->client;
    return NULL;
}

/* ---- servers ---- */

static void idle_drop_all(struct https *s)
{
    while (!list_empty(&s->idle))
        idle_drop(LIST_FIRST(&s->idle, struct idle, link));
}

/* Not all at the same moment: many nodes may have lost the same server. */
static int64_t return_ms(const struct https *s)
{
    return s->o.return_ms ? s->o.return_ms : RETURN_MS + loop_now_ns(s->o.loop) / 1000 % (RETURN_MS / 2);
}

/* Another than the first is used: that one is looked for. */
static void look_later(struct https *s)
{
    if (s->current > 0 && !loop_timer_armed(&s->look))
        loop_timer_set(s->o.loop, &s->look, return_ms(s));
}

static void use_server(struct https *s, size_t index)
{
    struct client_call *c;
    struct shared *h;
    s->current = index;
    s->generation++;
    idle_drop_all(s);
    LIST_EACH(h, &s->shared, link)
        http2_client_retire(h->client);
    LIST_EACH(c, &s->calls, link)
        if (c->timeout_ms < 0 && (c->http || c->stream)) {
            c->left = true;
            loop_timer_set(s->o.loop, &c->start, 0);
        }
    look_later(s);
}

static void look_over(struct https *s)
{
    if (s->look_call)
        client_cancel(&s->looker, s->look_call);
    s->look_call = NULL;
    client_https_free(&s->looker);
}

static void looked(void *ctx, const struct client_reply *reply)
{
    struct https *s = ctx;
    s->look_call = NULL;
    if (reply->rc == 0 && s->current > 0)
        use_server(s, 0);
    loop_timer_set(s->o.loop, &s->look, 0); /* the looker is not freed from within */
}

static void look(void *ctx)
{
    struct https *s = ctx;
    struct client_request q = {.method = "GET", .path = "/readyz", .timeout_ms = LOOK_MS};
    struct client_https_options o = s->o;
    if (s->looker.ops || s->current == 0) { /* it has ended */
        look_over(s);
        look_later(s);
        return;
    }
    o.server = s->servers[0].addr;
    o.server_name = s->server_name ? s->server_name : s->servers[0].name[0] ? s->servers[0].name : NULL;
    o.bearer_token = s->bearer;
    o.user_agent = s->user_agent;
    o.health = NULL;
    if (client_https_new(&o, &s->looker) < 0 || client_do(&s->looker, &q, looked, s, &s->look_call) < 0) {
        look_over(s);
        look_later(s);
    }
}

/* The server of this call is no good: unless others have noticed before, it is the next one's turn. */
static void next_server(struct client_call *c)
{
    struct https *s = c->https;
    if (s->o.health)
        s->o.health(s->o.ctx, false);
    if (s->server_count > 1 && c->generation == s->generation)
        use_server(s, (s->current + 1) % s->server_count);
}

static bool same_server(const struct net_addr *a, const struct net_addr *b)
{
    return net_addr_same_ip(a, b) && a->port == b->port;
}

void client_https_set_servers(struct client *client, const struct client_server *servers, size_t count)
{
    struct https *s = client->self;
    struct net_addr used = s->servers[s->current].addr;
    if (count > CLIENT_SERVERS)
        count = CLIENT_SERVERS;
    size_t at = count;
    if (!count)
        return;
    memcpy(s->servers, servers, count * sizeof *servers);
    s->server_count = count;
    for (size_t i = 0; i < count; i++)
        if (same_server(&servers[i].addr, &used))
            at = i;
    if (at < count)
        s->current = at;
    else
        use_server(s, 0);
    look_later(s);
}

void client_https_avoid(struct client *client, bool (*is_down)(const void *ctx, const struct net_addr *server),
                        const void *ctx)
{
    struct https *s = client->self;
    size_t skipped = 0;
    while (skipped < s->server_count && is_down(ctx, &s->servers[(s->current + skipped) % s->server_count].addr))
        skipped++;
    if (skipped && skipped < s->server_count)
        use_server(s, (s->current + skipped) % s->server_count);
}

const struct net_addr *client_https_server(const struct client *client)
{
    const struct https *s = client->self;
    return &s->servers[s->current].addr;
}

/* ---- calls ---- */

/* The first connection is open or was given up, and those that wait for it go on. If no server could be
 * reached they fail with it (rc < 0), since trying in turn would add up their timeouts. */
static void first_over(struct https *s, int rc)
{
    struct client_call *c;
    s->first = NULL;
    LIST_EACH(c, &s->calls, link)
        if (!c->conn && !c->http && !c->stream && !loop_timer_armed(&c->start)) {
            c->failed = rc;
            loop_timer_set(s->o.loop, &c->start, 0);
        }
}

static void call_free(struct client_call *c)
{
    list_remove(&c->link);
    if (c->https->first == c)
        first_over(c->https, 0);
    loop_timer_cancel(c->https->o.loop, &c->start);
    http_call_free(c->http);
    http2_stream_free(c->stream);
    conn_free(c->conn);
    mem_free(c->method);
    mem_free(c->path);
    mem_free(c->content_type);
    mem_free(c->accept);
    buf_done(&c->body);
    mem_free(c);
}

static void call_end(struct client_call *c, int rc, const char *message)
{
    struct client_handlers h = c->handlers;
    void *ctx = c->ctx;
    char text[640];
    str_shorten(text, sizeof text, str_of(message));
    if (rc == 0 && c->http) {
        struct conn *kept = http_call_take_conn(c->http);
        if (kept && c->generation == c->https->generation)
            idle_keep(c->https, kept);
        else
            conn_free(kept);
    }
    call_free(c);
    h.end(ctx, rc, text);
}

static void on_start(void *ctx);

static void on_head(void *ctx, const struct http_head *head)
{
    struct client_call *c = ctx;
    c->answered = true;
    if (head->status == 503 || head->status == 504)
        next_server(c);
    else if (c->https->o.health)
        c->https->o.health(c->https->o.ctx, true);
    if (c->handlers.head)
        c->handlers.head(c->ctx, head->status);
}

static void on_body(void *ctx, struct str bytes)
{
    struct client_call *c = ctx;
    if (c->handlers.data)
        c->handlers.data(c->ctx, bytes);
}

static void on_end(void *ctx, int rc, const char *message)
{
    struct client_call *c = ctx;
    if (rc == -E_CLOSED && c->reused && !c->repeated && !c->answered) {
        http_call_free(c->http);
        http2_stream_free(c->stream);
        c->http = NULL;
        c->stream = NULL;
        c->repeated = true;
        idle_drop_all(c->https); /* the others are likely dead too */
        loop_timer_set(c->https->o.loop, &c->start, 0);
        return;
    }
    if (rc == -E_TIMEOUT && !c->answered)
        next_server(c);
    call_end(c, rc, message);
}

/* On one of the two. */
static int begin_http(struct client_call *c, struct conn *conn, struct http2_client *shared)
{
    static const struct http_call_handlers handlers = {on_head, on_body, on_end, NULL};
    struct https *s = c->https;
    struct http_header headers[5];
    size_t n = 0;
    char bearer[TOKEN_BYTES + sizeof "Bearer "], addr[NET_ADDR_TEXT];

    headers[n++] = (struct http_header){STR("Accept"), str_of(c->accept)};
    headers[n++] = (struct http_header){STR("User-Agent"), str_of(s->user_agent)};
    if (buf_len(&c->body))
        headers[n++] = (struct http_header){STR("Content-Type"), str_of(c->content_type)};
    if (s->bearer) {
        STR_MUST_FORMAT(bearer, sizeof bearer, "Bearer %s", s->bearer);
        headers[n++] = (struct http_header){STR("Authorization"), str_of(bearer)};
    }
    struct http_call_options o = {.loop = s->o.loop,
                                  .method = c->method,
                                  .target = c->path,
                                  .host = s->o.host ? s->host : net_addr_format(&c->server, true, addr),
                                  .headers = headers,
                                  .header_count = n,
                                  .body = buf_str(&c->body),
                                  .timeout_ms = c->timeout_ms,
                                  .handlers = &handlers,
                                  .ctx = c};
    int rc = shared ? http2_stream_new(shared, &o, c->timeout_ms ? 0 : STALL_MS, &c->stream)
                    : http_call_new(&o, conn, &c->http);
    if (s->bearer)
        mem_wipe(bearer, sizeof bearer);
    if (rc == 0 && !shared && c->timeout_ms == 0)
        conn_progress_deadline(conn, STALL_MS, CONN_SENDING | CONN_RECEIVING);
    return rc;
}

static void on_opened(void *ctx)
{
    struct client_call *c = ctx;
    struct conn *conn = c->conn;
    c->conn = NULL;
    bool http2 = speaks_http2(conn);
    struct http2_client *shared = http2 ? shared_add(c->https, conn) : NULL;
    conn = shared ? NULL : conn;
    int rc = http2 && !shared ? -E_NOMEM : begin_http(c, conn, shared);
    if (shared && c->generation != c->https->generation)
        http2_client_retire(shared);
    c->https->opened = !http2;
    if (c->https->first == c)
        first_over(c->https, 0);
    if (rc < 0) {
        conn_free(conn);
        call_end(c, rc, err_text(rc));
    }
}

static void connect_failed(struct client_call *c, int rc, const char *message)
{
    char addr[NET_ADDR_TEXT];
    struct https *s = c->https;
    next_server(c);
    conn_free(c->conn);
    c->conn = NULL;
    if (++c->tried < s->server_count) { /* nothing of the request has been sent */
        loop_timer_set(s->o.loop, &c->start, 0);
        return;
    }
    str_shorten_format(s->failure, sizeof s->failure, "%s %s: %s", s->o.host ? "dial tcp" : "API server",
             net_addr_format(&c->server, true, addr),
             rc == -E_UNAVAILABLE && s->o.host ? "connect: connection refused"
             : message[0]                      ? message
                                               : "closed the connection");
    rc = rc < 0 ? rc : -E_CLOSED;
    if (s->first == c)
        first_over(s, rc);
    call_end(c, rc, s->failure);
}

static void on_closed(void *ctx, int rc, const char *message)
{
    connect_failed(ctx, rc, message);
}

static int open_conn(struct client_call *c)
{
    static const struct conn_handlers handlers = {on_opened, NULL, NULL, on_closed};
    struct https *s = c->https;
    char addr[NET_ADDR_TEXT];
    const struct client_server *to = &s->servers[s->current];
    c->server = to->addr;
    c->generation = s->generation;
    struct conn_options o = {.loop = s->o.loop,
                             .net = s->o.net,
                             .tls = s->o.tls,
                             .server_name =
                                 s->server_name ? s->server_name
                             : to->name[0]  ? to->name
                                            : net_addr_format(&c->server, false, addr),
                             .handlers = &handlers,
                             .ctx = c};
    return conn_connect(&o, &c->server, &c->conn);
}

static void on_start(void *ctx)
{
    struct client_call *c = ctx;
    if (c->failed) {
        call_end(c, c->failed, c->https->failure);
        return;
    }
    if (c->left) {
        call_end(c, -E_CLOSED, "switching to another API server");
        return;
    }
    struct http2_client *shared = shared_with_room(c->https);
    struct conn *kept = shared || c->repeated ? NULL : idle_take(c->https);
    int rc;
    c->reused = kept || shared;
    if (c->reused) {
        c->server = c->https->servers[c->https->current].addr;
        c->generation = c->https->generation;
        rc = begin_http(c, kept, shared);
        if (rc == 0)
            return;
        conn_free(kept);
        c->reused = false;
    }
    if (!c->https->opened && c->https->first && c->https->first != c)
        return;
    if (!c->https->opened)
        c->https->first = c;
    rc = open_conn(c);
    if (rc < 0)
        connect_failed(c, rc, err_text(rc));
}

static char *dup_or(const char *s, const char *otherwise)
{
    return mem_strdup(s ? s : otherwise);
}

static int send_call(void *self, const struct client_request *r, const struct client_handlers *h,
                     void *ctx, struct client_call **ret_call)
{
    struct https *s = self;
    struct client_call *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->https = s;
    c->handlers = *h;
    c->ctx = ctx;
    c->timeout_ms = r->timeout_ms;
    loop_timer_init(&c->start, on_start, c);
    list_push_back(&s->calls, &c->link);
    buf_init(&c->body, (size_t)LIMIT_BODY_BYTES * 2);
    buf_append_str(&c->body, r->body);
    c->method = mem_strdup(r->method);
    c->path = mem_strdup(r->path);
    c->content_type = dup_or(r->content_type, "application/json");
    c->accept = dup_or(r->accept, "application/json");
    if (c->body.failed || !c->method || !c->path || !c->content_type || !c->accept) {
        call_free(c);
        return -E_NOMEM;
    }
    loop_timer_set(s->o.loop, &c->start, 0);
    *ret_call = c;
    return 0;
}

static void cancel(void *self, struct client_call *call)
{
    (void)self;
    call_free(call);
}

static void close_client(void *self)
{
    struct https *s = self;
    loop_timer_cancel(s->o.loop, &s->look);
    look_over(s);
    while (!list_empty(&s->calls))
        call_free(LIST_FIRST(&s->calls, struct client_call, link));
    while (!list_empty(&s->idle))
        idle_drop(LIST_FIRST(&s->idle, struct idle, link));
    while (!list_empty(&s->shared))
        shared_drop(LIST_FIRST(&s->shared, struct shared, link));
    mem_free(s->server_name);
    mem_free_secret(s->bearer, s->bearer ? strlen(s->bearer) : 0);
    mem_free(s->user_agent);
    mem_free(s);
}

int client_https_new(const struct client_https_options *o, struct client *ret_client)
{
    static const struct client_transport_ops ops = {send_call, cancel, close_client};
    struct https *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->o = *o;
    s->o.host = o->host ? s->host : NULL;
    list_init(&s->idle);
    list_init(&s->shared);
    list_init(&s->calls);
    loop_timer_init(&s->look, look, s);
    s->servers[0].addr = o->server;
    s->server_count = 1;
    s->server_name = o->server_name ? mem_strdup(o->server_name) : NULL;
    s->bearer = o->bearer_token ? mem_strdup(o->bearer_token) : NULL;
    char agent[128]; /* an API server tells release 0.1.0 by the missing version */
    str_shorten_format(agent, sizeof agent, "%s/%s", o->user_agent ? o->user_agent : "keelson", keelson_version);
    s->user_agent = mem_strdup(agent);
    if (!str_copy(s->host, sizeof s->host, str_of(o->host)) || str_of(o->bearer_token).n > TOKEN_BYTES) {
        close_client(s);
        return -E_LIMIT;
    }
    if ((o->server_name && !s->server_name) || !s->user_agent || (o->bearer_token && !s->bearer)) {
        close_client(s);
        return -E_NOMEM;
    }
    *ret_client = (struct client){&ops, s, o->loop};
    return 0;
}

void client_https_free(struct client *c)
{
    if (c && c->ops)
        c->ops->close(c->self);
    if (c)
        *c = (struct client){0};
}
