/*
 * The connection. See mirror.h.
 *
 *   connect --> opened --> follow_begin ... --> mirror_drop --> over (all calls vanish) --> connect
 *                                      any failure /
 *
 * One connection carries everything, so what a member cannot do is found by one watch that falls silent,
 * or by the oldest request.
 */
#include "controlplane/external_etcd/mirror_int.h"

#include <stdarg.h>
#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

enum { RETRY_LEAST_MS = 100, RETRY_MOST_MS = 2000 };

static const char *endpoint_text(const struct mirror_endpoint *e, char text[MIRROR_HOST + 20])
{
    bool six = e->addr.family == 6 && str_find_byte(str_of(e->host), ':') >= 0;
    STR_MUST_FORMAT(text, MIRROR_HOST + 20, "%s%s%s:%u", six ? "[" : "", e->host, six ? "]" : "", e->addr.port);
    return text;
}

/* ---- trouble ---- */

void mirror_useful(struct mirror *m)
{
    char text[MIRROR_HOST + 20];
    if (m->failures || m->troubled || !m->told[m->at])
        log_info("etcd: %s answers", endpoint_text(&m->endpoints[m->at], text));
    m->failures = 0;
    m->addr_at = m->addr_count = 0; /* the next connection asks anew */
    memset(m->told, 0, sizeof m->told);
    m->told[m->at] = 1;
    if (m->troubled)
        m->o.trouble(m->o.ctx, m->full ? STORE_ETCD_FULL : "");
    m->troubled = false;
}

/* Each endpoint's trouble is told once, and again when it changes. */
static void tell(struct mirror *m, const char *why)
{
    char text[700], host[MIRROR_HOST + 20];
    uint64_t hash = (uint64_t)store_hash(str_of(why)) | 2;
    str_shorten_format(text, sizeof text, "etcd: %s: %s", endpoint_text(&m->endpoints[m->at], host), why);
    if (m->told[m->at] != hash)
        log_warn("%s", text);
    m->told[m->at] = hash;
    if (m->failures < m->o.endpoint_count)
        return;
    m->troubled = true;
    m->o.trouble(m->o.ctx, text);
}

void mirror_fail(struct mirror *m, const char *fmt, ...)
{
    char text[400];
    va_list args;
    if (m->failed)
        return;
    m->failed = true;
    va_start(args, fmt);
    str_shorten_vformat(text, sizeof text, fmt, args);
    va_end(args);
    m->o.on_fatal(m->o.fatal_ctx, text);
}

/* ---- the connection ---- */

static void on_over(void *ctx)
{
    struct mirror *m = ctx;
    grpc_client_free(m->client);
    m->client = NULL;
    follow_over(m);
    txn_over(m);
    read_over(m);
    lead_over(m);
    m->compaction = NULL;
    lead_check(m);
    if (m->addr_at < m->addr_count) {
        loop_timer_set(m->o.loop, &m->connect, 0);
        return;
    }
    m->at = (m->at + 1) % m->o.endpoint_count;
    unsigned rounds = m->failures / (unsigned)m->o.endpoint_count;
    int64_t wait = rounds > 4 ? RETRY_MOST_MS : (int64_t)RETRY_LEAST_MS << rounds;
    loop_timer_set(m->o.loop, &m->connect, m->failures % m->o.endpoint_count ? 0 : wait);
}

bool mirror_dropped(const struct mirror *m)
{
    return !list_empty(&m->over.link);
}

void mirror_drop(struct mirror *m, const char *why)
{
    if (mirror_dropped(m) || m->closing)
        return;
    m->failures++;
    tell(m, why);
    loop_defer(m->o.loop, &m->over);
}

static void on_opened(void *ctx)
{
    follow_begin(ctx);
}

static void on_closed(void *ctx, const char *message)
{
    mirror_drop(ctx, message);
}

static void on_resolved(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    struct mirror *m = ctx;
    m->resolve = NULL;
    m->addr_at = 0;
    m->addr_count = count;
    if (count)
        memcpy(m->addrs, addrs, count * sizeof *addrs);
    if (count)
        loop_timer_set(m->o.loop, &m->connect, 0);
    else
        mirror_drop(m, rc == -E_NOT_FOUND ? "no such host" : "its name cannot be resolved: no DNS server responds");
}

static void ask_name(struct mirror *m, const struct mirror_endpoint *e)
{
    struct resolve_options o = {.loop = m->o.loop, .net = m->o.net, .source = m->o.names, .done = on_resolved, .ctx = m};
    int rc = resolve_start(&o, e->host, e->addr.port, &m->resolve);
    if (rc < 0)
        mirror_drop(m, err_text(rc));
}

static void on_connect(void *ctx)
{
    struct mirror *m = ctx;
    struct mirror_endpoint *e = &m->endpoints[m->at];
    const struct net_addr *to = &e->addr;
    if (!to->family && m->addr_at == m->addr_count) {
        ask_name(m, e);
        return;
    }
    if (!to->family)
        to = &m->addrs[m->addr_at++];
    char text[MIRROR_HOST + 20];
    struct grpc_client_options o = {.loop = m->o.loop,
                                    .net = m->o.net,
                                    .tls = e->tls ? m->o.tls : NULL,
                                    .server_name = e->host,
                                    .authority = endpoint_text(e, text),
                                    .opened = on_opened,
                                    .closed = on_closed,
                                    .ctx = m};
    int rc = grpc_client_new(&o, to, &m->client);
    if (rc < 0)
        mirror_drop(m, err_text(rc));
}

