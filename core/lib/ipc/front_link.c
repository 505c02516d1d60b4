/*
 * Control's half. See front_link.h.
 *
 *   RECEIVING --BODY_END--> ANSWERING --end--> (waits for its queue) --sent--> gone
 *
 * A GET begins only after the rest of its batch has been read. One that is cancelled at once
 * (the rapid reset of HTTP/2) then costs no response, which may be a megabyte.
 *
 * Invariant: only a wide stream has more than FRONT_WINDOW_BYTES on their way, so it does not end before that
 * excess has been taken.
 */
#include "lib/ipc/front_link.h"

#include "lib/base/arena.h"
#include "lib/base/field.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/ipc/front_slots.h"
#include "lib/ipc/imsg_tail.h"
#include "lib/port/crypto.h"
#include "lib/port/message_socket.h"
#include "lib/net/client_pool.h"

/* Bodies of requests that nobody has looked at yet, all clients together: who they are from is
 * only known once they are complete. */
_Static_assert((int)FRONT_GROUPS >= (int)CERT_MAX_ORGS, "all groups of a certificate are passed on");

enum { WAITING_MAX = 64 * 1024 * 1024, BODIES_MAX = 64 * 1024 * 1024 };

/* Queued towards front, all streams together; above it streams wait for the queue to be empty. */
enum { LINK_HIGH = 4 * 1024 * 1024, CONGESTED_BYTES = 64 * 1024 };

/* Complete responses that wait for their clients, all together; above it the largest holder's
 * longest stalled one is aborted. */
enum { UNREAD_MAX = 64 * 1024 * 1024 };

struct front_stream {
    struct list link;
    struct list waiting_link; /* while `waiting` holds something */
    struct list ready_link;   /* of a GET that is complete and has not begun */
    struct front_link *owner;
    uint32_t id;
    void *ctx;
    struct buf request; /* the REQUEST message's fields, then the body */
    size_t head_size;
    struct buf waiting; /* of the answer, beyond the window */
    size_t on_the_way;
    struct holder_name holder;
    struct share_claim body, unread;
    bool told, ended;
    bool has_length; /* so it is no watch, and no other stream is likely to send the same bytes */
    bool wide; /* its window is FRONT_WIDE_WINDOW_BYTES */
};

struct front_link {
    struct role_link *link;
    const struct front_link_handlers *handlers;
    void *ctx;
    struct loop *loop;
    struct list streams, waiting, ready;
    struct loop_task begin_ready;
    struct map by_id;
    struct client_pool bodies; /* of requests that are not complete yet */
    struct client_pool unread;
    struct front_slots slots;
    struct loop_task drop_unread;
    unsigned wide_count;
    unsigned char *buffer;
    size_t last_size;
    char last[FRONT_AGAIN_BYTES];
};

static struct str id_key(const uint32_t *id)
{
    return str_make(id, sizeof *id);
}

static size_t window_of(const struct front_stream *s)
{
    return s->wide ? FRONT_WIDE_WINDOW_BYTES : FRONT_WINDOW_BYTES;
}

static void widen(struct front_stream *s)
{
    if (!s->wide && s->owner->wide_count < FRONT_WIDE_STREAMS) {
        s->wide = true;
        s->owner->wide_count++;
    }
}

static void narrow(struct front_stream *s)
{
    s->owner->wide_count -= s->wide;
    s->wide = false;
}

static void stream_free(struct front_stream *s)
{
    narrow(s);
    share_release(&s->body);
    map_remove(&s->owner->by_id, id_key(&s->id));
    list_remove(&s->link);
    list_remove(&s->waiting_link);
    list_remove(&s->ready_link);
    share_release(&s->unread);
    buf_done(&s->request);
    buf_done(&s->waiting);
    mem_free(s);
}

static void begin(struct front_stream *s, struct imsg_out *m, uint16_t type)
{
    imsg_begin(m, s->owner->buffer, LIMIT_IMSG_BYTES, type, s->id);
}

/* A dead link tells itself from the loop: nothing to do here. */
static void send_out(struct front_stream *s, struct imsg_out *m)
{
    int rc = role_link_send(s->owner->link, m);
    if (rc == -E_TOO_LARGE)
        log_warn("front: the response headers do not fit into a message");
}

