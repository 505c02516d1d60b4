/*
 * Load on an API server over TLS, one line of figures a round:
 *
 *   api_bench KUBECONFIG PIDS ROUND...      PIDS of the server's processes, with commas, for CPU time
 *
 *   create:CLIENTS   1 KB ConfigMaps       get:CLIENTS     of the first OBJECTS of them
 *   patch:CLIENTS    merge patches of them  apply:CLIENTS  server-side apply of objects of its own
 *   list:PATH        one client            pods:COUNT      creates so many, 32 clients
 *   pod:CLIENTS      creates them for the time of a round
 *                    with "/dry" after CLIENTS, `create` and `pod` are dry runs
 *   maps:COUNT       creates so many ConfigMaps
 *   nodes:COUNT      creates Ready nodes that have no kubelet
 *   bind:COUNT       creates so many small pods, 64 clients, until a watch has shown all of them bound
 *   seconds:N        the time of the rounds that follow (2)
 *   protobuf:PATH    that list as Go's clients ask for it
 *   watch:COUNT/EACH one change to all, so many on each HTTP/2 connection
 *   sync:FILE       bare pwrite + fdatasync of 1 KB
 *   encrypt:BYTES    by the TLS library alone
 *   serial:N         objects are named from N on
 *
 * A line is `ROUND` and pairs of name and number, separated by tabs. tests/bench/bench reads them.
 */
#include <fcntl.h>
#include <nghttp2/nghttp2.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "kube/client/https.h"
#include "lib/codec/yaml/yaml.h"
#include "drivers/loop/epoll.h"
#include "drivers/net/socket/socket.h"
#include "drivers/tls/openssl/allocator.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"
#include "lib/net/conn.h"
#include "lib/net/http/http1.h"

enum { MAX_SAMPLES = 4 * 1000 * 1000, OBJECT_BYTES = 1000, OBJECTS = 1000, TEXT = 65536, OPENING = 16, BURST_CLIENTS = 8 };
enum { ROUND_MS = 2000, PATIENCE_S = 900, BIND_CLIENTS = 64, BIND_WATCHES_MAX = 100, QUIET_EVENTS = 20, BURST_EVENTS = 40, EVENTS_MAX = QUIET_EVENTS + BURST_EVENTS };

#define WATCHED "/api/v1/namespaces/kube-public/configmaps"

enum kind { CREATE, GET, LIST, POD, CHANGE, PATCH, APPLY, NODE, BOUND_POD };

struct bench {
    struct loop *loop;
    struct tls_context *tls, *tls_h2;
    struct tls_config identity;
    struct net_addr server;
    struct worker *workers; /* worker_count, kept between rounds */
    struct watcher *watchers;
    size_t worker_count, watcher_count, watchers_each;
    const char *pids, *list_path, *accept;
    bool dry;
    int64_t until_ns, round_ms;
    uint64_t left; /* requests to begin; UINT64_MAX: until the time is over */
    int64_t *samples;
    size_t sample_count, failures;
    size_t running, bytes, open, delivered, wanted;
    uint64_t serial, reads;
    int64_t sent_ns[EVENTS_MAX];
    uint64_t changes;
    struct client bind_watcher;
    unsigned bind_watches; /* opened in this round */
    char body[OBJECT_BYTES + 1];
};

struct worker {
    struct bench *bench;
    struct conn *conn; /* NULL until its first request */
    struct http1 *parser;
    bool busy;
    enum kind kind;
    int64_t began_ns;
    int status;
};

struct watcher {
    size_t seen;
};

struct line { /* a connection of watchers */
    struct bench *bench;
    struct conn *conn;
    nghttp2_session *session;
    size_t opening;
};

static void die(const char *what, const char *why)
{
    fprintf(stderr, "api_bench: %s: %s\n", what, why);
    exit(1);
}

static int64_t now_ns(const struct bench *b)
{
    return loop_realtime_ns(b->loop);
}

