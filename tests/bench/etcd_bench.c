/*
 * Load on a cluster that speaks etcd's v3 API (gRPC over HTTP/2, in plain), one line of figures a round:
 *
 *   etcd_bench IP:PORT,IP:PORT,... ROUND...
 *
 *   put:CLIENTS      values of VALUE bytes to KEYS keys in turn
 *   get:CLIENTS      of these, linearizable         local:CLIENTS   serializable
 *   range:COUNT      so many of these in one answer, one client
 *   fill:COUNT       puts so many keys once, FILLERS clients
 *   watch:COUNT      one change to so many watchers of a key; they stay
 *   pause:0          waits for a line on stdin
 *   leader:0         which of the addresses leads, counted from 0
 *   kill:PID+PID     kills these, then the time until anybody acknowledges a new put
 *
 * A client has one request in flight; they share at most LINKS connections, spread over the addresses as
 * clients that know all of them do. tests/bench/etcd.py reads the lines: the round, then pairs of
 * name and number, separated by tabs.
 */
#include <nghttp2/nghttp2.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "lib/codec/protowire.h"
#include "drivers/loop/epoll.h"
#include "drivers/net/socket/socket.h"
#include "lib/net/conn.h"

enum {
    LINKS = 100, CLIENTS = 1000, ADDRESSES = 9, FILLERS = 256, VALUE = 256, KEYS = 10000, ROUND_MS = 3000,
    MAX_SAMPLES = 4 * 1000 * 1000, ANSWER_MAX = 32 * 1024 * 1024, WINDOW = 1 << 30, EVENTS = 20, FEW_EVENTS = 5, MANY = 20000, HEAD = 5,
    PROBE_MS = 5, PROBES = 2000, LIMIT_S = 600,
};

struct bench;

struct link {
    struct bench *bench;
    struct conn *conn;
    nghttp2_session *session;
    struct loop_task flush;
    size_t address;
};

/* One stream at a time: a request with its answer, or a Watch that stays open. */
struct call {
    struct bench *bench;
    struct link *link;
    const char *path;
    struct buf out, in;
    bool open; /* the client goes on sending */
    int32_t stream;
    int64_t began_ns;
    int status;
    void (*done)(struct call *c, bool ok);
};

struct bench {
    struct loop *loop;
    struct net_addr addresses[ADDRESSES];
    size_t address_count;
    struct link links[LINKS];
    struct call calls[CLIENTS], watches[LINKS], probes[PROBES];
    void (*request)(struct bench *b, struct call *c);
    size_t links_open, links_wanted, link_count, running, failures;
    uint64_t left, serial, keys;
    int64_t until_ns;
    int64_t *samples;
    size_t sample_count, bytes;
    size_t watchers, created, told;
    size_t probe_count, leader;
    uint64_t member;
    bool survivors; /* connections may be lost */
    char value[VALUE];
};