static void put_headers(struct imsg_out *m, const struct http_header *headers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        imsg_put(m, FRONT_TAG_HEADER_NAME, headers[i].name);
        imsg_put(m, FRONT_TAG_HEADER_VALUE, headers[i].value);
    }
}

void front_stream_set_ctx(struct front_stream *s, void *stream_ctx)
{
    s->ctx = stream_ctx;
}

void front_stream_identify(struct front_stream *s, const char *holder)
{
    struct imsg_out m;
    if (cstr_eq(s->holder.text, holder))
        return;
    STR_MUST_COPY(s->holder.text, sizeof s->holder.text, str_of(holder));
    begin(s, &m, FRONT_HOLDER);
    imsg_put_cstr(&m, FRONT_TAG_HOLDER, holder);
    send_out(s, &m);
}

void front_stream_head(struct front_stream *s, int status, const struct http_header *headers,
                       size_t count)
{
    struct imsg_out m;
    for (size_t i = 0; i < count; i++)
        s->has_length |= str_is(headers[i].name, "content-length");
    begin(s, &m, FRONT_HEAD);
    imsg_put_u64(&m, FRONT_TAG_VALUE, (uint64_t)status);
    put_headers(&m, headers, count);
    send_out(s, &m);
}

static bool send_in_slot(struct front_stream *s, struct str bytes)
{
    _Static_assert((int)FRONT_CHUNK_BYTES <= (int)FRONT_SLOT_BYTES, "a chunk fits into a slot");
    struct imsg_out m;
    begin(s, &m, FRONT_DATA_SLOT);
    if (!front_slots_put(&s->owner->slots, bytes, &m))
        return false;
    send_out(s, &m);
    return true;
}

static void send_in_message(struct front_stream *s, struct str bytes)
{
    struct imsg_out m;
    struct front_link *k = s->owner;
    const bool kept = !s->has_length && bytes.n <= sizeof k->last;
    const bool again = kept && str_eq(bytes, str_make(k->last, k->last_size));
    begin(s, &m, again ? FRONT_DATA_AGAIN : kept ? FRONT_DATA_KEPT : FRONT_DATA);
    if (!again)
        imsg_put_tail_head(&m, FRONT_TAG_BYTES, bytes.n);
    if (kept && !again) {
        memcpy(k->last, bytes.p, bytes.n);
        k->last_size = bytes.n;
    }
    (void)!role_link_send_with_tail(k->link, &m, again ? STR("") : bytes); /* a dead link tells itself */
}

static void send_simple(struct front_stream *s, uint16_t type)
{
    struct imsg_out m;
    begin(s, &m, type);
    send_out(s, &m);
}

/* As much as the window and the link allow. */
static struct str send_some(struct front_stream *s, struct str bytes)
{
    if (s->on_the_way + bytes.n > FRONT_WINDOW_BYTES / 2)
        widen(s);
    while (bytes.n && s->on_the_way < window_of(s) && role_link_queued(s->owner->link) < LINK_HIGH) {
        size_t n = window_of(s) - s->on_the_way;
        n = n < FRONT_CHUNK_BYTES ? n : FRONT_CHUNK_BYTES;
        n = n < bytes.n ? n : bytes.n;
        s->on_the_way += n;
        if (n <= FRONT_AGAIN_BYTES || !send_in_slot(s, str_make(bytes.p, n)))
            send_in_message(s, str_make(bytes.p, n));
        bytes.p += n;
        bytes.n -= n;
    }
    return bytes;
}

int64_t front_stream_body(struct front_stream *s, struct str bytes)
{
    if (buf_len(&s->waiting) == 0)
        bytes = send_some(s, bytes);
    buf_append_str(&s->waiting, bytes);
    if (s->waiting.failed) {
        front_stream_abort(s);
        return -1;
    }
    if (bytes.n && list_empty(&s->waiting_link))
        list_push_back(&s->owner->waiting, &s->waiting_link);
    /* The caller is urged on only while front keeps up: queueing here would copy it again. */
    const size_t unsent = buf_len(&s->waiting) + s->on_the_way;
    const size_t extra = front_stream_congested(s) ? 0 : window_of(s) - FRONT_WINDOW_BYTES;
    return unsent > extra ? (int64_t)(unsent - extra) : 0;
}

