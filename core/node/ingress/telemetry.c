/* The access log (one JSON line per request) and the Prometheus metrics. Counters live in the route
 * sets, so they disappear with their object. */
#include "lib/base/log.h"
#include "lib/base/metrics.h"
#include "lib/codec/time.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "node/ingress/ingress_int.h"

#define LOG_FILE "access.log"
#define METRIC   "keelson_ingress_"
enum { FLUSH_MS = 500, FLUSH_BYTES = 32 * 1024, LOGGED_BYTES = 2048 };

static const int64_t bounds_ms[TALLY_BUCKETS - 1] = {5,   10,   25,   50,   100,  250,
                                                     500, 1000, 2500, 5000, 10000};

static void flush(void *ctx)
{
    struct access_log *l = ctx;
    struct str text = buf_str(&l->lines);
    if (!text.n)
        return;
    bool lost = (l->fd < 0 && file_open_append(l->dir_fd, LOG_FILE, 0600, &l->fd, NULL) < 0) ||
                fd_write_all(l->fd, text, NULL) < 0;
    if (!lost && fd_size(l->fd) > LIMIT_LOG_FILE_BYTES) {
        lost = file_rename(l->dir_fd, LOG_FILE, LOG_FILE ".1") < 0;
        fd_close(l->fd);
        l->fd = -1;
    }
    if (lost && !l->failing)
        log_warn("ingress/" LOG_FILE " cannot be written: is the disk full?");
    l->failing = lost;
    buf_done(&l->lines);
}

void telemetry_init(struct ingress *g)
{
    g->log = (struct access_log){.dir_fd = role_env_socket(g->env, ROLE_SOCKET_DIR), .fd = -1};
    buf_init(&g->log.lines, LIMIT_BODY_BYTES);
    loop_timer_init(&g->log.flush, flush, &g->log);
}

void telemetry_done(struct ingress *g)
{
    flush(&g->log);
    loop_timer_cancel(g->loop, &g->log.flush);
    fd_close(g->log.fd);
    fd_close(g->log.dir_fd);
}

static void put_text(struct buf *b, const char *name, struct str text)
{
    buf_puts(b, name);
    json_write_string(b, text.n ? str_make(text.p, text.n < LOGGED_BYTES ? text.n : LOGGED_BYTES)
                                : STR(""));
}

static void put_number(struct buf *b, const char *name, int64_t n)
{
    buf_puts(b, name);
    buf_put_i64(b, n);
}

/* Without the query, where secrets travel. */
static void log_request(const struct exchange *x, int64_t ms)
{
    struct access_log *l = &x->ingress->log;
    struct buf *b = &l->lines;
    const int64_t now_s = loop_realtime_ns(x->ingress->loop) / 1000000000;
    if (now_s != l->time_s)
        time_format(now_s * 1000000, l->time);
    l->time_s = now_s;
    put_text(b, "{\"time\":", str_of(l->time));
    put_text(b, ",\"client\":", str_of(x->client_text));
    put_text(b, ",\"method\":", str_of(x->method));
    put_text(b, ",\"host\":", x->host);
    put_text(b, ",\"path\":", str_make(x->target.p, x->target.p ? strcspn(x->target.p, "?") : 0));
    put_number(b, ",\"status\":", x->status);
    put_number(b, ",\"received\":", x->received_bytes);
    put_number(b, ",\"sent\":", x->sent_bytes);
    put_number(b, ",\"ms\":", ms);
    put_text(b, ",\"route\":", str_of(x->route ? x->route->set->label : ""));
    put_text(b, ",\"endpoint\":", str_of(x->endpoint ? x->endpoint->text : ""));
    put_number(b, ",\"attempts\":", x->attempts);
    if (x->reason)
        put_text(b, ",\"reason\":", str_of(x->reason));
    buf_puts(b, "}\n");
    if (buf_len(b) >= FLUSH_BYTES)
        flush(l);
    else if (!loop_timer_armed(&l->flush))
        loop_timer_set(x->ingress->loop, &l->flush, FLUSH_MS);
}

void telemetry_record(const struct exchange *x)
{
    struct ingress *g = x->ingress;
    struct route_set *now = x->route ? map_get(&g->table.sets, str_of(x->route->set->name)) : NULL;
    struct route_metrics *t = now ? &now->route_metrics : &g->unrouted;
    const int64_t ms = loop_now_ms(g->loop) - x->began_ms;
    size_t bucket = 0;
    while (bucket < TALLY_BUCKETS - 1 && ms > bounds_ms[bucket])
        bucket++;
    t->buckets[bucket]++;
    t->requests[x->status >= 100 && x->status < 500 ? x->status / 100 : 5]++;
    t->ms += (uint64_t)ms;
    t->received_bytes += (uint64_t)x->received_bytes;
    t->sent_bytes += (uint64_t)x->sent_bytes;
    t->retries += x->attempts > 1 ? (uint64_t)x->attempts - 1 : 0;
    if (x->listener->log)
        log_request(x, ms);
}

