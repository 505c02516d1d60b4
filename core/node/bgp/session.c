/* See session.h. */
#include "node/bgp/session.h"

#include <stdlib.h>

#include "lib/base/backoff.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/credential_text.h"
#include "lib/net/conn.h"
#include "lib/net/octets.h"

enum {
    BGP_PORT = 179,
    TTL_MOST = 255,
    OPEN_MS = 10 * 1000,
    RETRY_FIRST_MS = 250,
    RETRY_MAX_MS = 8000
};
enum { INPUT_BYTES = 64 * 1024 };
enum state { IDLE, OPEN_SENT, OPEN_CONFIRM, ESTABLISHED };

struct connection {
    struct bgp_session *session;
    struct connection *other;
    struct loop *loop;
    bool accepted;
    enum state state;
    struct conn *conn;
    struct buf in, out;
    struct loop_task send;
    struct loop_timer hold, keepalive;
    int64_t hold_ms;
    struct bgp_open ours; /* from OPEN_CONFIRM on: as far as the peer agrees */
    struct bgp_open theirs;
    bool notified; /* by either side, so it does not end in a graceful restart */
    struct bgp_path path;
    struct net_addr next_hops[BGP_IPV6 + 1];
};

struct bgp_session {
    struct role_env *env;
    const struct json *peer;
    const struct map *routes;
    struct connection connections[2]; /* we dial with the first */
    struct loop_timer retry;
    struct backoff backoff;
    struct bgp_session_options o;
    bool was_established;
    struct err told; /* the last failure, which the log has once */
};

static enum bgp_family family_of(const struct net_addr *a)
{
    return a->family == 6 ? BGP_IPV6 : BGP_IPV4;
}

/* What is written there leaves at the end of the turn. */
static struct buf *output(struct connection *c)
{
    loop_defer(c->loop, &c->send);
    return &c->out;
}

static int flush(struct connection *c)
{
    const int rc = c->out.failed ? -E_NOMEM : conn_write(c->conn, buf_str(&c->out));
    buf_done(&c->out);
    return rc;
}

static void disconnect(struct connection *c)
{
    if (c->conn)
        flush(c);
    conn_free(c->conn);
    c->conn = NULL;
    if (c->state == ESTABLISHED && c->session->o.import)
        bgp_rib_closed(c->session->o.import, c->ours.graceful && !c->notified);
    c->notified = false;
    c->state = IDLE;
    buf_done(&c->in);
    loop_task_cancel(&c->send);
    loop_timer_cancel(c->loop, &c->hold);
    loop_timer_cancel(c->loop, &c->keepalive);
}

static void fail(struct connection *c, const char *why)
{
    struct bgp_session *s = c->session;
    const bool spare = c->other->state >= OPEN_CONFIRM;
    if (!spare && !cstr_eq(why, s->told.text)) {
        log_warn("BGP peer %s: %s", json_path_cstr(s->peer, "address"), why);
        err_set(&s->told, E_UNAVAILABLE, "%s", why);
    }
    disconnect(c);
    if (spare || loop_timer_armed(&s->retry))
        return;
    loop_timer_set(c->loop, &s->retry, backoff_next(&s->backoff, RETRY_FIRST_MS, RETRY_MAX_MS));
}

static void object(struct connection *c, unsigned error, struct str data)
{
    bgp_write_notification(output(c), &(struct bgp_notification){error, data});
    c->notified = true;
    fail(c, bgp_error_text(error));
}

static void on_send(void *ctx)
{
    if (flush(ctx) < 0)
        fail(ctx, "the peer stopped reading messages");
}

/* ---- routes ---- */

static void notify(struct connection *c, const struct bgp_route *route, bool there)
{
    const enum bgp_family family = family_of(&route->to.addr);
    if (c->state != ESTABLISHED || !(c->ours.families & family) ||
        (route->of_pods && !json_path_bool(c->session->peer, "advertise_pod_cidr", true)))
        return;
    if (there)
        bgp_write_route(output(c), &route->to, &c->next_hops[family], &c->path);
    else
        bgp_write_withdrawal(output(c), family, &route->to);
}

