/* See mux.h. */
#include "lib/net/mux.h"

#include "lib/base/map.h"
#include "lib/net/octets.h"

enum frame { OPEN = 1, DATA, WINDOW, CLOSE, PING };
enum {
    HEAD = 9,
    WINDOW_BYTES = 256 * 1024,
    DATA_MAX = 16 * 1024,
    OVERDRAFT = 64 * 1024, /* a sender stops after the read that has used its window up */
    PING_MS = 5000,
    SILENCE_MS = 4 * PING_MS,
};

struct mux {
    struct mux_options o;
    struct conn *carrier;
    struct buf in;
    struct map streams;
    uint32_t last_id;
    struct loop_timer ping;
    bool broken; /* told by that timer */
};

struct stream {
    struct mux *mux;
    uint32_t id;
    struct conn *conn;
    int64_t credit; /* bytes that may be sent */
    size_t owed;    /* bytes received since the last WINDOW */
};

static void send_frame(struct mux *m, enum frame type, uint32_t id, size_t value, const char *data)
{
    char head[HEAD] = {(char)type};
    octets_set32(head + 1, id);
    octets_set32(head + 5, (uint32_t)value);
    if (conn_write(m->carrier, str_make(head, HEAD)) < 0 ||
        (data && conn_write(m->carrier, str_make(data, value)) < 0)) {
        m->broken = true;
        loop_timer_set(m->o.loop, &m->ping, 0);
    }
}

/* ---- streams ---- */

static void stream_free(void *value)
{
    struct stream *s = value;
    conn_free(s->conn);
    mem_free(s);
}

static void stream_closed(void *ctx, int rc, const char *message)
{
    struct stream *s = ctx;
    (void)rc, (void)message;
    send_frame(s->mux, CLOSE, s->id, 0, NULL);
    stream_free(map_remove(&s->mux->streams, str_make(&s->id, sizeof s->id)));
}

static void stream_pace(struct stream *s)
{
    conn_pause(s->conn, s->credit <= 0 || conn_unsent(s->mux->carrier) > CONN_HIGH);
}

static void stream_data(void *ctx, struct str bytes)
{
    struct stream *s = ctx;
    for (size_t at = 0; at < bytes.n; at += DATA_MAX)
        send_frame(s->mux, DATA, s->id, bytes.n - at < DATA_MAX ? bytes.n - at : DATA_MAX,
                   bytes.p + at);
    s->credit -= (int64_t)bytes.n;
    stream_pace(s);
}

/* Above CONN_LOW the connection will say when it has drained. */
static void stream_grant(void *ctx)
{
    struct stream *s = ctx;
    if (s->owed < WINDOW_BYTES / 4 || conn_unsent(s->conn) > CONN_LOW)
        return;
    send_frame(s->mux, WINDOW, s->id, s->owed, NULL);
    s->owed = 0;
}

/* fd -1: to the target. */
static int stream_new(struct mux *m, uint32_t id, int fd)
{
    static const struct conn_handlers handlers = {NULL, stream_data, stream_grant, stream_closed};
    const struct str key = str_make(&id, sizeof id);
    if (m->streams.count >= MUX_MAX_STREAMS || map_has(&m->streams, key))
        return -E_TOO_MANY;
    struct stream *s = mem_alloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    const struct conn_options o = {.loop = m->o.loop,
                                   .net = m->o.net,
                                   .linger_ms = CONN_RELAYED_LINGER_MS,
                                   .handlers = &handlers,
                                   .ctx = s};
    *s = (struct stream){.mux = m, .id = id, .credit = WINDOW_BYTES};
    int rc = map_set(&m->streams, key, s, NULL);
    if (rc == 0)
        rc = fd < 0 ? conn_connect(&o, &m->o.target, &s->conn) : conn_adopt(&o, fd, &s->conn);
    if (rc < 0) {
        map_remove(&m->streams, key);
        mem_free(s);
        return rc;
    }
    conn_allow_backpressure(s->conn);
    conn_keep_input(s->conn);
    return 0;
}