static int by_value(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

static double quantile_ms(struct bench *b, double q)
{
    qsort(b->samples, b->sample_count, sizeof b->samples[0], by_value);
    return b->sample_count ? (double)b->samples[(size_t)((double)(b->sample_count - 1) * q)] / 1e6 : 0;
}

/* ---- CPU time ---- */

static double cpu_of(const char *pid)
{
    clockid_t clock;
    struct timespec used;
    if (clock_getcpuclockid(atoi(pid), &clock) != 0 || clock_gettime(clock, &used) != 0)
        die(pid, "cannot read the CPU time of the process");
    return (double)used.tv_sec + (double)used.tv_nsec / 1e9;
}

static double server_cpu(const struct bench *b)
{
    double sum = 0;
    for (const char *p = b->pids; p && *p; p = strchr(p, ',') ? strchr(p, ',') + 1 : NULL)
        sum += cpu_of(p);
    return sum;
}

static double own_cpu(void)
{
    struct rusage u;
    getrusage(RUSAGE_SELF, &u);
    return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) + (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6;
}

/* ---- requests ---- */

static void next(struct worker *w);

static void on_head(void *ctx, const struct http_head *head)
{
    struct worker *w = ctx;
    w->status = head->status;
}

/* Counted and dropped: keeping a list would cost this side more than sending it costs the server. */
static void on_body(void *ctx, struct str bytes)
{
    struct worker *w = ctx;
    w->bench->bytes += bytes.n;
}

static void on_end(void *ctx)
{
    struct worker *w = ctx;
    struct bench *b = w->bench;
    w->busy = false;
    if (w->status >= 300) {
        if (b->failures++ == 0)
            fprintf(stderr, "api_bench: a request failed: %d\n", w->status);
    } else if (w->kind != CHANGE && b->sample_count < MAX_SAMPLES) {
        b->samples[b->sample_count++] = now_ns(b) - w->began_ns;
    }
    next(w);
}

static void on_data(void *ctx, struct str bytes)
{
    struct worker *w = ctx;
    struct err err;
    bool upgraded;
    for (size_t taken; bytes.n; bytes = str_make(bytes.p + taken, bytes.n - taken))
        if (http1_feed(w->parser, bytes, &taken, &upgraded, &err) < 0)
            die("a response", err.text);
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct worker *w = ctx;
    if (w->busy)
        die("a connection ended", rc < 0 ? message : "the server closed it");
    conn_free(w->conn);
    http1_free(w->parser);
    w->conn = NULL;
}

static void on_opened(void *ctx)
{
    if (conn_write(((struct worker *)ctx)->conn, STR("")) < 0) /* sends the request that has waited */
        die("request", "cannot be sent");
}

/* The generator shares the CPUs with the server, so it has no client library: a worker keeps one connection. */
static void send_request(struct worker *w, const struct client_request *r)
{
    static const struct conn_handlers handlers = {on_opened, on_data, NULL, on_closed};
    static const struct http1_handlers parser = {on_head, on_body, on_end};
    struct bench *b = w->bench;
    const struct conn_options o = {.loop = b->loop, .net = net_socket(), .tls = b->tls, .server_name = "127.0.0.1",
                                   .bulk = true, .handlers = &handlers, .ctx = w};
    if (!w->conn && (http1_new(false, &parser, w, &w->parser) < 0 || conn_connect(&o, &b->server, &w->conn) < 0))
        die("request", "cannot connect");
    char room[1024];
    struct buf head = {.data = room, .cap = sizeof room, .max_bytes = sizeof room};
    const char *parts[] = {r->method, " ", r->path, " HTTP/1.1\r\nHost: 127.0.0.1\r\nUser-Agent: bench\r\nAccept: ",
                           r->accept ? r->accept : "application/json"};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
        buf_puts(&head, parts[i]);
    if (r->body.n) {
        buf_puts(&head, "\r\nContent-Type: ");
        buf_puts(&head, r->content_type ? r->content_type : "application/json");
        buf_puts(&head, "\r\nContent-Length: ");
        buf_put_u64(&head, r->body.n);
    }
    buf_puts(&head, "\r\n\r\n");
    w->busy = true;
    if (head.failed || conn_write(w->conn, buf_str(&head)) < 0 || conn_write(w->conn, r->body) < 0)
        die("request", "cannot be sent");
}

static void put_config_map(struct bench *b, struct buf *body)
{
    buf_printf(body, "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"bench-%llu\"},\"data\":{\"x\":\"",
               (unsigned long long)b->serial++);
    buf_puts(body, b->body);
    buf_puts(body, "\"}}");
}

/* One of the objects that create made, or one that apply made before. */
static void put_change(struct bench *b, struct worker *w, struct client_request *r, char *path, size_t size,
                       struct buf *body)
{
    unsigned long long n = b->reads++ % OBJECTS;
    bool apply = w->kind == APPLY;
    r->method = "PATCH";
    r->content_type = apply ? "application/apply-patch+yaml" : "application/merge-patch+json";
    snprintf(path, size, "/api/v1/namespaces/default/configmaps/%s-%llu%s", apply ? "apply" : "bench", n,
             apply ? "?fieldManager=bench&force=true" : "");
    if (apply)
        buf_printf(body, "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"apply-%llu\"},", n);
    buf_printf(body, "%s\"data\":{\"round\":\"%llu\"", apply ? "" : "{", (unsigned long long)b->serial++);
    if (apply)
        buf_printf(body, ",\"x\":\"%s\"", b->body);
    buf_puts(body, "}}");
}

/* What a Deployment of a small web server makes. No scheduler takes it: it stays as it is. */
static void put_pod(struct bench *b, struct buf *body)
{
    buf_printf(body,
               "{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"metadata\":{\"name\":\"pod-%llu\",\"labels\":{\"app\":\"web\","
               "\"pod-template-hash\":\"5d9c7f6b8\",\"tier\":\"front\"},\"annotations\":{\"example.com/revision\":\"7\"}},",
               (unsigned long long)b->serial++);
    buf_puts(body, "\"spec\":{\"schedulerName\":\"nobody\",\"containers\":[{\"name\":\"web\",\"image\":\"registry.example.com/team/web:v1.24.3\","
                   "\"args\":[\"--listen=:8080\",\"--log-level=info\"],\"ports\":[{\"name\":\"http\",\"containerPort\":8080}],"
                   "\"env\":[{\"name\":\"GREETING\",\"value\":\"hello\"},{\"name\":\"POD_NAME\",\"valueFrom\":{\"fieldRef\":"
                   "{\"fieldPath\":\"metadata.name\"}}}],\"resources\":{\"requests\":{\"cpu\":\"100m\",\"memory\":\"64Mi\"},"
                   "\"limits\":{\"cpu\":\"500m\",\"memory\":\"128Mi\"}},\"readinessProbe\":{\"httpGet\":{\"path\":\"/ready\","
                   "\"port\":\"http\"}},\"livenessProbe\":{\"httpGet\":{\"path\":\"/alive\",\"port\":\"http\"}},\"volumeMounts\":"
                   "[{\"name\":\"config\",\"mountPath\":\"/etc/web\"}]}],\"volumes\":[{\"name\":\"config\",\"configMap\":{\"name\":\"web\"}}]}}");
}

/* The default range of a cluster has only 256 CIDRs, so each is given its own. */
static void put_node(struct bench *b, struct buf *body)
{
    static const char resources[] = "{\"cpu\":\"32\",\"memory\":\"128Gi\",\"pods\":\"110\"}";
    unsigned n = (unsigned)b->serial++;
    buf_printf(body,
               "{\"apiVersion\":\"v1\",\"kind\":\"Node\",\"metadata\":{\"name\":\"node-%u\",\"labels\":{\"kubernetes.io/hostname\":"
               "\"node-%u\"}},\"spec\":{\"podCIDR\":\"10.%u.%u.0/24\"},\"status\":{\"capacity\":%s,\"allocatable\":%s,"
               "\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}}",
               n, n, 128 + n / 256, n % 256, resources, resources);
}

static void put_small_pod(struct bench *b, struct buf *body)
{
    buf_printf(body,
               "{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"metadata\":{\"name\":\"small-%llu\",\"labels\":{\"app\":\"bench\"}},"
               "\"spec\":{\"containers\":[{\"name\":\"main\",\"image\":\"registry.example/pause:1\",\"resources\":{\"requests\":"
               "{\"cpu\":\"100m\",\"memory\":\"100Mi\"}}}],\"automountServiceAccountToken\":false}}",
               (unsigned long long)b->serial++);
}

static void next(struct worker *w)
{
    struct bench *b = w->bench;
    char path[200];
    struct buf body CLEANUP_BUF;
    struct client_request r = {.method = "POST", .path = path};

    buf_init(&body, 8192);
    w->began_ns = now_ns(b);
    if (w->began_ns >= b->until_ns || b->left == 0 || b->failures > 100) {
        if (--b->running == 0 && ((w->kind != CHANGE && w->kind != BOUND_POD) || b->delivered >= b->wanted || b->failures))
            loop_stop(b->loop);
        return;
    }
    if (b->left != UINT64_MAX)
        b->left--;
    if (w->kind == CHANGE) {
        r.path = WATCHED;
        if (b->changes < EVENTS_MAX)
            b->sent_ns[b->changes++] = w->began_ns;
        put_config_map(b, &body);
    } else if (w->kind == CREATE) {
        r.path = b->dry ? "/api/v1/namespaces/default/configmaps?dryRun=All" : "/api/v1/namespaces/default/configmaps";
        put_config_map(b, &body);
    } else if (w->kind == POD || w->kind == BOUND_POD) {
        r.path = b->dry ? "/api/v1/namespaces/default/pods?dryRun=All" : "/api/v1/namespaces/default/pods";
        (w->kind == POD ? put_pod : put_small_pod)(b, &body);
    } else if (w->kind == NODE) {
        r.path = "/api/v1/nodes";
        put_node(b, &body);
    } else if (w->kind == PATCH || w->kind == APPLY) {
        put_change(b, w, &r, path, sizeof path, &body);
    } else {
        r.method = "GET";
        if (w->kind == GET)
            snprintf(path, sizeof path, "/api/v1/namespaces/default/configmaps/bench-%llu",
                     (unsigned long long)(b->reads++ % OBJECTS));
        else
            r.path = b->list_path;
        r.accept = b->accept;
    }
    r.body = buf_str(&body);
    send_request(w, &r);
}

static struct client new_client(struct bench *b)
{
    struct client c;
    struct client_https_options o = {.loop = b->loop, .net = net_socket(), .tls = b->tls, .server = b->server,
                                     .server_name = "127.0.0.1", .user_agent = "bench"};
    if (client_https_new(&o, &c) < 0)
        die("client", "out of memory");
    return c;
}

static void start(struct bench *b, enum kind kind, size_t clients, uint64_t count)
{
    if (clients > b->worker_count)
        die("round", "too many clients");
    b->sample_count = b->failures = b->bytes = 0;
    b->left = count;
    b->running = clients;
    b->until_ns = now_ns(b) + (count == UINT64_MAX ? b->round_ms : PATIENCE_S * 1000) * 1000000ll;
    for (size_t i = 0; i < clients; i++) {
        b->workers[i].kind = kind;
        next(&b->workers[i]);
    }
}

static void run_round(struct bench *b, const char *name, enum kind kind, size_t clients, uint64_t count)
{
    b->delivered = 0;
    b->wanted = kind == BOUND_POD ? clients : 0;
    start(b, kind, clients, clients); /* connects: the handshakes are not counted */
    if (loop_run(b->loop) < 0)
        die(name, "the loop failed");
    b->wanted = kind == BOUND_POD ? count : 0;
    if (count != UINT64_MAX)
        count = count > clients ? count - clients : 0;
    double cpu = server_cpu(b), own = own_cpu();
    int64_t began = now_ns(b);
    start(b, kind, clients, count);
    if (loop_run(b->loop) < 0 || b->sample_count == 0 || b->failures)
        die(name, "requests failed");
    double seconds = (double)(now_ns(b) - began) / 1e9, n = (double)b->sample_count;
    printf("%s\trate\t%.1f\tp50_ms\t%.3f\tp99_ms\t%.3f\tserver_cpu_us\t%.1f\town_cpu_us\t%.1f\tbytes\t%.0f\n", name, n / seconds,
           quantile_ms(b, 0.5), quantile_ms(b, 0.99), (server_cpu(b) - cpu) / n * 1e6, (own_cpu() - own) / n * 1e6,
           (double)b->bytes / n);
}

static void on_bound(void *ctx, struct str events)
{
    struct bench *b = ctx;
    for (const char *p = events.p, *end = p + events.n; (p = memchr(p, '\n', (size_t)(end - p))); p++)
        if (++b->delivered == b->wanted && b->running == 0)
            loop_stop(b->loop);
}

static void on_bind_watch_head(void *ctx, int status)
{
    struct bench *b = ctx;
    if (status != 200)
        die("bind", "the watch was refused");
    if (b->bind_watches == 1)
        loop_stop(b->loop);
}

static void watch_bindings(struct bench *b);

/* A server may end a watch that falls behind. The next one begins with all pods that are bound by then. */
static void on_bind_watch_end(void *ctx, int rc, const char *message)
{
    struct bench *b = ctx;
    if (rc < 0 || b->bind_watches == BIND_WATCHES_MAX)
        die("the watch of bound pods ended", rc < 0 ? message : "too often");
    watch_bindings(b);
}

static void watch_bindings(struct bench *b)
{
    static const struct client_handlers handlers = {on_bind_watch_head, on_bound, on_bind_watch_end, NULL};
    struct client_request r = {.method = "GET", .timeout_ms = -1,
                               .path = "/api/v1/namespaces/default/pods?watch=1&resourceVersion=0"
                                       "&fieldSelector=spec.nodeName%21%3D"};
    struct client_call *call;
    b->delivered = 0;
    b->bind_watches++;
    if (b->bind_watcher.ops->send(b->bind_watcher.self, &r, &handlers, b, &call) < 0)
        die("bind", "out of memory");
}

/* The namespace has no bound pod before, and no kubelet changes one afterwards: each event is a binding. */
static void bind_round(struct bench *b, const char *name, size_t count)
{
    b->bind_watcher = new_client(b);
    b->bind_watches = 0;
    watch_bindings(b);
    if (loop_run(b->loop) < 0)
        die(name, "the loop failed");
    run_round(b, name, BOUND_POD, BIND_CLIENTS, count + BIND_CLIENTS);
    client_https_free(&b->bind_watcher);
}

/* ---- watchers ---- */

static void open_line(struct bench *b);

static int on_watch_frame(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
    struct line *l = ctx;
    struct bench *b = l->bench;
    (void)session;
    if (frame->hd.type == NGHTTP2_RST_STREAM || (frame->hd.stream_id && frame->hd.flags & NGHTTP2_FLAG_END_STREAM))
        die("watch", "refused or ended");
    if (frame->hd.type != NGHTTP2_HEADERS)
        return 0;
    if (++b->open == b->wanted)
        loop_stop(b->loop);
    else if (--l->opening == 0 && b->watcher_count < b->wanted)
        open_line(b);
    return 0;
}

static int on_watch_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes, size_t n, void *ctx)
{
    struct watcher *w = nghttp2_session_get_stream_user_data(session, id);
    struct bench *b = ((struct line *)ctx)->bench;
    (void)flags;
    int64_t now = now_ns(b);
    for (const uint8_t *p = bytes, *end = bytes + n; (p = memchr(p, '\n', (size_t)(end - p))); p++) {
        if (w->seen < b->changes && b->sample_count < MAX_SAMPLES)
            b->samples[b->sample_count++] = now - b->sent_ns[w->seen];
        w->seen++;
        if (++b->delivered == b->wanted && b->running == 0)
            loop_stop(b->loop);
    }
    return 0;
}

