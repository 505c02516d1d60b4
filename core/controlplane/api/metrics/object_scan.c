/* See object_scan.h. */
#include "controlplane/api/metrics/object_scan.h"

#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/assert.h"
#include "lib/base/metrics.h"
#include "lib/codec/quantity.h"

enum {
    TURN_BYTES = 128 * 1024, /* of stored objects */
    PIECE_BYTES = 48 * 1024,
    UNSENT_BYTES = 192 * 1024, /* less than the way to front holds */
};

static void schedule(struct object_scan *s)
{
    loop_timer_set(s->request->api->loop, &s->timer, 1);
}

static bool visit(void *ctx, struct store_value *v)
{
    struct object_scan *s = ctx;
    struct json *object;
    if (s->read_bytes >= TURN_BYTES || s->held_bytes >= OBJECT_SCAN_HELD_BYTES) {
        struct str key = store_value_key(v);
        memcpy(s->resume, key.p, key.n);
        s->from = str_make(s->resume, key.n);
        s->stopped = true;
        return false;
    }
    s->read_bytes += v->size;
    s->revision = v->mod_revision;
    buf_truncate(&s->labels, 0);
    const struct str text = store_value_text(v, &s->scratch);
    if (json_parse(&s->scratch, text, &json_options_trusted, &object, NULL) == 0)
        s->each(s, object);
    s->failed |= s->scratch.failed;
    arena_clear(&s->scratch);
    return !s->failed;
}

static void walk_some(struct object_scan *s)
{
    s->read_bytes = 0;
    s->stopped = false;
    store_snapshot_range(s->snapshot, s->from, s->to, visit, s);
    if (!s->stopped)
        s->each = NULL;
}

/* False: the client has enough waiting, or is gone. */
static bool send_some(struct object_scan *s)
{
    struct api_request *r = s->request;
    if (!r->head_sent && !reply_head(r, 200, "text/plain; version=0.0.4; charset=utf-8", -1))
        return false;
    for (size_t i = 0; i < OBJECT_SCAN_FAMILIES; i++) {
        struct buf *text = &s->families[i].text;
        while (buf_len(text)) {
            size_t n = buf_len(text) < PIECE_BYTES ? buf_len(text) : PIECE_BYTES;
            int64_t waiting = r->ops->body(r->ctx, str_make(buf_str(text).p, n));
            if (waiting < 0)
                request_gone(r);
            if (r->ended)
                return false;
            buf_consume(text, n);
            if (waiting > UNSENT_BYTES)
                return false;
        }
    }
    s->held_bytes = 0;
    s->sending = false;
    return true;
}

static void advance(struct object_scan *s)
{
    struct api_request *r = s->request;
    if (store_snapshot_expired(s->snapshot)) {
        static const char why[] = "too many objects changed while they were being read";
        if (r->head_sent)
            paced_abort(r, why);
        else
            fail_code(r, -E_BUSY, why);
        return;
    }
    s->sending |= s->held_bytes >= OBJECT_SCAN_HELD_BYTES;
    if (s->sending && !send_some(s))
        return;
    if (s->each) {
        walk_some(s);
        schedule(s);
    } else if (s->next) {
        object_scan_step_fn *step = s->next;
        s->next = NULL;
        step(s);
    }
    if (r->ended)
        return;
    if (!s->failed && !s->scratch.failed && !s->labels.failed && !r->arena.failed)
        arena_clear(&s->scratch);
    else if (r->head_sent)
        request_abort(r);
    else
        fail_memory(r);
}

static void on_turn(void *ctx)
{
    struct api_request *r = ctx;
    request_enter(r);
    advance(r->state);
    request_leave(r);
}

static void drained(struct api_request *r)
{
    struct object_scan *s = r->state;
    if (s->sending)
        advance(s);
}

static void release(struct api_request *r)
{
    struct object_scan *s = r->state;
    if (s->done)
        s->done(s);
    loop_timer_cancel(r->api->loop, &s->timer);
    store_snapshot_release(s->snapshot);
    arena_done(&s->scratch);
    buf_done(&s->labels);
    for (size_t i = 0; i < OBJECT_SCAN_FAMILIES; i++)
        buf_done(&s->families[i].text);
}