void bgp_session_tell(struct bgp_session *s, const struct bgp_route *route, bool there)
{
    for (int i = 0; i < 2; i++)
        notify(&s->connections[i], route, there);
}

static const struct bgp_route *next_route(const struct connection *c, struct map_iter *it)
{
    struct str key;
    void *route;
    return map_iter_next(c->session->routes, it, &key, &route) ? route : NULL;
}

static void notify_all(struct connection *c, unsigned families)
{
    struct map_iter it;
    map_iter_init(c->session->routes, &it);
    for (const struct bgp_route *r; (r = next_route(c, &it));)
        if (families & family_of(&r->to.addr))
            notify(c, r, true);
}

/* ---- hearing ---- */

static void keep_alive(void *ctx)
{
    struct connection *c = ctx;
    bgp_write_keepalive(output(c));
    if (c->hold_ms)
        loop_timer_set(c->loop, &c->keepalive, c->hold_ms / 3);
}

/* The connection stays that was made by the higher identifier, or else AS number (RFC 6286). */
static bool loses_collision(const struct connection *c, const struct bgp_open *theirs)
{
    const bool higher = theirs->identifier == c->ours.identifier
                            ? theirs->as > c->ours.as
                            : theirs->identifier > c->ours.identifier;
    return c->other->state == OPEN_CONFIRM && c->accepted != higher;
}

static void receive_open(struct connection *c, const struct bgp_open *theirs)
{
    if (theirs->as != json_path_i64(c->session->peer, "as", 0)) {
        object(c, BGP_BAD_AS, STR(""));
    } else if (c->path.internal && theirs->identifier == c->ours.identifier) {
        object(c, BGP_BAD_IDENTIFIER, STR(""));
    } else if (c->other->state == ESTABLISHED) {
        keep_alive(c->other); /* a router that has started again answers with a reset */
        object(c, BGP_COLLISION, STR(""));
    } else if (loses_collision(c, theirs)) {
        object(c, BGP_COLLISION, STR(""));
    } else {
        c->theirs = *theirs;
        c->ours.families &= theirs->families;
        c->ours.graceful &= theirs->graceful;
        c->path.four_byte_as = theirs->four_byte_as;
        c->hold_ms = 1000 * (theirs->hold_s < c->ours.hold_s ? theirs->hold_s : c->ours.hold_s);
        c->state = OPEN_CONFIRM;
        loop_timer_cancel(c->loop, &c->hold);
        keep_alive(c);
        if (c->other->state == OPEN_CONFIRM)
            object(c->other, BGP_COLLISION, STR(""));
    }
}

static void establish(struct connection *c)
{
    static const char *const names[] = {"no family", "IPv4", "IPv6", "IPv4 and IPv6"};
    c->state = ESTABLISHED;
    c->session->was_established = c->session->o.preserved = true;
    if (c->session->o.established)
        c->session->o.established(c->session->o.ctx, c->session);
    if (c->session->o.import)
        bgp_rib_established(c->session->o.import, &c->theirs, c->ours.families);
    err_clear(&c->session->told);
    log_info("BGP peer %s: session established for %s", json_path_cstr(c->session->peer, "address"),
             names[c->ours.families]);
    notify_all(c, c->ours.families);
    for (unsigned family = BGP_IPV4; family <= BGP_IPV6; family++)
        if (c->ours.families & family)
            bgp_write_withdrawal(output(c), family, NULL);
}

static void receive_update(struct connection *c, const struct bgp_message *m)
{
    const struct bgp_receiver receiver = {c->ours.as, c->ours.identifier, c->path.internal,
                                          c->path.four_byte_as};
    struct bgp_update update;
    unsigned error = bgp_update_read(m, &receiver, &update);
    if (error || (error = bgp_rib_update(c->session->o.import, &update)))
        object(c, error, STR(""));
}