static void line_send(void *ctx)
{
    struct line *l = ctx;
    const uint8_t *bytes;
    for (nghttp2_ssize n; (n = nghttp2_session_mem_send2(l->session, &bytes)) != 0;)
        if (n < 0 || conn_write(l->conn, str_make(bytes, (size_t)n)) < 0)
            die("watch", "cannot send");
}

static void on_line_data(void *ctx, struct str bytes)
{
    struct line *l = ctx;
    if (nghttp2_session_mem_recv2(l->session, (const uint8_t *)bytes.p, bytes.n) < 0)
        die("watch", "no HTTP/2");
    line_send(l);
}

static void on_line_closed(void *ctx, int rc, const char *message)
{
    (void)ctx;
    (void)rc;
    die("a watch ended", message);
}

#define FIELD(name, value) {(uint8_t *)(name), (uint8_t *)(value), sizeof(name) - 1, sizeof(value) - 1, 0}

/* With the windows of Go's client. It lasts as long as the program. */
static void open_line(struct bench *b)
{
    static const struct conn_handlers handlers = {line_send, on_line_data, NULL, on_line_closed};
    static const nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 4 << 20};
    const nghttp2_nv head[] = {FIELD(":method", "GET"), FIELD(":scheme", "https"), FIELD(":authority", "127.0.0.1"),
                               FIELD(":path", WATCHED "?watch=1&sendInitialEvents=false&resourceVersionMatch=NotOlderThan")};
    nghttp2_session_callbacks *calls;
    struct line *l = mem_zalloc(sizeof *l);
    struct conn_options o = {.loop = b->loop, .net = net_socket(), .tls = b->tls_h2, .server_name = "127.0.0.1",
                             .handlers = &handlers, .ctx = l};
    if (!l || nghttp2_session_callbacks_new(&calls) < 0)
        die("watch", "out of memory");
    l->bench = b;
    nghttp2_session_callbacks_set_on_frame_recv_callback(calls, on_watch_frame);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(calls, on_watch_data);
    if (nghttp2_session_client_new(&l->session, calls, l) < 0 || nghttp2_submit_settings(l->session, 0, &window, 1) < 0 ||
        nghttp2_session_set_local_window_size(l->session, 0, 0, 1 << 30) < 0 || conn_connect(&o, &b->server, &l->conn) < 0)
        die("watch", "cannot connect");
    nghttp2_session_callbacks_del(calls);
    for (; l->opening < b->watchers_each && b->watcher_count < b->wanted; l->opening++)
        if (nghttp2_submit_request2(l->session, NULL, head, 4, NULL, &b->watchers[b->watcher_count++]) < 0)
            die("watch", "out of memory");
}