struct object_scan *object_scan_new(struct api_request *r, size_t size_bytes)
{
    if (!cstr_eq(r->method, "GET")) {
        fail_method(r);
        return NULL;
    }
    struct object_scan *s = arena_zalloc(&r->arena, size_bytes);
    if (!s || store_snapshot_take(r->api->store, &s->snapshot) < 0) {
        fail_memory(r);
        return NULL;
    }
    store_snapshot_hold(r->api->store, s->snapshot, STR(""));
    s->request = r;
    arena_init(&s->scratch, LIMIT_REQUEST_ARENA);
    buf_init(&s->labels, LIMIT_REQUEST_ARENA);
    for (size_t i = 0; i < OBJECT_SCAN_FAMILIES; i++)
        buf_init(&s->families[i].text, LIMIT_REQUEST_ARENA);
    loop_timer_init(&s->timer, on_turn, r);
    r->state = s;
    r->on_cancel = release;
    r->on_drained = drained;
    return s;
}

void object_scan_then(struct object_scan *s, object_scan_step_fn *then)
{
    s->next = then;
    schedule(s);
}

void object_scan_walk(struct object_scan *s, const char *prefix, object_scan_object_fn *each,
                      object_scan_step_fn *then)
{
    s->from = str_of(arena_printf(&s->request->arena, "%s/", prefix));
    s->to = str_of(arena_printf(&s->request->arena, "%s0", prefix));
    s->each = s->from.p && s->to.p ? each : NULL;
    object_scan_then(s, then);
}

void object_scan_send(struct object_scan *s, object_scan_step_fn *then)
{
    s->sending = true;
    object_scan_then(s, then);
}

void object_scan_end(struct object_scan *s)
{
    request_end(s->request);
}

const struct json *object_scan_load(struct object_scan *s, const char *prefix, struct str ns,
                                    struct str name)
{
    struct str parts[] = {str_of(prefix), STR("/"), ns, ns.n ? STR("/") : STR(""), name};
    struct str key = arena_join(&s->scratch, parts, sizeof parts / sizeof parts[0]);
    struct store_value *v = key.p ? store_snapshot_get(s->snapshot, key) : NULL;
    struct json *object;
    if (!v || json_parse(&s->scratch, store_value_text(v, &s->scratch), &json_options_trusted,
                         &object, NULL) < 0)
        return NULL;
    s->read_bytes += v->size;
    return object;
}

void object_scan_family(struct object_scan *s, size_t family, const char *name, const char *help)
{
    ASSERT(family < OBJECT_SCAN_FAMILIES);
    s->families[family].name = name;
    s->families[family].help = help;
}

void object_scan_label(struct object_scan *s, struct str name, struct str value)
{
    if (buf_len(&s->labels))
        buf_putc(&s->labels, ',');
    buf_append_str(&s->labels, name);
    buf_append_str(&s->labels, STR("=\""));
    metrics_escape(&s->labels, value);
    buf_putc(&s->labels, '"');
}

void object_scan_sample(struct object_scan *s, size_t family, double value)
{
    struct object_scan_family *f = &s->families[family];
    size_t before = buf_len(&f->text);
    if (f->help)
        buf_printf(&f->text, "# HELP %s %s\n# TYPE %s %s\n", f->name, f->help, f->name,
                   str_ends(str_of(f->name), STR("_total")) ? "counter" : "gauge");
    f->help = NULL;
    buf_puts(&f->text, f->name);
    buf_putc(&f->text, '{');
    buf_append_str(&f->text, buf_str(&s->labels));
    buf_append_str(&f->text, STR("} "));
    if (value > -1e18 && value < 1e18 && value == (double)(int64_t)value)
        buf_put_i64(&f->text, (int64_t)value);
    else
        buf_printf(&f->text, "%.15g", value);
    buf_putc(&f->text, '\n');
    s->held_bytes += buf_len(&f->text) - before;
    s->failed |= f->text.failed;
}

double object_scan_number(const struct json *j)
{
    const int64_t nano = 1000000000;
    struct quantity q;
    if (json_is(j, JSON_DOUBLE))
        return j->number;
    if (json_is(j, JSON_STRING) && quantity_parse(j->string, &q, NULL) == 0)
        return (double)(int64_t)(q.nano / nano) + (double)(int64_t)(q.nano % nano) / 1e9;
    return (double)json_i64(j, json_bool(j, false));
}