bool front_stream_congested(const struct front_stream *s)
{
    return front_slots_busy(&s->owner->slots) || role_link_queued(s->owner->link) > CONGESTED_BYTES;
}

static void drop_unread(void *ctx)
{
    struct front_link *k = ctx;
    client_pool_shrink(&k->unread, UNREAD_MAX);
}

static void evict_unread(struct share_claim *claim)
{
    front_stream_abort(LIST_OF(claim, struct front_stream, unread));
}

static void count_unread(struct front_stream *s)
{
    struct front_link *k = s->owner;
    /* What was sent from the buffer is still in memory. */
    client_pool_set(&k->unread, s->holder.text, s->waiting.len, &s->unread);
    if (k->unread.shares.used > UNREAD_MAX)
        loop_defer(k->loop, &k->drop_unread);
}

void front_stream_end(struct front_stream *s)
{
    if (buf_len(&s->waiting) || s->on_the_way > FRONT_WINDOW_BYTES) {
        s->ended = true; /* the window's next opening sends the rest */
        count_unread(s);
        return;
    }
    send_simple(s, FRONT_END);
    stream_free(s);
}

void front_stream_abort(struct front_stream *s)
{
    send_simple(s, FRONT_ABORT);
    stream_free(s);
}

static void send_place(struct front_stream *s, uint16_t type, const struct front_place *at, bool last)
{
    struct imsg_out m;
    begin(s, &m, type);
    imsg_put_cstr(&m, FRONT_TAG_HOST, at->host);
    imsg_put_u64(&m, FRONT_TAG_VALUE, at->port);
    imsg_put_cstr(&m, FRONT_TAG_SERVER_NAME, at->server_name);
    imsg_put_cstr(&m, FRONT_TAG_TARGET, last ? at->target : NULL);
    imsg_put_cstr(&m, FRONT_TAG_PREFIX, at->prefix);
    if (at->aggregated) {
        imsg_put(&m, FRONT_TAG_CA, at->aggregated->ca_pem);
        imsg_put(&m, FRONT_TAG_CERT, at->aggregated->cert_pem);
        imsg_put(&m, FRONT_TAG_KEY, at->aggregated->key_pem);
        put_headers(&m, at->aggregated->headers, at->aggregated->header_count);
    }
    if (m.failed) /* front refuses one without fields */
        begin(s, &m, type);
    send_out(s, &m);
    if (last && type != FRONT_PROXY_GUARDED)
        stream_free(s);
}

void front_stream_proxy(struct front_stream *s, const struct front_place *at)
{
    send_place(s, FRONT_PROXY, at, true);
}

void front_stream_proxy_guarded(struct front_stream *s, const struct front_place *at)
{
    send_place(s, FRONT_PROXY_GUARDED, at, true);
}

void front_stream_gather(struct front_stream *s, const struct front_place *at, bool last)
{
    send_place(s, FRONT_GATHER, at, last);
}

void front_link_send_revocations(struct front_link *k, struct str text)
{
    do {
        struct imsg_out m;
        size_t n = text.n < FRONT_CHUNK_BYTES ? text.n : FRONT_CHUNK_BYTES;
        imsg_begin(&m, k->buffer, LIMIT_IMSG_BYTES, FRONT_REVOCATIONS, 0);
        imsg_put(&m, FRONT_TAG_BYTES, str_make(text.p, n));
        imsg_put_u64(&m, FRONT_TAG_VALUE, n == text.n);
        (void)!role_link_send(k->link, &m); /* a link that fails is replaced, and gets the list again */
        text = str_make(text.p + n, text.n - n);
    } while (text.n);
}

/* ---- requests ---- */

/* Out of memory: the client must not wait for ever. */
static void refuse(struct front_link *k, uint32_t id)
{
    struct imsg_out m;
    imsg_begin(&m, k->buffer, LIMIT_IMSG_BYTES, FRONT_ABORT, id);
    (void)!role_link_send(k->link, &m);
}