static void deliver_changes(struct bench *b, size_t clients, uint64_t count)
{
    size_t kept = b->sample_count, bytes = b->bytes;
    b->delivered = 0;
    b->wanted = b->watcher_count * count;
    start(b, CHANGE, clients, count);
    b->sample_count = kept; /* until here it only connected */
    b->bytes = bytes;
    if (loop_run(b->loop) < 0 || b->failures)
        die("watch", "a change failed");
}

static void settle(struct bench *b)
{
    int64_t until = now_ns(b) + 1000000000;
    while (now_ns(b) < until)
        if (loop_turn(b->loop, 100) < 0)
            die("watch", "the loop failed");
    b->sample_count = b->bytes = b->changes = 0;
    for (size_t i = 0; i < b->watcher_count; i++)
        b->watchers[i].seen = 0;
}

static void watch_round(struct bench *b, const char *name, size_t count)
{
    double last_ms[QUIET_EVENTS];
    b->watchers = mem_calloc(count, sizeof *b->watchers);
    if (!b->watchers)
        die(name, "out of memory");
    b->wanted = count;
    b->watchers_each = strchr(name, '/') ? strtoul(strchr(name, '/') + 1, NULL, 10) : 1;
    for (size_t i = 0; i < OPENING && b->watcher_count < count; i++)
        open_line(b);
    if (loop_run(b->loop) < 0)
        die(name, "the loop failed");
    size_t writers = b->watchers_each == 1 ? BURST_CLIENTS : 1;
    deliver_changes(b, writers, writers); /* connects */
    settle(b);
    for (int i = 0; i < QUIET_EVENTS; i++) {
        deliver_changes(b, 1, 1);
        last_ms[i] = (double)(now_ns(b) - b->sent_ns[i]) / 1e6;
    }
    double sum = 0;
    for (int i = 0; i < QUIET_EVENTS; i++)
        sum += last_ms[i];
    double p50 = quantile_ms(b, 0.5), p99 = quantile_ms(b, 0.99), cpu = server_cpu(b);
    int64_t began = now_ns(b);
    b->sample_count = 0;
    if (writers > 1)
        deliver_changes(b, writers, BURST_EVENTS);
    for (int i = 0; writers == 1 && i < BURST_EVENTS; i++) /* a server drops watchers that fall behind */
        deliver_changes(b, 1, 1);
    double seconds = (double)(now_ns(b) - began) / 1e9, events = (double)count * BURST_EVENTS;
    printf("%s\tp50_ms\t%.3f\tp99_ms\t%.3f\tall_ms\t%.3f\trate\t%.0f\tserver_cpu_us\t%.2f\n", name, p50, p99,
           sum / QUIET_EVENTS, events / seconds, (server_cpu(b) - cpu) / events * 1e6);
}

