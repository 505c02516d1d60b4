/* See session.h. */
#include "bgp/session.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "port/sockets.h"
#include "wire/conn.h"
#include "wire/octets.h"

enum {
    BGP_PORT = 179,
    TTL_MOST = 255,
    OPEN_MS = 10 * 1000,
    RETRY_FIRST_MS = 250,
    RETRY_MOST_MS = 8000
};
enum { INPUT_BYTES = 64 * 1024 };
enum state { IDLE, OPEN_SENT, OPEN_CONFIRM, ESTABLISHED };

struct bgp_session {
    struct role_env *env;
    const struct json *peer;
    const struct map *routes;
    enum state state;
    struct conn *conn;
    struct buf in, out;
    struct loop_task send;
    struct loop_timer hold; /* when IDLE: for the next try */
    struct loop_timer keepalive;
    int64_t hold_ms, retry_ms;
    struct bgp_open ours; /* from OPEN_CONFIRM on: as far as the peer agrees */
    struct bgp_path path;
    struct net_addr next_hops[BGP_IPV6 + 1];
    bool was_established;
    struct err told; /* the last failure, which the log has once */
};

static enum bgp_family family_of(const struct net_addr *a)
{
    return a->family == 6 ? BGP_IPV6 : BGP_IPV4;
}

/* What is written there leaves at the end of the turn. */
static struct buf *output(struct bgp_session *s)
{
    loop_defer(s->env->loop, &s->send);
    return &s->out;
}

static int flush(struct bgp_session *s)
{
    const int rc = s->out.failed ? -E_NOMEM : conn_write(s->conn, buf_str(&s->out));
    buf_done(&s->out);
    return rc;
}

static void hang_up(struct bgp_session *s)
{
    if (s->conn)
        flush(s);
    conn_free(s->conn);
    s->conn = NULL;
    s->state = IDLE;
    buf_done(&s->in);
    loop_task_cancel(&s->send);
    loop_timer_cancel(s->env->loop, &s->hold);
    loop_timer_cancel(s->env->loop, &s->keepalive);
}

static void fail(struct bgp_session *s, const char *why)
{
    if (!cstr_eq(why, s->told.text))
        log_warn("router %s: %s", json_path_cstr(s->peer, "address"), why);
    err_set(&s->told, E_UNAVAILABLE, "%s", why);
    hang_up(s);
    loop_timer_set(s->env->loop, &s->hold, s->retry_ms);
    s->retry_ms = 2 * s->retry_ms < RETRY_MOST_MS ? 2 * s->retry_ms : RETRY_MOST_MS;
}

static void object(struct bgp_session *s, unsigned error, struct str data)
{
    bgp_write_notification(output(s), &(struct bgp_notification){error, data});
    fail(s, bgp_error_text(error));
}

static void on_send(void *ctx)
{
    if (flush(ctx) < 0)
        fail(ctx, "it takes no more messages");
}

/* ---- routes ---- */

void bgp_session_tell(struct bgp_session *s, const struct bgp_route *route, bool there)
{
    const enum bgp_family family = family_of(&route->to.addr);
    if (s->state != ESTABLISHED || !(s->ours.families & family) ||
        (route->of_pods && !json_path_bool(s->peer, "pods", true)))
        return;
    if (there)
        bgp_write_route(output(s), &route->to, &s->next_hops[family], &s->path);
    else
        bgp_write_withdrawal(output(s), family, &route->to);
}

static const struct bgp_route *next_route(const struct bgp_session *s, struct map_iter *it)
{
    struct str key;
    void *route;
    return map_iter_next(s->routes, it, &key, &route) ? route : NULL;
}

static void tell_all(struct bgp_session *s, unsigned families)
{
    struct map_iter it;
    map_iter_init(s->routes, &it);
    for (const struct bgp_route *r; (r = next_route(s, &it));)
        if (families & family_of(&r->to.addr))
            bgp_session_tell(s, r, true);
}

/* ---- hearing ---- */