static void refuse_body(struct share_claim *claim)
{
    static const struct http_header head[] = {{{"content-type", 12}, {"application/json", 16}},
                                              {{"retry-after", 11}, {"1", 1}}};
    struct front_stream *s = LIST_OF(claim, struct front_stream, body);
    char message[CLIENT_POOL_MESSAGE_BYTES];
    struct buf status CLEANUP_BUF;
    buf_init(&status, FRONT_CHUNK_BYTES);
    buf_puts(&status, "{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"metadata\":{},\"status\":\"Failure\",\"message\":");
    json_write_string(&status, str_of(client_pool_refusal(&s->owner->bodies, s->holder.text, message)));
    buf_puts(&status, ",\"reason\":\"TooManyRequests\",\"code\":429}\n");
    s->told = true;
    share_release(claim);
    buf_done(&s->request);
    front_stream_head(s, 429, head, 2);
    if (front_stream_body(s, buf_str(&status)) >= 0)
        front_stream_end(s);
}

/* false: it was refused, and s may be gone. */
static bool admit_body(struct front_stream *s, size_t bytes)
{
    if (client_pool_take(&s->owner->bodies, s->holder.text, bytes, &s->body) == 0)
        return true;
    refuse_body(&s->body);
    return false;
}

static void on_request(struct front_link *k, struct imsg_in *in)
{
    struct front_stream *s = mem_zalloc(sizeof *s);
    struct str holder;
    uint64_t has_body;
    if (!s || !imsg_get(in, FRONT_TAG_HOLDER, &holder) || !str_copy(s->holder.text, sizeof s->holder.text, holder)) {
        mem_free(s);
        refuse(k, in->id);
        return;
    }
    s->owner = k;
    s->id = in->id;
    list_init(&s->waiting_link);
    list_init(&s->ready_link);
    list_push_back(&k->streams, &s->link);
    buf_init(&s->request, (size_t)LIMIT_BODY_BYTES + LIMIT_IMSG_BYTES);
    buf_init(&s->waiting, WAITING_MAX);
    buf_append_str(&s->request, in->fields);
    s->head_size = in->fields.n;
    if (s->request.failed || map_has(&k->by_id, id_key(&s->id)) ||
        map_set(&k->by_id, id_key(&s->id), s, NULL) < 0) {
        refuse(k, in->id);
        list_remove(&s->link);
        buf_done(&s->request);
        mem_free(s);
    } else if (imsg_get_u64(in, FRONT_TAG_HAS_BODY, &has_body) && has_body) {
        admit_body(s, sizeof *s + s->head_size);
    }
}

/* Texts become terminated by a copy in the arena. */
static char *text(struct arena *a, struct str s)
{
    char *t = arena_strndup(a, s.p, s.n);
    return t ? t : (char *)"";
}

static void set_value(struct arena *a, struct front_request *r, struct str value)
{
    if (!r->header_count)
        return;
    struct http_header *h = &r->headers[r->header_count - 1];
    h->value = value;
    if (str_is(h->name, "authorization")) {
        r->authorization = r->authorization ? r->authorization : text(a, value); /* the first one counts */
        r->header_count--;
    }
}