/* ---- what the parts alone can do ---- */

static void sync_round(struct bench *b, const char *name, const char *path)
{
    static char block[OBJECT_BYTES + 300], zeros[1 << 20];
    int fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        die(path, "cannot be written");
    for (off_t i = 0; i < 16; i++)
        if (pwrite(fd, zeros, sizeof zeros, i * (off_t)sizeof zeros) != (ssize_t)sizeof zeros)
            die(path, "cannot be written");
    if (fsync(fd) != 0)
        die(path, "fsync");
    b->sample_count = 0;
    int64_t began = now_ns(b), at = began;
    for (off_t i = 0; at < began + 2000000000ll && i < 12000; i++) {
        if (pwrite(fd, block, sizeof block, i * (off_t)sizeof block) != (ssize_t)sizeof block || fdatasync(fd) != 0)
            die(path, "cannot be written");
        int64_t done = now_ns(b);
        b->samples[b->sample_count++] = done - at;
        at = done;
    }
    printf("%s\trate\t%.1f\tp50_ms\t%.3f\tp99_ms\t%.3f\n", name, (double)b->sample_count / ((double)(at - began) / 1e9),
           quantile_ms(b, 0.5), quantile_ms(b, 0.99));
    close(fd);
    unlink(path);
}

static void move(struct tls *from, struct tls *to)
{
    if (tls_feed(to, buf_str(tls_output(from))) < 0)
        die("encrypt", "out of memory");
    buf_done(tls_output(from));
}