static void receive(struct connection *c, const struct bgp_message *m)
{
    const unsigned error = m->notification.error;
    char why[128];
    if (m->type == BGP_NOTIFICATION) {
        str_shorten_format(why, sizeof why, "the peer sent notification %u/%u, %s", error >> 8,
                           error & 255, bgp_error_text(error));
        c->notified = true;
        fail(c, why);
    } else if (c->state == OPEN_SENT && m->type == BGP_OPEN) {
        receive_open(c, &m->open);
    } else if (c->state == OPEN_CONFIRM && m->type == BGP_KEEPALIVE) {
        establish(c);
    } else if (c->state != ESTABLISHED || m->type == BGP_OPEN) {
        object(c, BGP_UNEXPECTED | c->state, STR("")); /* the subcodes of RFC 6608 */
    } else if (m->type == BGP_UPDATE && c->session->o.import) {
        receive_update(c, m);
    } else if (m->type == BGP_ROUTE_REFRESH) {
        notify_all(c, m->refresh);
    } else if (m->type == BGP_KEEPALIVE) { /* it has put up with our routes */
        backoff_reset(&c->session->backoff);
    }
}

static void on_data(void *ctx, struct str bytes)
{
    struct connection *c = ctx;
    struct bgp_message m;
    buf_append_str(&c->in, bytes);
    if (c->in.failed)
        fail(c, "out of memory");
    for (int size; (size = bgp_read(buf_str(&c->in), &m));) {
        if (size < 0)
            object(c, m.notification.error, m.notification.data);
        else
            receive(c, &m);
        if (c->state == IDLE)
            return;
        buf_consume(&c->in, (size_t)size);
        if (c->hold_ms)
            loop_timer_set(c->loop, &c->hold, c->hold_ms);
    }
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct connection *c = ctx;
    fail(c, c->state == OPEN_SENT && !c->accepted
                ? "cannot connect: the peer must have this node configured as a neighbor"
            : rc ? message
                 : "the peer closed the connection");
}

/* ---- connecting ---- */

/* The next hop is the connection's own address, and for the other family the machine's first. */
static void send_open(struct connection *c, const struct net_addr *local)
{
    const struct role_start *start = &c->session->env->start;
    const struct net_addr *primary = &start->net.addrs[0];
    const size_t listed = start->net.addr_count - start->net.secondary_count;
    c->ours = (struct bgp_open){
        .as = c->path.as,
        .identifier = octets_get32(primary->ip + (primary->family == 6 ? 12 : 0)),
        .hold_s = (uint16_t)json_path_i64(c->session->env->settings, "bgp.hold_time_seconds", 0),
        .restart_s =
            (uint16_t)json_path_i64(c->session->env->settings, "bgp.restart_time_seconds", 0),
        .restarted = !c->session->was_established,
        .preserved = c->session->o.preserved ? BGP_IPV4 | BGP_IPV6 : 0,
        .families = family_of(local),
    };
    c->ours.graceful = c->ours.restart_s;
    c->next_hops[family_of(local)] = *local;
    for (const struct net_addr *a = primary; a < primary + listed; a++)
        if (!(c->ours.families & family_of(a))) {
            c->ours.families |= family_of(a);
            c->next_hops[family_of(a)] = *a;
        }
    bgp_write_open(output(c), &c->ours);
}

/* Takes fd over. */
static void begin(struct connection *c, int fd, bool accepted)
{
    static const struct conn_handlers handlers = {.data = on_data, .closed = on_closed};
    const struct conn_options o = {
        .loop = c->loop, .net = c->session->env->net, .handlers = &handlers, .ctx = c};
    struct net_addr local;
    int rc = o.net.ops->local_addr(o.net.ctx, fd, &local);
    if (rc < 0 || (rc = conn_adopt(&o, fd, &c->conn)) < 0) {
        o.net.ops->close(o.net.ctx, fd);
        fail(c, err_text(rc));
        return;
    }
    buf_init(&c->in, INPUT_BYTES);
    buf_init(&c->out, CONN_OUTPUT_MAX);
    send_open(c, &local);
    c->accepted = accepted;
    c->state = OPEN_SENT;
    loop_timer_set(c->loop, &c->hold, OPEN_MS);
}