static void die(const char *what, const char *why)
{
    fprintf(stderr, "etcd_bench: %s: %s\n", what, why);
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

static void sample(struct bench *b, int64_t ns)
{
    if (b->sample_count < MAX_SAMPLES)
        b->samples[b->sample_count++] = ns;
}

/* ---- connections ---- */

static void flush(void *ctx)
{
    struct link *l = ctx;
    const uint8_t *data;
    nghttp2_ssize n;
    while (conn_unsent(l->conn) < CONN_HIGH && (n = nghttp2_session_mem_send2(l->session, &data)) > 0)
        if (conn_write(l->conn, str_make((const char *)data, (size_t)n)) < 0)
            return;
}

static void on_opened(void *ctx)
{
    struct link *l = ctx;
    flush(l);
    if (++l->bench->links_open == l->bench->links_wanted)
        loop_stop(l->bench->loop);
}

static void on_bytes(void *ctx, struct str bytes)
{
    struct link *l = ctx;
    nghttp2_ssize n = nghttp2_session_mem_recv2(l->session, (const uint8_t *)bytes.p, bytes.n);
    if (n < 0)
        die("connection", nghttp2_strerror((int)n));
    loop_defer(l->bench->loop, &l->flush);
}

static void on_drained(void *ctx)
{
    flush(ctx);
}

static void on_closed(void *ctx, int rc, const char *message)
{
    struct link *l = ctx;
    (void)rc;
    if (!l->bench->survivors)
        die("a connection ended", message);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name, size_t name_n,
                     const uint8_t *value, size_t value_n, uint8_t flags, void *user)
{
    struct call *c = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    (void)flags;
    (void)user;
    if (c && str_is(str_make((const char *)name, name_n), "grpc-status"))
        c->status = value_n == 1 ? value[0] - '0' : 99;
    return 0;
}

static void watch_told(struct call *c);

static int on_chunk(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data, size_t n, void *user)
{
    struct call *c = nghttp2_session_get_stream_user_data(session, id);
    (void)flags;
    (void)user;
    buf_append(&c->in, data, n);
    c->bench->bytes += n;
    if (c->open)
        watch_told(c);
    return 0;
}

static int on_end(nghttp2_session *session, int32_t id, uint32_t code, void *user)
{
    struct call *c = nghttp2_session_get_stream_user_data(session, id);
    (void)user;
    c->done(c, code == 0 && c->status == 0 && buf_len(&c->in) >= HEAD);
    return 0;
}

static void link_open(struct bench *b, size_t at)
{
    static const struct conn_handlers handlers = {on_opened, on_bytes, on_drained, on_closed};
    static const nghttp2_settings_entry settings = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW};
    struct link *l = &b->links[at];
    nghttp2_session_callbacks *calls;
    *l = (struct link){.bench = b, .address = at % b->address_count};
    loop_task_init(&l->flush, flush, l);
    if (nghttp2_session_callbacks_new(&calls) < 0)
        die("connection", "out of memory");
    nghttp2_session_callbacks_set_on_header_callback(calls, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(calls, on_chunk);
    nghttp2_session_callbacks_set_on_stream_close_callback(calls, on_end);
    struct conn_options o = {.loop = b->loop, .net = net_socket(), .handlers = &handlers, .ctx = l};
    if (nghttp2_session_client_new(&l->session, calls, l) < 0 ||
        nghttp2_submit_settings(l->session, NGHTTP2_FLAG_NONE, &settings, 1) < 0 ||
        nghttp2_session_set_local_window_size(l->session, NGHTTP2_FLAG_NONE, 0, WINDOW) < 0 ||
        conn_connect(&o, &b->addresses[l->address], &l->conn) < 0)
        die("connection", "cannot be made");
    nghttp2_session_callbacks_del(calls);
}

/* So many connections are there. */
static void links_need(struct bench *b, size_t count)
{
    size_t have = b->link_count;
    if (count > LINKS)
        count = LINKS;
    if (count <= have)
        return;
    b->links_wanted = b->link_count = count;
    while (have < count)
        link_open(b, have++);
    if (loop_run(b->loop) < 0)
        die("connecting", "the loop failed");
}

/* ---- calls ---- */

static nghttp2_ssize on_read(nghttp2_session *session, int32_t id, uint8_t *to, size_t room, uint32_t *flags,
                             nghttp2_data_source *source, void *user)
{
    struct call *c = source->ptr;
    size_t n = buf_len(&c->out) < room ? buf_len(&c->out) : room;
    (void)session;
    (void)id;
    (void)user;
    if (!n && c->open)
        return NGHTTP2_ERR_DEFERRED;
    memcpy(to, buf_str(&c->out).p, n);
    buf_consume(&c->out, n);
    if (!buf_len(&c->out) && !c->open)
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    return (nghttp2_ssize)n;
}

static nghttp2_nv field(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), NGHTTP2_NV_FLAG_NONE};
}

/* Sends what is in c->out. */
static void call_begin(struct call *c, const char *path, void (*done)(struct call *c, bool ok))
{
    const nghttp2_nv head[] = {field(":method", "POST"), field(":scheme", "http"), field(":path", path),
                               field(":authority", "localhost"), field("content-type", "application/grpc"),
                               field("te", "trailers")};
    nghttp2_data_provider2 from = {{.ptr = c}, on_read};
    buf_clear(&c->in);
    c->status = -1;
    c->done = done;
    c->began_ns = now_ns(c->bench);
    c->stream = nghttp2_submit_request2(c->link->session, NULL, head, sizeof head / sizeof head[0], &from, c);
    if (c->stream < 0 || c->out.failed)
        die(path, "cannot be sent");
    loop_defer(c->bench->loop, &c->link->flush);
}

static void call_init(struct bench *b, struct call *c, struct link *l)
{
    *c = (struct call){.bench = b, .link = l};
    buf_init(&c->in, ANSWER_MAX);
    buf_init(&c->out, ANSWER_MAX);
}