static void keep_alive(void *ctx)
{
    struct bgp_session *s = ctx;
    bgp_write_keepalive(output(s));
    if (s->hold_ms)
        loop_timer_set(s->env->loop, &s->keepalive, s->hold_ms / 3);
}

static void hear_open(struct bgp_session *s, const struct bgp_open *theirs)
{
    if (theirs->as != json_path_i64(s->peer, "as", 0)) {
        object(s, BGP_BAD_AS, STR(""));
    } else if (s->path.internal && theirs->identifier == s->ours.identifier) {
        object(s, BGP_BAD_IDENTIFIER, STR(""));
    } else {
        s->ours.families &= theirs->families;
        s->ours.graceful &= theirs->graceful;
        s->path.four_byte_as = theirs->four_byte_as;
        s->hold_ms = 1000 * (theirs->hold_s < s->ours.hold_s ? theirs->hold_s : s->ours.hold_s);
        s->state = OPEN_CONFIRM;
        loop_timer_cancel(s->env->loop, &s->hold);
        keep_alive(s);
    }
}

static void establish(struct bgp_session *s)
{
    static const char *const names[] = {"no family", "IPv4", "IPv6", "IPv4 and IPv6"};
    s->state = ESTABLISHED;
    s->was_established = true;
    err_clear(&s->told);
    log_info("router %s: established for %s", json_path_cstr(s->peer, "address"),
             names[s->ours.families]);
    tell_all(s, s->ours.families);
    for (unsigned family = BGP_IPV4; family <= BGP_IPV6; family++)
        if (s->ours.families & family)
            bgp_write_withdrawal(output(s), family, NULL);
}

static void hear(struct bgp_session *s, const struct bgp_message *m)
{
    const unsigned error = m->notification.error;
    char why[128];
    if (m->type == BGP_NOTIFICATION) {
        snprintf(why, sizeof why, "it says %u/%u, %s", error >> 8, error & 255,
                 bgp_error_text(error));
        fail(s, why);
    } else if (s->state == OPEN_SENT && m->type == BGP_OPEN) {
        hear_open(s, &m->open);
    } else if (s->state == OPEN_CONFIRM && m->type == BGP_KEEPALIVE) {
        establish(s);
    } else if (s->state != ESTABLISHED || m->type == BGP_OPEN) {
        object(s, BGP_UNEXPECTED | s->state, STR("")); /* the subcodes of RFC 6608 */
    } else if (m->type == BGP_ROUTE_REFRESH) {
        tell_all(s, m->refresh);
    } else if (m->type == BGP_KEEPALIVE) { /* it has put up with our routes */
        s->retry_ms = RETRY_FIRST_MS;
    }
}

static void on_data(void *ctx, struct str bytes)
{
    struct bgp_session *s = ctx;
    struct bgp_message m;
    buf_append_str(&s->in, bytes);
    if (s->in.failed)
        fail(s, "out of memory");
    for (int size; (size = bgp_read(buf_str(&s->in), &m));) {
        if (size < 0)
            object(s, m.notification.error, m.notification.data);
        else
            hear(s, &m);
        if (s->state == IDLE)
            return;
        buf_consume(&s->in, (size_t)size);
        if (s->hold_ms)
            loop_timer_set(s->env->loop, &s->hold, s->hold_ms);
    }
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct bgp_session *s = ctx;
    fail(s, s->state == OPEN_SENT
                ? "no connection: it must accept one from this node, as its neighbor"
            : rc ? message
                 : "it has closed the connection");
}

/* ---- connecting ---- */