/* A server of its own, signed by itself. */
static void own_server(struct tls_config *ret_config, struct buf *cert, struct buf *key)
{
    struct cert_profile p = {.common_name = "bench", .use = CERT_USE_SERVER, .not_after_s = (int64_t)4e9};
    struct crypto_key *pair;
    struct err err = {0};
    buf_init(cert, TEXT);
    buf_init(key, TEXT);
    if (crypto_key_generate(&pair, &err) < 0 || cert_issue(&p, pair, pair, str_make(NULL, 0), cert, &err) < 0 ||
        crypto_key_private_pem(pair, key) < 0)
        die("encrypt", err.text);
    crypto_key_free(pair);
    *ret_config = (struct tls_config){.server = true, .cert_chain_pem = buf_str(cert), .key_pem = buf_str(key),
                                      .trust_pem = buf_str(cert), .peer = TLS_PEER_NONE};
}

/* Encrypting so many bytes, and nothing else. */
static void encrypt_round(struct bench *b, const char *name, size_t bytes)
{
    struct buf cert CLEANUP_BUF, key CLEANUP_BUF;
    struct tls_config s, c = {.trust_pem = b->identity.trust_pem, .peer = TLS_PEER_NONE};
    struct tls_context *sc, *cc;
    struct tls *server, *client;
    struct err err = {0};
    own_server(&s, &cert, &key);
    if (tls_context_new(&s, &sc, &err) < 0 || tls_context_new(&c, &cc, &err) < 0 || tls_new(sc, NULL, &server) < 0 ||
        tls_new(cc, "127.0.0.1", &client) < 0)
        die(name, err.text);
    for (int i = 0, done = 0; done < 2; i++) {
        int rc = tls_handshake(client, &err), rs = tls_handshake(server, &err);
        move(client, server);
        move(server, client);
        done = (rc == 0) + (rs == 0);
        if (i > 20 || (rc < 0 && rc != -E_AGAIN) || (rs < 0 && rs != -E_AGAIN))
            die(name, err.text);
    }
    static const char chunk[16384];
    b->sample_count = 0;
    for (int round = 0; round < 20; round++) {
        int64_t began = now_ns(b);
        for (size_t at = 0; at < bytes; at += sizeof chunk) {
            if (tls_write(server, chunk, bytes - at < sizeof chunk ? bytes - at : sizeof chunk) < 0)
                die(name, "cannot be encrypted");
            buf_clear(tls_output(server));
        }
        b->samples[b->sample_count++] = now_ns(b) - began;
    }
    printf("%s\tp50_ms\t%.3f\tp99_ms\t%.3f\n", name, quantile_ms(b, 0.5), quantile_ms(b, 0.99));
}