struct net_addr bgp_session_router(const struct bgp_session *s, struct socket_guard *ret_guard)
{
    const int hops = (int)json_path_i64(s->peer, "gtsm_hops", TTL_MOST + 1);
    struct net_addr at = {0};
    if (net_addr_parse(json_path_str(s->peer, "address"), false, &at) == 0)
        at.port = (uint16_t)json_path_i64(s->peer, "port", BGP_PORT);
    *ret_guard = (struct socket_guard){credential_unmarked(json_path_str(s->peer, "password")),
                                       TTL_MOST, TTL_MOST + 1 - hops};
    return at;
}

static void dial(void *ctx)
{
    struct bgp_session *s = ctx;
    struct connection *c = s->connections;
    struct socket_guard guard;
    const struct net_addr to = bgp_session_router(s, &guard);
    struct err err = {0};
    int fd;
    if (c->state != IDLE || c->other->state >= OPEN_CONFIRM ||
        json_path_bool(s->peer, "passive", false))
        return;
    if (sockets_connect_guarded(&to, &guard, &fd, &err) < 0)
        fail(c, err.text);
    else
        begin(c, fd, false);
}

void bgp_session_accept(struct bgp_session *s, int fd)
{
    struct connection *c = &s->connections[s->connections[1].state != ESTABLISHED];
    disconnect(c);
    begin(c, fd, true);
}

static void on_hold(void *ctx)
{
    struct connection *c = ctx;
    if (c->state == OPEN_SENT)
        fail(c,
             "no response: check that the peer is reachable and that password and gtsm_hops match");
    else
        object(c, BGP_HOLD_EXPIRED, STR(""));
}

static struct bgp_path path_to(const struct role_env *env, const struct json *peer)
{
    struct bgp_path path = {.as = (uint32_t)json_path_i64(env->settings, "bgp.as", 0)};
    path.internal = path.as == json_path_i64(peer, "as", 0);
    for (const struct json *j = json_first(json_get(peer, "communities"));
         j && path.community_count < BGP_COMMUNITIES; j = j->next) {
        char *colon;
        const unsigned long as = strtoul(json_cstr(j), &colon, 10);
        path.communities[path.community_count++] =
            (uint32_t)(as << 16 | strtoul(colon + 1, NULL, 10));
    }
    return path;
}

int bgp_session_new(struct role_env *env, const struct json *peer, const struct map *routes,
                    struct bgp_session **ret_session)
{
    struct bgp_session *s = mem_alloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    *s = (struct bgp_session){.env = env, .peer = peer, .routes = routes};
    for (int i = 0; i < 2; i++) {
        struct connection *c = &s->connections[i];
        *c = (struct connection){.session = s,
                                 .other = &s->connections[!i],
                                 .loop = env->loop,
                                 .path = path_to(env, peer)};
        loop_task_init(&c->send, on_send, c);
        loop_timer_init(&c->keepalive, keep_alive, c);
        loop_timer_init(&c->hold, on_hold, c);
    }
    loop_timer_init(&s->retry, dial, s);
    loop_timer_set(env->loop, &s->retry, 0);
    *ret_session = s;
    return 0;
}

void bgp_session_configure(struct bgp_session *s, const struct bgp_session_options *o)
{
    s->o = *o;
}

void bgp_session_free(struct bgp_session *s)
{
    s->o.import = NULL; /* the kernel keeps what was learned */
    for (struct connection *c = s->connections; c < s->connections + 2; c++) {
        struct map_iter it;
        map_iter_init(s->routes, &it);
        for (const struct bgp_route *r; c->ours.graceful && (r = next_route(c, &it));)
            if (!r->of_pods)
                notify(c, r, false);
        if (c->conn && !c->ours.graceful)
            bgp_write_notification(output(c), &(struct bgp_notification){BGP_SHUTDOWN, STR("")});
        disconnect(c);
    }
    loop_timer_cancel(s->env->loop, &s->retry);
    mem_free(s);
}
