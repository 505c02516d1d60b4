/* Relays raw bytes between two connections, for upgrades, TLSRoutes and TCPRoutes. When one closes,
 * the other is flushed and closed. Route changes do not affect open tunnels. */
#include "lib/net/conn_half_close.h"
#include "node/ingress/ingress_int.h"

struct side {
    struct tunnel *tunnel;
    struct side *other;
    struct conn *conn;
    bool input_ended;
};

struct tunnel {
    struct list link;
    struct ingress *ingress;
    struct route *route;
    struct pool_slot slot;
    struct side client, backend;
    struct client_usage *usage;
    const struct backend *to;  /* of one that dials itself */
    struct endpoint *dialling; /* until that has succeeded */
    int attempts;
};

static void dial(struct tunnel *t);

static void tunnel_free(void *tunnel)
{
    struct tunnel *t = tunnel;
    pool_slot_release(&t->slot);
    t->ingress->tunnel_count--;
    list_remove(&t->link);
    conn_free(t->client.conn);
    conn_free(t->backend.conn);
    endpoint_unref(t->dialling);
    client_limits_release(t->usage);
    route_set_unref(t->route->set);
    mem_free(t);
}

static void moved(struct tunnel *t)
{
    pool_slot_touch(&t->slot);
    if (t->client.conn && conn_is_open(t->client.conn))
        conn_progress_deadline(t->client.conn, (int)t->route->idle_ms, CONN_SENDING);
}

static void begin_dialling(struct tunnel *t)
{
    conn_pause(t->client.conn, true);
    t->to = route_next_backend(t->route);
    dial(t);
}

static void on_input_ended(void *ctx)
{
    struct side *s = ctx;
    s->input_ended = true;
    if (!s->other->input_ended) {
        conn_end_output(s->other->conn);
        return;
    }
    conn_finish(s->conn);
    conn_finish(s->other->conn);
}

static void on_opened(void *ctx)
{
    struct tunnel *t = ((struct side *)ctx)->tunnel;
    if (ctx == &t->client) { /* its TLS handshake is done */
        moved(t);
        begin_dialling(t);
        return;
    }
    endpoint_unref(t->dialling);
    t->dialling = NULL;
    conn_allow_backpressure(t->backend.conn);
    conn_keep_input(t->backend.conn);
    if (!conn_tls(t->client.conn)) { /* then neither has TLS of ours */
        conn_allow_half_close(t->client.conn, on_input_ended);
        conn_allow_half_close(t->backend.conn, on_input_ended);
    }
    conn_pause(t->client.conn, false);
}

static void on_data(void *ctx, struct str bytes)
{
    struct side *s = ctx;
    int rc = conn_write(s->other->conn, bytes);
    if (rc == -E_CLOSED) /* `closed` follows, after what that side has sent */
        return;
    if (rc < 0) {
        tunnel_free(s->tunnel);
        return;
    }
    conn_pause(s->conn, conn_unsent(s->other->conn) > BACKLOG_BYTES);
    moved(s->tunnel);
}

static void on_drained(void *ctx)
{
    struct side *s = ctx;
    if (s->other->conn)
        conn_pause(s->other->conn, false);
    moved(s->tunnel);
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct side *s = ctx;
    struct tunnel *t = s->tunnel;
    if (t->dialling && s == &t->backend)
        backend_tls_failed(t->ingress, t->to, rc, message);
    conn_free(s->conn);
    s->conn = NULL;
    if (t->dialling && s == &t->backend)
        dial(t);
    else if (t->dialling || !s->other->conn)
        tunnel_free(t);
    else
        conn_finish(s->other->conn);
}

static const struct conn_handlers handlers = {on_opened, on_data, on_drained, on_closed};

static void dial(struct tunnel *t)
{
    const struct backend plain = {0}; /* a client's own TLS is not wrapped again */
    while (t->to && t->attempts++ < t->route->tries) {
        struct endpoint *failed = t->dialling;
        if (failed)
            endpoint_mark_failed(failed);
        t->dialling = endpoint_pick(t->ingress, t->route, t->to, STR(""), failed, NULL);
        endpoint_unref(failed);
        if (t->dialling &&
            backend_connect(t->dialling, t->to->verify && conn_tls(t->client.conn) ? t->to : &plain,
                            false, t->route->connect_ms, &handlers, &t->backend,
                            &t->backend.conn) == 0)
            return;
    }
    tunnel_free(t);
}

static struct tunnel *tunnel_new(struct ingress *g, struct route *r, struct conn *client)
{
    struct tunnel *t = client ? mem_alloc(sizeof *t) : NULL;
    if (!t) {
        conn_free(client);
        return NULL;
    }
    *t = (struct tunnel){.ingress = g,
                         .route = r,
                         .client = {t, &t->backend, client, false},
                         .backend = {t, &t->client, NULL, false}};
    r->set->refs++;
    list_push_back(&g->tunnels, &t->link);
    g->tunnel_count++;
    pool_slot_init(&t->slot, tunnel_free, t);
    if (ingress_pools_admit(g, r, client, &t->slot) < 0) {
        tunnel_free(t);
        return NULL;
    }
    conn_set_handlers(client, &handlers, &t->client);
    moved(t);
    return t;
}

void tunnel_join(struct exchange *x, struct conn *client, struct conn *backend)
{
    struct tunnel *t = tunnel_new(x->ingress, x->route, client);
    if (!t) {
        conn_free(backend);
        return;
    }
    t->usage = x->usage;
    x->usage = NULL;
    t->backend.conn = backend;
    conn_keep_input(backend);
    conn_set_handlers(backend, &handlers, &t->backend);
}

void tunnel_dial(struct ingress *g, struct route *r, struct conn *client)
{
    struct tunnel *t = tunnel_new(g, r, client);
    if (t && !conn_tls(client))
        begin_dialling(t);
}

void tunnels_done(struct ingress *g)
{
    while (!list_empty(&g->tunnels))
        tunnel_free(LIST_FIRST(&g->tunnels, struct tunnel, link));
}