static void decode(struct front_stream *s, struct arena *a, struct front_request *r)
{
    struct imsg_in in = {.fields = str_make(s->request.data + s->request.head, s->head_size)};
    struct imsg_cursor at = {0};
    struct str bytes;
    uint8_t tag;
    size_t groups = 0;

    memset(r, 0, offsetof(struct front_request, headers));
    r->method = "GET";
    r->address = "";
    while (imsg_next(&in, &at, &tag, &bytes)) {
        switch (tag) {
        case FRONT_TAG_METHOD:
            r->method = text(a, bytes);
            break;
        case FRONT_TAG_TARGET:
            r->target = bytes;
            break;
        case FRONT_TAG_HEADER_NAME:
            if (r->header_count < FRONT_HEADERS)
                r->headers[r->header_count++] = (struct http_header){bytes, {"", 0}};
            break;
        case FRONT_TAG_HEADER_VALUE:
            set_value(a, r, bytes);
            break;
        case FRONT_TAG_USER:
            r->user = text(a, bytes);
            break;
        case FRONT_TAG_UID:
            r->uid = text(a, bytes);
            break;
        case FRONT_TAG_FINGERPRINT:
            r->fingerprint = text(a, bytes);
            break;
        case FRONT_TAG_PUBLIC_HASH:
            r->public_hash = bytes.n == SHA256_BYTES ? (const uint8_t *)bytes.p : NULL;
            break;
        case FRONT_TAG_GROUP:
            if (groups < FRONT_GROUPS)
                r->groups[groups++] = text(a, bytes);
            break;
        case FRONT_TAG_PROBLEM:
            r->problem = text(a, bytes);
            break;
        case FRONT_TAG_ADDRESS:
            r->address = text(a, bytes);
            break;
        case FRONT_TAG_CONNECTED:
            r->connected_ms = (int64_t)field_u64(bytes);
            break;
        case FRONT_TAG_ISSUER:
            r->issuer_id = field_u64(bytes);
            break;
        case FRONT_TAG_NOT_BEFORE:
            r->not_before_s = field_u64(bytes);
            break;
        case FRONT_TAG_NOT_AFTER:
            r->not_after_s = field_u64(bytes);
            break;
        case FRONT_TAG_ISSUED:
            r->issued_s = (int64_t)field_u64(bytes);
            break;
        default:
            break;
        }
    }
    if (!r->user)
        r->not_after_s = 0;
    struct str all = buf_str(&s->request);
    r->body = str_make(all.p + s->head_size, all.n - s->head_size);
}

static void on_body(struct front_stream *s, struct str bytes)
{
    if (!s->told && admit_body(s, bytes.n))
        buf_append_str(&s->request, bytes);
}

static void begin_request(struct front_stream *s)
{
    struct arena a CLEANUP_ARENA;
    NOT_ZEROED struct front_request r; /* decode clears it */
    arena_init(&a, 1024 * 1024);
    if (s->told)
        return;
    s->told = true;
    share_release(&s->body);
    if (s->request.failed) {
        front_stream_abort(s);
        return;
    }
    struct buf request = s->request; /* outlives s, which may end inside the callback */
    decode(s, &a, &r);
    buf_init(&s->request, 0);
    s->owner->handlers->request(s->owner->ctx, s, &r);
    buf_done(&request);
}

static void begin_ready(void *ctx)
{
    struct front_link *k = ctx;
    struct front_stream *s;
    while ((s = LIST_FIRST(&k->ready, struct front_stream, ready_link))) {
        list_remove(&s->ready_link);
        begin_request(s);
    }
}

static void on_body_end(struct front_stream *s)
{
    struct str method;
    if (!field_get(buf_str(&s->request), FRONT_TAG_METHOD, &method) || !str_is(method, "GET")) {
        begin_request(s);
    } else if (list_empty(&s->ready_link)) {
        list_push_back(&s->owner->ready, &s->ready_link);
        loop_defer(s->owner->loop, &s->owner->begin_ready);
    }
}

static void go_on(struct front_stream *s)
{
    if (buf_len(&s->waiting)) {
        struct str left = send_some(s, buf_str(&s->waiting));
        buf_consume(&s->waiting, buf_len(&s->waiting) - left.n);
        if (buf_len(&s->waiting))
            return;
        buf_done(&s->waiting);
        list_remove(&s->waiting_link);
    }
    if (s->ended)
        front_stream_end(s);
    else if (s->told && s->on_the_way < window_of(s) / 2)
        s->owner->handlers->drained(s->ctx, s);
}

static void on_window(struct front_stream *s, uint64_t taken)
{
    s->on_the_way -= taken < s->on_the_way ? taken : s->on_the_way;
    if (s->on_the_way < FRONT_WINDOW_BYTES / 2)
        narrow(s);
    if (s->ended)
        count_unread(s);
    go_on(s);
}

/* The link's queue is empty: those that waited for it go on. Windows keep the first in the list
 * from taking it all. */
static void on_link_drained(void *ctx)
{
    struct front_link *k = ctx;
    struct front_stream *s, *next;
    LIST_EACH_SAFE(s, next, &k->waiting, waiting_link)
    {
        if (role_link_queued(k->link) >= LINK_HIGH)
            return;
        go_on(s); /* ends no stream but s */
    }
}