/* Up to where more labels may follow. */
static struct buf *series(struct buf *b, const char *name, const char *route)
{
    buf_printf(b, METRIC "%s{route=\"", name);
    metrics_escape(b, str_of(route));
    buf_putc(b, '"');
    return b;
}

static void put_requests(struct buf *b, const char *route, const struct route_metrics *t)
{
    for (int i = 1; i < STATUS_CLASSES; i++)
        if (t->requests[i])
            buf_printf(series(b, "requests_total", route), ",status=\"%dxx\"} %lu\n", i,
                       t->requests[i]);
}

static void put_durations(struct buf *b, const char *route, const struct route_metrics *t)
{
    uint64_t count = 0;
    for (size_t i = 0; i < TALLY_BUCKETS; i++) {
        count += t->buckets[i];
        series(b, "request_duration_seconds_bucket", route);
        if (i < TALLY_BUCKETS - 1)
            buf_printf(b, ",le=\"%g\"} %lu\n", (double)bounds_ms[i] / 1000, count);
        else
            buf_printf(b, ",le=\"+Inf\"} %lu\n", count);
    }
    buf_printf(series(b, "request_duration_seconds_sum", route), "} %.3f\n", (double)t->ms / 1000);
    buf_printf(series(b, "request_duration_seconds_count", route), "} %lu\n", count);
}

static void put_bytes(struct buf *b, const char *route, const struct route_metrics *t)
{
    buf_printf(series(b, "body_bytes_total", route), ",direction=\"received\"} %lu\n",
               t->received_bytes);
    buf_printf(series(b, "body_bytes_total", route), ",direction=\"sent\"} %lu\n", t->sent_bytes);
}

static void put_retries(struct buf *b, const char *route, const struct route_metrics *t)
{
    buf_printf(series(b, "retries_total", route), "} %lu\n", t->retries);
}

static void put_heading(struct buf *b, const char *name, const char *type, const char *help)
{
    buf_printf(b, "# HELP " METRIC "%s %s\n# TYPE " METRIC "%s %s\n", name, help, name, type);
}

static void put_metrics(struct ingress *g, struct buf *b)
{
    static const struct {
        const char *name, *type, *help;
        void (*put)(struct buf *b, const char *route, const struct route_metrics *t);
    } families[] = {
        {"requests_total", "counter", "Number of completed requests.", put_requests},
        {"request_duration_seconds", "histogram",
         "Request duration in seconds, from the request headers to the "
         "end of the response.",
         put_durations},
        {"body_bytes_total", "counter", "Body bytes received from and sent to clients.", put_bytes},
        {"retries_total", "counter", "Number of retried backend attempts.", put_retries},
    };
    struct map_iter it;
    void *value;
    size_t connections = g->tunnel_count + g->udp.flows.count;
    for (size_t i = 0; i < sizeof families / sizeof families[0]; i++) {
        put_heading(b, families[i].name, families[i].type, families[i].help);
        families[i].put(b, "none", &g->unrouted);
        for (map_iter_init(&g->table.sets, &it);
             map_iter_next(&g->table.sets, &it, NULL, &value);) {
            const struct route_set *s = value;
            if (memcmp(&s->route_metrics, &(struct route_metrics){0}, sizeof s->route_metrics) != 0)
                families[i].put(b, s->label, &s->route_metrics);
        }
    }
    for (struct list *at = g->listeners.next; at != &g->listeners; at = at->next)
        connections += listener_connections(LIST_OF(at, struct listener, link));
    put_heading(b, "connections", "gauge", "Number of open client connections.");
    buf_printf(b, METRIC "connections %zu\n", connections);
}

void telemetry_serve(const struct listener *l, struct http_request *r, struct str target)
{
    struct buf b CLEANUP_BUF = {0};
    buf_init(&b, CONN_OUTPUT_MAX - CONN_HIGH);
    if (!str_is(target, "/healthz") && !ranges_contain(&l->metrics_from, http_request_peer(r))) {
        http_reply_whole(r, 403, "text/plain",
                         STR("this address is not in " INGRESS_ANNOTATION "metrics-from\n"));
        return;
    }
    if (str_is(target, "/metrics"))
        put_metrics(l->ingress, &b);
    else if (str_is(target, "/healthz"))
        buf_puts(&b, "ok\n");
    buffer_limit_account(l->ingress, buf_len(&b));
    http_reply_whole(r,
                     b.failed      ? 503
                     : buf_len(&b) ? 200
                                   : 404,
                     "text/plain; version=0.0.4", b.failed ? STR("") : buf_str(&b));
}