/* The next hop is the connection's own address, and for the other family the machine's first. */
static void introduce(struct bgp_session *s, const struct net_addr *local)
{
    const struct role_start *start = &s->env->start;
    const struct net_addr *primary = &start->net.addrs[0];
    s->ours = (struct bgp_open){
        .as = s->path.as,
        .identifier = octets_get32(primary->ip + (primary->family == 6 ? 12 : 0)),
        .hold_s = (uint16_t)json_path_i64(s->env->settings, "bgp.hold_seconds", 0),
        .restart_s = (uint16_t)json_path_i64(s->env->settings, "bgp.restart_seconds", 0),
        .restarted = !s->was_established,
        .families = family_of(local),
    };
    s->ours.graceful = s->ours.restart_s;
    s->next_hops[family_of(local)] = *local;
    for (const struct net_addr *a = primary; a < primary + start->net.addr_count; a++)
        if (!(s->ours.families & family_of(a))) {
            s->ours.families |= family_of(a);
            s->next_hops[family_of(a)] = *a;
        }
    bgp_write_open(output(s), &s->ours);
}

static void dial(struct bgp_session *s)
{
    static const struct conn_handlers handlers = {.data = on_data, .closed = on_closed};
    const struct conn_options o = {
        .loop = s->env->loop, .net = s->env->net, .handlers = &handlers, .ctx = s};
    const int hops = (int)json_path_i64(s->peer, "gtsm_hops", TTL_MOST + 1);
    const struct socket_guard guard = {json_path_str(s->peer, "password"), TTL_MOST,
                                       TTL_MOST + 1 - hops};
    struct net_addr to = {0}, local;
    struct err err = {0};
    int fd, rc = net_addr_parse(json_path_str(s->peer, "address"), false, &to);
    to.port = (uint16_t)json_path_i64(s->peer, "port", BGP_PORT);
    if (rc == 0)
        rc = sockets_connect_guarded(&to, &guard, &fd, &err);
    if (rc == 0 && ((rc = o.net.ops->local_addr(o.net.ctx, fd, &local)) < 0 ||
                    (rc = conn_adopt(&o, fd, &s->conn)) < 0))
        o.net.ops->close(o.net.ctx, fd);
    if (rc < 0) {
        fail(s, err.code ? err.text : err_text(rc));
        return;
    }
    buf_init(&s->in, INPUT_BYTES);
    buf_init(&s->out, CONN_OUTPUT_MAX);
    introduce(s, &local);
    s->state = OPEN_SENT;
    loop_timer_set(o.loop, &s->hold, OPEN_MS);
}

static void on_hold(void *ctx)
{
    struct bgp_session *s = ctx;
    if (s->state == IDLE)
        dial(s);
    else if (s->state == OPEN_SENT)
        fail(s, "no answer: is it reachable, and do password and gtsm_hops agree with it?");
    else
        object(s, BGP_HOLD_EXPIRED, STR(""));
}

int bgp_session_new(struct role_env *env, const struct json *peer, const struct map *routes,
                    struct bgp_session **ret_session)
{
    struct bgp_session *s = mem_alloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    *s = (struct bgp_session){
        .env = env, .peer = peer, .routes = routes, .retry_ms = RETRY_FIRST_MS};
    s->path.as = (uint32_t)json_path_i64(env->settings, "bgp.as", 0);
    s->path.internal = s->path.as == json_path_i64(peer, "as", 0);
    for (const struct json *j = json_first(json_get(peer, "communities"));
         j && s->path.community_count < BGP_COMMUNITIES; j = j->next) {
        char *colon;
        const unsigned long as = strtoul(json_cstr(j), &colon, 10);
        s->path.communities[s->path.community_count++] =
            (uint32_t)(as << 16 | strtoul(colon + 1, NULL, 10));
    }
    loop_task_init(&s->send, on_send, s);
    loop_timer_init(&s->keepalive, keep_alive, s);
    loop_timer_init(&s->hold, on_hold, s);
    loop_timer_set(env->loop, &s->hold, 0);
    *ret_session = s;
    return 0;
}

void bgp_session_free(struct bgp_session *s)
{
    struct map_iter it;
    map_iter_init(s->routes, &it);
    for (const struct bgp_route *r; s->ours.graceful && (r = next_route(s, &it));)
        if (!r->of_pods)
            bgp_session_tell(s, r, false);
    if (s->conn && !s->ours.graceful)
        bgp_write_notification(output(s), &(struct bgp_notification){BGP_SHUTDOWN, STR("")});
    hang_up(s);
    mem_free(s);
}