static void message_begin(struct buf *out, size_t size)
{
    char head[HEAD] = {0, (char)(size >> 24), (char)(size >> 16), (char)(size >> 8), (char)size};
    buf_append(out, head, sizeof head);
}

/* A message of gRPC at the front of *in; false: not all there yet. */
static bool message_take(struct buf *in, struct str *ret_message)
{
    struct str s = buf_str(in);
    const unsigned char *p = (const unsigned char *)s.p;
    if (s.n < HEAD)
        return false;
    size_t n = (size_t)p[1] << 24 | (size_t)p[2] << 16 | (size_t)p[3] << 8 | p[4];
    if (s.n - HEAD < n)
        return false;
    *ret_message = str_make(s.p + HEAD, n);
    return true;
}

static struct str key_make(char to[32], uint64_t number)
{
    return str_make(to, (size_t)snprintf(to, 32, "bench/%010llu", (unsigned long long)number));
}

static void put_key(struct buf *out, struct str key, struct str value)
{
    message_begin(out, protowire_bytes_size(key.n) + protowire_bytes_size(value.n));
    protowire_put_bytes(out, 1, key);
    protowire_put_bytes(out, 2, value);
}

/* ---- rounds of many clients ---- */

static void next(struct call *c);

static void request_put(struct bench *b, struct call *c)
{
    char key[32];
    put_key(&c->out, key_make(key, b->serial++ % b->keys), str_make(b->value, VALUE));
}

static void request_range(struct bench *b, struct call *c, uint64_t count, bool serializable)
{
    char key[32], end[32];
    uint64_t first = count == 1 ? b->serial++ % KEYS : 0;
    struct str from = key_make(key, first), to = count == 1 ? STR("") : key_make(end, first + count);
    message_begin(&c->out, protowire_bytes_size(from.n) + protowire_bytes_size(to.n) + protowire_u64_size(serializable));
    protowire_put_bytes(&c->out, 1, from);
    protowire_put_bytes(&c->out, 2, to);
    protowire_put_bool(&c->out, 7, serializable);
}

static void request_get(struct bench *b, struct call *c)
{
    request_range(b, c, 1, false);
}

static void request_local(struct bench *b, struct call *c)
{
    request_range(b, c, 1, true);
}

static void request_many(struct bench *b, struct call *c)
{
    request_range(b, c, b->keys, false);
}

static void on_answer(struct call *c, bool ok)
{
    struct bench *b = c->bench;
    if (!ok && b->failures++ == 0)
        fprintf(stderr, "etcd_bench: a request failed with status %d\n", c->status);
    sample(b, now_ns(b) - c->began_ns);
    next(c);
}

static void next(struct call *c)
{
    struct bench *b = c->bench;
    if (b->left == 0 || b->failures > 100 || now_ns(b) >= b->until_ns) {
        if (--b->running == 0)
            loop_stop(b->loop);
        return;
    }
    b->left--;
    buf_clear(&c->out);
    b->request(b, c);
    call_begin(c, b->request == request_put ? "/etcdserverpb.KV/Put" : "/etcdserverpb.KV/Range", on_answer);
}

static void run(struct bench *b, const char *name, size_t clients, uint64_t count, uint64_t keys,
                void (*request)(struct bench *b, struct call *c))
{
    if (clients == 0 || clients > CLIENTS)
        die(name, "1 to 1000 clients");
    links_need(b, clients);
    b->request = request;
    b->keys = keys;
    b->serial = b->sample_count = b->bytes = b->failures = 0;
    b->left = count;
    b->running = clients;
    int64_t began = now_ns(b);
    b->until_ns = began + (count == UINT64_MAX ? ROUND_MS : LIMIT_S * 1000) * 1000000ll;
    for (size_t i = 0; i < clients; i++) {
        call_init(b, &b->calls[i], &b->links[i % LINKS]);
        next(&b->calls[i]);
    }
    if (loop_run(b->loop) < 0 || b->sample_count == 0 || b->failures)
        die(name, "requests failed");
    double seconds = (double)(now_ns(b) - began) / 1e9, n = (double)b->sample_count;
    printf("%s\trate\t%.1f\tp50_ms\t%.3f\tp99_ms\t%.3f\tcount\t%.0f\tbytes\t%.0f\n", name, n / seconds, quantile_ms(b, 0.5),
           quantile_ms(b, 0.99), n, (double)b->bytes / n);
    for (size_t i = 0; i < clients; i++) {
        buf_done(&b->calls[i].in);
        buf_done(&b->calls[i].out);
    }
}