int mux_carry(struct mux *m, int fd)
{
    const int rc = stream_new(m, ++m->last_id, fd);
    if (rc == 0)
        send_frame(m, OPEN, m->last_id, 0, NULL);
    return rc;
}

/* ---- the carrier connection ---- */

/* False: it breaks the protocol. What is for a stream that has just gone is dropped. */
static bool take_frame(struct mux *m, const char *frame)
{
    const uint32_t id = octets_get32(frame + 1), value = octets_get32(frame + 5);
    struct stream *s = map_get(&m->streams, str_make(&id, sizeof id));
    switch (frame[0]) {
    case OPEN:
        if (m->o.target.family && stream_new(m, id, -1) < 0)
            send_frame(m, CLOSE, id, 0, NULL);
        return m->o.target.family;
    case DATA:
        if (s && (s->owed += value) > WINDOW_BYTES + OVERDRAFT)
            return false;
        /* If the reader has gone, what he said last is still to be read, and then his end. */
        if (s && conn_write(s->conn, str_make(frame + HEAD, value)) == -E_TOO_LARGE)
            stream_closed(s, -E_NOMEM, "");
        else if (s)
            stream_grant(s);
        return true;
    case WINDOW:
        if (!s)
            return true;
        s->credit += value;
        stream_pace(s);
        return s->credit <= WINDOW_BYTES;
    case CLOSE:
        if (s)
            conn_finish(s->conn);
        return true;
    default:
        return frame[0] == PING;
    }
}

static void carrier_data(void *ctx, struct str bytes)
{
    struct mux *m = ctx;
    buf_append_str(&m->in, bytes);
    bool good = !m->in.failed;
    while (good && buf_len(&m->in) >= HEAD) {
        const char *frame = buf_str(&m->in).p;
        const size_t size = frame[0] == DATA ? octets_get32(frame + 5) : 0;
        if (size <= DATA_MAX && buf_len(&m->in) < HEAD + size)
            return;
        if ((good = size <= DATA_MAX && take_frame(m, frame)))
            buf_consume(&m->in, HEAD + size);
    }
    if (!good)
        m->o.closed(m->o.ctx, m->in.failed ? "out of memory" : "protocol violation by the peer");
}

static void carrier_drained(void *ctx)
{
    struct mux *m = ctx;
    struct map_iter it;
    struct str key;
    void *stream;
    map_iter_init(&m->streams, &it);
    while (map_iter_next(&m->streams, &it, &key, &stream))
        stream_pace(stream);
}

static void carrier_closed(void *ctx, int rc, const char *message)
{
    struct mux *m = ctx;
    m->o.closed(m->o.ctx, rc ? message : "closed by the peer");
}

static void ping(void *ctx)
{
    struct mux *m = ctx;
    if (m->broken) {
        m->o.closed(m->o.ctx, "the peer stopped reading");
        return;
    }
    loop_timer_set(m->o.loop, &m->ping, PING_MS);
    send_frame(m, PING, 0, 0, NULL);
}

int mux_new(const struct mux_options *o, struct conn *carrier, struct mux **ret_mux)
{
    static const struct conn_handlers handlers = {NULL, carrier_data, carrier_drained,
                                                  carrier_closed};
    struct mux *m = mem_alloc(sizeof *m);
    if (!m)
        return -E_NOMEM;
    *m = (struct mux){.o = *o, .carrier = carrier};
    buf_init(&m->in, WINDOW_BYTES);
    loop_timer_init(&m->ping, ping, m);
    loop_timer_set(o->loop, &m->ping, PING_MS);
    conn_set_handlers(carrier, &handlers, m);
    conn_progress_deadline(carrier, SILENCE_MS, CONN_RECEIVING);
    *ret_mux = m;
    return 0;
}

void mux_free(struct mux *m)
{
    if (!m)
        return;
    loop_timer_cancel(m->o.loop, &m->ping);
    map_done(&m->streams, stream_free);
    conn_free(m->carrier);
    buf_done(&m->in);
    mem_free(m);
}