struct grpc_client_call *mirror_call(struct mirror *m, const char *path, struct buf *message,
                                     const struct grpc_client_handlers *h, void *ctx)
{
    struct grpc_client_request r = {.path = path, .message = buf_str(message)};
    struct grpc_client_call *call;
    int rc = message->failed ? -E_NOMEM : m->client ? grpc_client_send(m->client, &r, h, ctx, &call) : -E_CLOSED;
    buf_done(message);
    if (rc < 0)
        mirror_drop(m, err_text(rc));
    return rc < 0 ? NULL : call;
}

void mirror_put_key(struct buf *out, const struct mirror *m, struct str key)
{
    bool slash = str_starts(key, STR("/"));
    buf_puts(out, m->prefix);
    buf_append_str(out, str_make(key.p + slash, key.n - slash));
}

int64_t mirror_waited_ms(const struct mirror *m, int64_t since_ms)
{
    return loop_now_ms(m->o.loop) - (since_ms > m->transfer_ms ? since_ms : m->transfer_ms);
}

/* A large range may take a slow etcd longer than STALL_MS. So while the state is being loaded, the limit
 * doubles each time that all endpoints have failed. */
static void check_requests(struct mirror *m)
{
    if (!m->client)
        return;
    const unsigned rounds = m->loaded ? 0 : m->failures / (unsigned)m->o.endpoint_count;
    const int64_t oldest_ms = grpc_client_oldest_call_ms(m->client);
    m->transfer_ms = grpc_client_last_transfer_ms(m->client);
    if (oldest_ms >= 0 && mirror_waited_ms(m, oldest_ms) > (int64_t)STALL_MS << (rounds < 3 ? rounds : 3))
        mirror_drop(m, "it does not respond");
}

static void on_tick(void *ctx)
{
    struct mirror *m = ctx;
    check_requests(m);
    follow_tick(m);
    txn_tick(m);
    read_tick(m);
    lead_check(m);
    mirror_space_tick(m);
    loop_timer_set(m->o.loop, &m->tick, read_waits(m) || txn_waits(m) ? SOON_MS : TICK_MS);
}

/* The store has news, or a command has: what waited for that is told. */
static void on_settle(void *ctx)
{
    struct mirror *m = ctx;
    if (!m->loaded)
        return;
    txn_settle(m);
    read_settle(m);
    lead_check(m);
    if (m->following)
        txn_send_all(m);
}

/* ---- beginning and end ---- */

static void on_resigned(void *ctx)
{
    struct mirror *m = ctx;
    m->o.resigned(m->o.ctx);
}

static void on_close(void *self)
{
    struct mirror *m = self;
    m->closing = true;
    loop_timer_cancel(m->o.loop, &m->connect);
    loop_timer_cancel(m->o.loop, &m->tick);
    loop_timer_cancel(m->o.loop, &m->resigned);
    resolve_cancel(m->resolve);
    grpc_client_free(m->client);
    loop_task_cancel(&m->over);
    txn_close(m);
    read_close(m);
    loop_task_cancel(&m->settle);
    loop_task_cancel(&m->ask);
    follow_done(m);
    if (m->o.tls)
        tls_context_free(m->o.tls);
    mem_free(m);
}

int mirror_new(const struct mirror_options *o, struct store_order *ret_order)
{
    static const struct store_order_ops ops = {txn_take, read_take, on_close, mirror_space_stats};
    struct mirror *m = mem_zalloc(sizeof *m);
    if (!m) {
        if (o->tls)
            tls_context_free(o->tls);
        return -E_NOMEM;
    }
    m->o = *o;
    for (size_t i = 0; i < o->endpoint_count; i++)
        m->endpoints[i] = o->endpoints[i];
    STR_MUST_FORMAT(m->prefix, sizeof m->prefix, "%s/", o->prefix);
    STR_MUST_FORMAT(m->name, sizeof m->name, "%s", o->name);
    list_init(&m->txns);
    list_init(&m->readers);
    buf_init(&m->next, 16 * STORE_KEY_MAX);
    buf_init(&m->last_key, 16 * STORE_KEY_MAX);
    arena_init(&m->kept, 2 * (size_t)GRPC_CLIENT_MESSAGE_MAX);
    loop_task_init(&m->over, on_over, m);
    loop_task_init(&m->settle, on_settle, m);
    loop_task_init(&m->ask, read_ask, m);
    loop_timer_init(&m->connect, on_connect, m);
    loop_timer_init(&m->tick, on_tick, m);
    loop_timer_init(&m->resigned, on_resigned, m);
    *ret_order = (struct store_order){&ops, m, o->id};
    return 0;
}

void mirror_start(const struct store_order *order, struct store *store)
{
    struct mirror *m = order->self;
    m->store = store;
    loop_timer_set(m->o.loop, &m->connect, 0);
    loop_timer_set(m->o.loop, &m->tick, TICK_MS);
}
