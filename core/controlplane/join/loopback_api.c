/* See loopback_api.h. */
#include "controlplane/join/loopback_api.h"

#include "lib/base/log.h"
#include "lib/net/conn.h"
#include "lib/net/pool_slot.h"

enum { RETRY_MS = 5000, ACCEPT_PAUSE_MS = 100, CONNECT_MS = 3000, BACKLOG = 128 };

struct loopback_api {
    struct loopback_api_options o;
    struct loop_fd listener;
    struct loop_timer retry;
    bool listening, warned;
    struct list relays;
    struct client_pool pool;
};

struct side {
    struct relay *relay;
    struct side *other;
    struct conn *conn; /* NULL: it has ended */
};

struct relay {
    struct list link;
    struct loopback_api *api;
    struct side client, server;
    struct pool_slot slot;
    struct net_addr servers[CLIENT_SERVERS];
    size_t server_count, tried;
    bool connected;
};

static void relay_free(void *relay)
{
    struct relay *r = relay;
    conn_free(r->client.conn);
    conn_free(r->server.conn);
    list_remove(&r->link);
    pool_slot_release(&r->slot);
    mem_free(r);
}

static void on_opened(void *ctx)
{
    struct relay *r = ((struct side *)ctx)->relay;
    r->connected = true;
    conn_allow_backpressure(r->server.conn);
    conn_pause(r->client.conn, false);
}

/* If the other side takes no more, its `closed` follows. */
static void on_data(void *ctx, struct str bytes)
{
    struct side *s = ctx;
    pool_slot_touch(&s->relay->slot);
    const int rc = s->other->conn ? conn_write(s->other->conn, bytes) : -E_CLOSED;
    if (rc < 0 && rc != -E_CLOSED)
        relay_free(s->relay);
    else if (rc == 0 && conn_unsent(s->other->conn) > CONN_LOW)
        conn_pause(s->conn, true);
}

static void on_drained(void *ctx)
{
    struct side *s = ctx;
    if (s->other->conn)
        conn_pause(s->other->conn, false);
}

static void connect_next(struct relay *r);

static void on_closed(void *ctx, int rc, const char *message)
{
    struct side *s = ctx;
    struct relay *r = s->relay;
    (void)rc, (void)message;
    conn_free(s->conn);
    s->conn = NULL;
    if (!r->connected && s == &r->server) {
        connect_next(r);
    } else if (r->connected && s->other->conn) {
        conn_pause(s->other->conn, false);
        conn_finish(s->other->conn);
    } else {
        relay_free(r);
    }
}

static struct conn_options options_of(struct side *s, const struct conn_handlers *handlers)
{
    return (struct conn_options){.loop = s->relay->api->o.loop,
                                 .net = s->relay->api->o.net,
                                 .handshake_ms = CONNECT_MS,
                                 .linger_ms = CONN_RELAYED_LINGER_MS,
                                 .handlers = handlers,
                                 .ctx = s};
}

static void connect_next(struct relay *r)
{
    static const struct conn_handlers handlers = {on_opened, on_data, on_drained, on_closed};
    const struct conn_options o = options_of(&r->server, &handlers);
    while (r->tried < r->server_count)
        if (conn_connect(&o, &r->servers[r->tried++], &r->server.conn) == 0)
            return;
    relay_free(r);
}

static bool relay_start(struct loopback_api *l, int fd, const struct net_addr *peer)
{
    static const struct conn_handlers handlers = {NULL, on_data, on_drained, on_closed};
    struct relay *r = mem_zalloc(sizeof *r);
    if (!r)
        return false;
    *r = (struct relay){.api = l, .client = {r, &r->server}, .server = {r, &r->client}};
    const struct conn_options o = options_of(&r->client, &handlers);
    if (conn_adopt(&o, fd, &r->client.conn) < 0) {
        mem_free(r);
        return false;
    }
    list_push_back(&l->relays, &r->link);
    pool_slot_init(&r->slot, relay_free, r);
    if (pool_slot_take(&l->pool, holder_of_address(peer).text, &r->slot) < 0) {
        relay_free(r);
        return true;
    }
    conn_allow_backpressure(r->client.conn);
    conn_pause(r->client.conn, true);
    r->server_count = l->o.servers(l->o.ctx, r->servers);
    connect_next(r);
    return true;
}

static void on_listener(void *ctx, unsigned events)
{
    struct loopback_api *l = ctx;
    struct net_addr peer;
    int fd;
    (void)events;
    const int rc = l->o.net.ops->accept(l->o.net.ctx, l->listener.fd, &fd, &peer);
    if (rc == 0 && !relay_start(l, fd, &peer))
        l->o.net.ops->close(l->o.net.ctx, fd);
    if (rc < 0 && rc != -E_AGAIN) { /* out of descriptors: the listener would stay readable */
        loop_fd_set(l->o.loop, &l->listener, 0);
        loop_timer_set(l->o.loop, &l->retry, ACCEPT_PAUSE_MS);
    }
}

static void start_listening(void *ctx)
{
    struct loopback_api *l = ctx;
    const struct net_addr at = {.family = 4, .ip = {127, 0, 0, 1}, .port = l->o.port};
    if (l->listening) {
        loop_fd_set(l->o.loop, &l->listener, POLL_IN);
        return;
    }
    int fd, rc = l->o.net.ops->listen(l->o.net.ctx, &at, BACKLOG, &fd);
    if (rc == 0 && (rc = loop_fd_add(l->o.loop, &l->listener, fd, POLL_IN)) < 0)
        l->o.net.ops->close(l->o.net.ctx, fd);
    if (rc < 0 && !l->warned)
        log_warn("cannot listen for API clients at 127.0.0.1:%u: free that port or change "
                 "network.loopback_api_port",
                 l->o.port);
    l->listening = rc == 0;
    l->warned = rc < 0;
    if (rc < 0)
        loop_timer_set(l->o.loop, &l->retry, RETRY_MS);
}

int loopback_api_new(const struct loopback_api_options *o, struct loopback_api **ret_api)
{
    struct loopback_api *l = mem_zalloc(sizeof *l);
    if (!l)
        return -E_NOMEM;
    l->o = *o;
    static const struct client_pool_type type = {"connections to the API on loopback",
                                                 "close unused ones", LOOPBACK_API_CONNECTIONS,
                                                 pool_slot_evict};
    client_pool_init(&l->pool, &type, o->loop, pool_notes_reporter(o->pool_notes));
    list_init(&l->relays);
    loop_fd_init(&l->listener, on_listener, l);
    loop_timer_init(&l->retry, start_listening, l);
    start_listening(l);
    *ret_api = l;
    return 0;
}

void loopback_api_free(struct loopback_api *l)
{
    if (!l)
        return;
    while (!list_empty(&l->relays))
        relay_free(LIST_FIRST(&l->relays, struct relay, link));
    loop_timer_cancel(l->o.loop, &l->retry);
    const int fd = l->listener.fd;
    loop_fd_remove(l->o.loop, &l->listener);
    if (l->listening)
        l->o.net.ops->close(l->o.net.ctx, fd);
    mem_free(l);
}