/* ---- setting up ---- */

static struct str decoded(struct arena *a, const struct json *user, const char *key)
{
    struct str text = json_path_str(user, key);
    char *out = arena_alloc(a, text.n + 4);
    size_t n = 0;
    if (!out || base64_decode(out, &n, text) < 0)
        die("kubeconfig", key);
    return str_make(out, n);
}

static void read_config(struct bench *b, struct arena *a, const char *kubeconfig)
{
    static char text[TEXT];
    struct json *root;
    struct err err = {0};
    size_t n;
    if (file_read(FILE_HERE, kubeconfig, text, sizeof text, &n, &err) < 0 ||
        yaml_parse(a, str_make(text, n), NULL, &root, NULL, &err) < 0)
        die(kubeconfig, err.text);
    struct json *user = json_get(json_first(json_get(root, "users")), "user");
    struct json *cluster = json_get(json_first(json_get(root, "clusters")), "cluster");
    struct str server = json_path_str(cluster, "server");
    int64_t port = 0;
    const char *colon = server.n ? memchr(server.p + 8, ':', server.n - 8) : NULL;
    if (!colon || str_to_i64(str_make(colon + 1, (size_t)(server.p + server.n - colon - 1)), &port) < 0)
        die(kubeconfig, "no port in its server");
    b->server = (struct net_addr){.family = 4, .ip = {127, 0, 0, 1}, .port = (uint16_t)port};
    b->identity = (struct tls_config){.cert_chain_pem = decoded(a, user, "client-certificate-data"),
                                      .key_pem = decoded(a, user, "client-key-data"),
                                      .trust_pem = decoded(a, cluster, "certificate-authority-data"),
                                      .peer = TLS_PEER_REQUIRED};
    static const char *const h2[] = {"h2", NULL};
    struct tls_config with_h2 = b->identity;
    with_h2.alpn = h2;
    if (tls_context_new(&b->identity, &b->tls, &err) < 0 || tls_context_new(&with_h2, &b->tls_h2, &err) < 0)
        die(kubeconfig, err.text);
}