/* ---- watchers ---- */

#define WATCHED "watched"

static void on_watch_end(struct call *c, bool ok)
{
    (void)c;
    (void)ok;
    die("watch", "a stream ended");
}

/* WatchResponse: 3 created, 11 events. */
static void watch_told(struct call *c)
{
    struct bench *b = c->bench;
    struct str message;
    while (message_take(&c->in, &message)) {
        struct protowire_field f;
        size_t all = HEAD + message.n;
        bool created = false, events = false;
        while (protowire_next(&message, &f) > 0) {
            created = created || f.number == 3;
            events = events || f.number == 11;
        }
        buf_consume(&c->in, all);
        b->created += created;
        b->told += events;
        if (events)
            sample(b, now_ns(b) - b->calls[0].began_ns);
        if (b->created == b->watchers && (!events || b->told == b->watchers))
            loop_stop(b->loop);
    }
}

static void watchers_need(struct bench *b, size_t count)
{
    struct str key = STR(WATCHED);
    bool first = b->watchers == 0;
    size_t inner = protowire_bytes_size(key.n);
    links_need(b, LINKS);
    if (count <= b->watchers)
        return;
    for (size_t i = b->watchers; i < count; i++) {
        struct call *c = &b->watches[i % LINKS];
        if (i < LINKS) {
            call_init(b, c, &b->links[i]);
            c->open = true;
        }
        message_begin(&c->out, 1 + protowire_varint_size(inner) + inner); /* WatchRequest: 1 create_request */
        protowire_put_head(&c->out, 1, inner);
        protowire_put_bytes(&c->out, 1, key);
    }
    b->watchers = count;
    for (size_t i = 0; i < LINKS && i < count; i++) {
        if (first)
            call_begin(&b->watches[i], "/etcdserverpb.Watch/Watch", on_watch_end);
        else
            (void)nghttp2_session_resume_data(b->links[i].session, b->watches[i].stream);
        loop_defer(b->loop, &b->links[i].flush);
    }
    if (loop_run(b->loop) < 0)
        die("watch", "the loop failed");
}

static void on_change(struct call *c, bool ok)
{
    (void)c;
    if (!ok)
        die("watch", "a change failed");
}

static void watch_round(struct bench *b, const char *name, size_t count)
{
    int64_t last[EVENTS];
    struct call *c = &b->calls[0];
    int events = count > MANY ? FEW_EVENTS : EVENTS;
    if (count < LINKS)
        die(name, "at least one watcher a connection");
    watchers_need(b, count);
    call_init(b, c, &b->links[0]);
    b->sample_count = 0;
    for (int i = 0; i < events; i++) {
        b->told = 0;
        buf_clear(&c->out);
        put_key(&c->out, STR(WATCHED), str_make(b->value, VALUE));
        call_begin(c, "/etcdserverpb.KV/Put", on_change);
        while (b->told < count || c->status < 0)
            if (loop_turn(b->loop, 1000) < 0)
                die(name, "the loop failed");
        last[i] = now_ns(b) - c->began_ns;
    }
    qsort(last, (size_t)events, sizeof last[0], by_value);
    printf("%s\tp50_ms\t%.3f\tp99_ms\t%.3f\tlast_ms\t%.3f\n", name, quantile_ms(b, 0.5), quantile_ms(b, 0.99),
           (double)last[events / 2] / 1e6);
}

/* ---- the leader ---- */

/* StatusResponse: 1 header (2 member_id), 4 leader. */
static void on_status(struct call *c, bool ok)
{
    struct bench *b = c->bench;
    struct str message, header;
    struct protowire_field f;
    uint64_t member = 0, leader = 0;
    if (ok && message_take(&c->in, &message))
        while (protowire_next(&message, &f) > 0) {
            leader = f.number == 4 ? f.value : leader;
            for (header = f.bytes; f.number == 1 && protowire_next(&header, &f) > 0; f.number = 1)
                member = f.number == 2 ? f.value : member;
        }
    if (leader && leader == member)
        b->leader = c->link->address;
    if (--b->running == 0)
        loop_stop(b->loop);
}