static void cancel(struct front_stream *s)
{
    if (s->told && !s->ended)
        s->owner->handlers->cancelled(s->ctx, s);
    stream_free(s);
}

static void on_pressure(struct front_link *k, const struct imsg_in *in)
{
    char name[CLIENT_POOL_MESSAGE_BYTES], message[CLIENT_POOL_MESSAGE_BYTES];
    struct str field;
    if (imsg_get(in, FRONT_TAG_TARGET, &field) && str_copy(name, sizeof name, field) &&
        imsg_get(in, FRONT_TAG_PROBLEM, &field) && str_copy(message, sizeof message, field))
        k->handlers->pressure(k->ctx, name, message);
}

static void on_message(void *ctx, struct imsg_in *in)
{
    struct front_link *k = ctx;
    struct front_stream *s = map_get(&k->by_id, id_key(&in->id));
    struct str bytes;
    uint64_t value = 0;

    if (in->type == FRONT_REQUEST) {
        on_request(k, in);
        return;
    }
    if (in->type == FRONT_PRESSURE)
        on_pressure(k, in);
    if (in->type == FRONT_SLOTS_FREE)
        front_slots_freed(&k->slots, in);
    if (!s)
        return; /* answered meanwhile */
    switch (in->type) {
    case FRONT_BODY:
        if (imsg_get(in, FRONT_TAG_BYTES, &bytes))
            on_body(s, bytes);
        break;
    case FRONT_BODY_END:
        on_body_end(s);
        break;
    case FRONT_CANCEL:
        cancel(s);
        break;
    case FRONT_WINDOW:
        if (imsg_get_u64(in, FRONT_TAG_VALUE, &value))
            on_window(s, value);
        break;
    default:
        break;
    }
}

static void on_closed(void *ctx, int rc)
{
    struct front_link *k = ctx;
    while (!list_empty(&k->streams))
        cancel(LIST_FIRST(&k->streams, struct front_stream, link));
    k->handlers->closed(k->ctx, rc);
}

int front_link_new(struct loop *l, int fd, const struct front_link_handlers *handlers, void *ctx,
                   struct front_link **ret_link)
{
    static const struct role_link_handlers link_handlers = {on_message, on_closed, on_link_drained};
    static const struct client_pool_type bodies = {"incomplete requests", "send fewer large requests at once",
                                                   BODIES_MAX, refuse_body};
    static const struct client_pool_type unread = {"unread responses", "read its responses", UNREAD_MAX, evict_unread};
    const struct client_pool_reporter reporter = {handlers->pressure, ctx};
    struct front_link *k = mem_zalloc(sizeof *k);
    if (!k)
        return -E_NOMEM;
    k->handlers = handlers;
    k->ctx = ctx;
    list_init(&k->streams);
    list_init(&k->waiting);
    list_init(&k->ready);
    client_pool_init(&k->bodies, &bodies, l, reporter);
    client_pool_init(&k->unread, &unread, l, reporter);
    loop_task_init(&k->drop_unread, drop_unread, k);
    k->loop = l;
    loop_task_init(&k->begin_ready, begin_ready, k);
    k->buffer = mem_alloc(LIMIT_IMSG_BYTES);
    int rc = k->buffer ? role_link_new(l, fd, &link_handlers, k, &k->link) : -E_NOMEM;
    if (rc < 0) {
        mem_free(k->buffer);
        mem_free(k);
        return rc;
    }
    /* With less, which net.core.wmem_max may impose, wide streams only wait more often. */
    message_socket_set_send_buffer(fd, FRONT_WIDE_WINDOW_BYTES);
    role_link_save_reads(k->link);
    front_slots_init(&k->slots, l, k->link);
    *ret_link = k;
    return 0;
}

void front_link_free(struct front_link *k)
{
    if (!k)
        return;
    while (!list_empty(&k->streams))
        cancel(LIST_FIRST(&k->streams, struct front_stream, link));
    loop_task_cancel(&k->begin_ready);
    loop_task_cancel(&k->drop_unread);
    map_done(&k->by_id, NULL);
    front_slots_done(&k->slots);
    role_link_free(k->link);
    mem_free(k->buffer);
    mem_free(k);
}