static void one_round(struct bench *b, const char *name)
{
    const char *value = strchr(name, ':') ? strchr(name, ':') + 1 : "1";
    size_t n = (size_t)strtoul(value, NULL, 10);
    b->list_path = value;
    b->dry = str_ends(str_of(name), STR("/dry"));
    b->accept = strncmp(name, "protobuf:", 9) == 0 ? "application/vnd.kubernetes.protobuf" : NULL;
    alarm(PATIENCE_S); /* a server that does not answer ends the bench */
    if (strncmp(name, "create:", 7) == 0)
        run_round(b, name, CREATE, n, UINT64_MAX);
    else if (strncmp(name, "get:", 4) == 0)
        run_round(b, name, GET, n, UINT64_MAX);
    else if (strncmp(name, "patch:", 6) == 0)
        run_round(b, name, PATCH, n, UINT64_MAX);
    else if (strncmp(name, "apply:", 6) == 0)
        run_round(b, name, APPLY, n, UINT64_MAX);
    else if (strncmp(name, "list:", 5) == 0 || b->accept)
        run_round(b, name, LIST, 1, UINT64_MAX);
    else if (strncmp(name, "pods:", 5) == 0)
        run_round(b, name, POD, 32, n);
    else if (strncmp(name, "pod:", 4) == 0)
        run_round(b, name, POD, n, UINT64_MAX);
    else if (strncmp(name, "maps:", 5) == 0)
        run_round(b, name, CREATE, 32, n);
    else if (strncmp(name, "nodes:", 6) == 0)
        run_round(b, name, NODE, 32, n);
    else if (strncmp(name, "bind:", 5) == 0)
        bind_round(b, name, n);
    else if (strncmp(name, "seconds:", 8) == 0)
        printf("%s\tms\t%lld\n", name, (long long)(b->round_ms = (int64_t)(strtod(value, NULL) * 1000)));
    else if (strncmp(name, "serial:", 7) == 0)
        printf("%s\tnext\t%llu\n", name, (unsigned long long)(b->serial = n));
    else if (strncmp(name, "watch:", 6) == 0)
        watch_round(b, name, n);
    else if (strncmp(name, "sync:", 5) == 0)
        sync_round(b, name, value);
    else if (strncmp(name, "encrypt:", 8) == 0)
        encrypt_round(b, name, n);
    else
        die(name, "no such round");
    fflush(stdout);
}

int main(int argc, char **argv)
{
    struct poll poll;
    struct arena a;
    struct bench b = {.worker_count = 256, .round_ms = ROUND_MS};
    if (argc < 4)
        die("usage", "api_bench KUBECONFIG PIDS ROUND...");
    openssl_set_allocator(); /* with musl's, each record maps and unmaps its buffer */
    arena_init(&a, 1 << 20);
    b.samples = mem_calloc(MAX_SAMPLES, sizeof(int64_t));
    b.workers = mem_calloc(b.worker_count, sizeof *b.workers);
    if (!b.samples || !b.workers || poll_epoll_open(&poll) < 0 || loop_new(poll, &b.loop) < 0)
        die("setting up", "out of memory");
    memset(b.body, 'x', OBJECT_BYTES);
    b.pids = argv[2];
    read_config(&b, &a, argv[1]);
    for (size_t i = 0; i < b.worker_count; i++)
        b.workers[i].bench = &b;
    /* A response does not interrupt a server that has more of them to write. */
    if (syscall(SYS_sched_setscheduler, 0, SCHED_BATCH, &(struct sched_param){0}) != 0)
        die("setting up", "cannot set the scheduling policy");
    for (int i = 3; i < argc; i++)
        one_round(&b, argv[i]);
    return 0;
}