static void leader_round(struct bench *b, const char *name)
{
    links_need(b, b->address_count);
    b->leader = b->address_count;
    b->running = b->address_count;
    for (size_t i = 0; i < b->address_count; i++) {
        call_init(b, &b->calls[i], &b->links[i]);
        message_begin(&b->calls[i].out, 0);
        call_begin(&b->calls[i], "/etcdserverpb.Maintenance/Status", on_status);
    }
    if (loop_run(b->loop) < 0 || b->leader == b->address_count)
        die(name, "nobody says that it leads");
    printf("%s\tat\t%zu\n", name, b->leader);
}

static void on_probe(struct call *c, bool ok)
{
    struct bench *b = c->bench;
    if (!ok || b->sample_count)
        return;
    sample(b, now_ns(b) - b->until_ns);
    loop_stop(b->loop);
}

static void probe(void *ctx)
{
    struct bench *b = ctx;
    if (b->probe_count == PROBES)
        die("kill", "no put was acknowledged in time");
    struct call *c = &b->probes[b->probe_count];
    call_init(b, c, &b->links[b->probe_count++ % b->address_count]);
    put_key(&c->out, STR("probe"), str_make(b->value, VALUE));
    call_begin(c, "/etcdserverpb.KV/Put", on_probe);
}

/* A new put every PROBE_MS, to the others in turn: the first that is acknowledged counts, so that none
 * that waits for a dead leader hides the new one. */
static void kill_round(struct bench *b, const char *name)
{
    links_need(b, b->address_count);
    b->survivors = true;
    b->sample_count = b->probe_count = 0;
    for (const char *p = strchr(name, ':'); p; p = strchr(p + 1, '+'))
        if (kill(atoi(p + 1), SIGKILL) != 0)
            die(name, "no such process");
    b->until_ns = now_ns(b);
    while (!b->sample_count) {
        int64_t again = now_ns(b) + PROBE_MS * 1000000ll;
        probe(b);
        while (!b->sample_count && now_ns(b) < again)
            if (loop_turn(b->loop, 1) < 0)
                die(name, "the loop failed");
    }
    printf("%s\tms\t%.1f\n", name, quantile_ms(b, 0));
}

/* ---- setting up ---- */

static void one_round(struct bench *b, const char *name)
{
    const char *value = strchr(name, ':') ? strchr(name, ':') + 1 : "1";
    size_t n = (size_t)strtoul(value, NULL, 10);
    alarm(LIMIT_S + 60); /* a server that does not answer ends the bench */
    if (str_starts(str_of(name), STR("put:")))
        run(b, name, n, UINT64_MAX, KEYS, request_put);
    else if (str_starts(str_of(name), STR("get:")))
        run(b, name, n, UINT64_MAX, KEYS, request_get);
    else if (str_starts(str_of(name), STR("local:")))
        run(b, name, n, UINT64_MAX, KEYS, request_local);
    else if (str_starts(str_of(name), STR("range:")))
        run(b, name, 1, UINT64_MAX, n, request_many);
    else if (str_starts(str_of(name), STR("fill:")))
        run(b, name, FILLERS, n, n, request_put);
    else if (str_starts(str_of(name), STR("watch:")))
        watch_round(b, name, n);
    else if (str_starts(str_of(name), STR("pause:")))
        printf("%s\tuntil\t%d\n", name, fflush(stdout) || getchar());
    else if (str_starts(str_of(name), STR("leader:")))
        leader_round(b, name);
    else if (str_starts(str_of(name), STR("kill:")))
        kill_round(b, name);
    else
        die(name, "no such round");
    fflush(stdout);
}

int main(int argc, char **argv)
{
    struct poll poll;
    struct bench *b = mem_zalloc(sizeof *b);
    if (argc < 3)
        die("usage", "etcd_bench IP:PORT,... ROUND...");
    if (!b || !(b->samples = mem_calloc(MAX_SAMPLES, sizeof(int64_t))) || poll_epoll_open(&poll) < 0 ||
        loop_new(poll, &b->loop) < 0)
        die("setting up", "out of memory");
    memset(b->value, 'x', VALUE);
    for (char *p = strtok(argv[1], ","); p; p = strtok(NULL, ","))
        if (b->address_count == ADDRESSES || net_addr_parse(str_of(p), true, &b->addresses[b->address_count++]) < 0)
            die(p, "must be IP:PORT");
    for (int i = 2; i < argc; i++)
        one_round(b, argv[i]);
    return 0;
}
