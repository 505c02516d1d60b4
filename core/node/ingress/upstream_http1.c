/* HTTP/1.1 to backends, with a LIFO keep-alive pool. A retry opens a new connection, because the
 * remaining pooled ones are at least as old as the one that failed. */
#include "lib/net/http/http_client.h"
#include "lib/net/http/http_upgrade.h"
#include "node/ingress/ingress_int.h"

enum { IDLE_MAX = 512 }; /* of one endpoint */

struct idle {
    struct list link;
    struct endpoint *endpoint;
    struct conn *conn;
    int64_t connected_ms;
    struct pool_slot slot;
};

static struct conn *idle_take(struct idle *i)
{
    struct conn *c = i->conn;
    i->endpoint->idle_count--;
    pool_slot_release(&i->slot);
    list_remove(&i->link);
    mem_free(i);
    return c;
}

static void idle_free(void *idle)
{
    conn_free(idle_take(idle));
}

static void idle_closed(void *ctx, int rc, const char *message)
{
    (void)rc, (void)message;
    idle_free(ctx);
}

static void idle_received(void *ctx, struct str bytes)
{
    (void)bytes;
    idle_free(ctx);
}

static void keep(struct exchange *x, struct conn *c)
{
    static const struct conn_handlers handlers = {.data = idle_received, .closed = idle_closed};
    struct endpoint *e = x->endpoint;
    struct idle *i = c && e->listed && e->idle_count < IDLE_MAX ? mem_alloc(sizeof *i) : NULL;
    if (!i) {
        conn_free(c);
        return;
    }
    *i = (struct idle){.endpoint = e, .conn = c, .connected_ms = x->connected_ms};
    list_push_front(&e->idle[x->backend->tls], &i->link);
    e->idle_count++;
    conn_set_handlers(c, &handlers, i);
    conn_pause(c, false);
    conn_deadline(c, POOL_IDLE_MS);
    pool_slot_init(&i->slot, idle_free, i);
    if (pool_slot_take(&x->ingress->idle, holder_of_namespace(x->route->set->namespace).text,
                       &i->slot) < 0)
        idle_free(i);
}

void upstream_http1_close_idle(struct endpoint *e)
{
    for (int tls = 0; tls < 2; tls++)
        while (!list_empty(&e->idle[tls]))
            idle_free(LIST_FIRST(&e->idle[tls], struct idle, link));
}

static void on_head(void *ctx, const struct http_head *head)
{
    struct exchange *x = ctx;
    if (head->status != 101)
        exchange_head(x, head, false);
    else if (head->upgrade && x->upgrade && x->complete && http_upgrade_protocol(head).n)
        exchange_upgraded(x, head, http_call_upgrade(x->call, NULL, NULL));
    else
        exchange_ended(x, -E_SYNTAX, "unexpected 101 response");
}

/* A backend that leaves a body unread takes it for the next request, whose answer another client
 * would get. That happens where it expects none. */
static bool may_be_unread(const struct exchange *x)
{
    return x->received_bytes && !cstr_eq(x->method, "POST") && !cstr_eq(x->method, "PUT") &&
           !cstr_eq(x->method, "PATCH");
}

static void on_end(void *ctx, int rc, const char *message)
{
    struct exchange *x = ctx;
    x->has_input = http_call_has_input(x->call);
    if (rc == 0 && !may_be_unread(x))
        keep(x, http_call_take_conn(x->call));
    exchange_ended(x, rc, message);
}

static int send_head(struct exchange *x)
{
    static const struct http_call_handlers handlers = {on_head, exchange_body, on_end,
                                                       exchange_drained};
    struct http_call_options o = {
        .loop = x->ingress->loop,
        .method = x->method,
        .target = x->next_target,
        .host = *x->next_host ? x->next_host : x->endpoint->text,
        .headers = x->headers.at,
        .header_count = x->headers.count,
        .streamed = x->has_body,
        .stream_length = x->length,
        .lenient = true,
        .handlers = &handlers,
        .interim = exchange_interim,
        .ctx = x,
    };
    struct http_call *call;
    int rc = http_call_new(&o, x->opening, &call);
    if (rc < 0)
        return rc;
    conn_allow_backpressure(x->opening); /* the route's timeouts apply */
    conn_keep_input(x->opening);         /* it may respond and close without reading the body */
    x->backend_conn = x->opening;
    x->opening = NULL;
    x->call = call;
    exchange_sent(x);
    return 0;
}

static void on_opened(void *ctx)
{
    int rc = send_head(ctx);
    if (rc < 0)
        exchange_ended(ctx, rc, NULL);
}

static void on_refused(void *ctx, int rc, const char *message)
{
    struct exchange *x = ctx;
    backend_tls_failed(x->ingress, x->backend, rc, message);
    exchange_ended(x, rc < 0 ? rc : -E_CLOSED, message);
}

static struct idle *idle_find(const struct exchange *x)
{
    const struct list *all = &x->endpoint->idle[x->backend->tls];
    for (struct list *at = all->next; at != all; at = at->next)
        if (backend_may_reuse(x->backend, LIST_OF(at, struct idle, link)->conn))
            return LIST_OF(at, struct idle, link);
    return NULL;
}

static int start(struct exchange *x)
{
    static const struct conn_handlers handlers = {.opened = on_opened, .closed = on_refused};
    const int64_t now_ms = loop_now_ms(x->ingress->loop);
    struct idle *i;
    while ((i = idle_find(x)) && now_ms - i->connected_ms > POOL_REUSE_MS)
        idle_free(i);
    x->connected_ms = now_ms;
    if (!i || x->attempts > 1)
        return backend_connect(x->endpoint, x->backend, false, x->route->connect_ms, &handlers, x,
                               &x->opening);
    x->connected_ms = i->connected_ms;
    x->opening = idle_take(i);
    x->reused = true;
    return send_head(x);
}

/* A write that fails ends the connection from the loop, or the time runs out. */
static void write_body(struct exchange *x, struct str bytes, bool last)
{
    if (http_call_write(x->call, bytes) < 0 || (last && http_call_write_end(x->call) < 0))
        x->reused = false;
}

static size_t unsent(const struct exchange *x)
{
    return http_call_unsent(x->call);
}

static void pause_answer(struct exchange *x, bool paused)
{
    http_call_pause(x->call, paused);
}

static void drop(struct exchange *x)
{
    conn_free(x->opening);
    x->opening = NULL;
    http_call_free(x->call);
}

const struct upstream upstream_http1 = {start, write_body, unsent, pause_answer, drop};
