/*
 * See event_recorder.h. A subject is an object, a source and an event type; it has the token
 * bucket, and a record for each of its Events.
 *
 * A record:  new -> ready -> in flight -> idle;  repeated -> delayed -> ready -> ...
 * The delay merges a burst of repetitions into one write.
 */
#include "kube/client/event_recorder.h"

#include "lib/base/backoff.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/base/share.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

#define COMBINED "(combined from similar events): "

enum {
    DISTINCT_MESSAGES = 9,
    SIMILAR_WINDOW_MS = 10 * 60 * 1000,
    BURST = 25,
    REFILL_MS = 5 * 60 * 1000,
    FORGET_MS = 60 * 60 * 1000, /* the API server has deleted the Event by then */
    FORGET_STEP_MS = 10 * 1000,
    UPDATE_DELAY_MS = 1000,
    RETRY_FIRST_MS = 500,
    RETRY_MAX_MS = 30 * 1000,
    NAME_PREFIX_BYTES = 253 - 17, /* before a dot and 16 hexadecimal digits */
    SUBJECT_BITS = 0xfff,         /* of a name's suffix: tell recorders apart that share a clock */
};

enum { API_VERSION, KIND, NAMESPACE, NAME, UID, COMPONENT, HOST, TYPE, SUBJECT_PARTS };

struct subject {
    struct list link, records;
    struct event_recorder *recorder;
    int64_t last_ms;
    int64_t full_ms; /* when the token bucket is full again */
    const char *part[SUBJECT_PARTS];
    size_t key_bytes;
    char key[]; /* the parts, each terminated */
};

struct record {
    struct list link, queued;
    struct subject *subject;
    struct share_claim claim;
    struct client_call *call;
    char *reason, *field_path, *resource_version, *message;
    uint64_t suffix; /* of the Event's name */
    int64_t first_us, last_us, last_ms, due_ms;
    int64_t count;
    bool created, combined;
    bool distinct; /* counts towards DISTINCT_MESSAGES */
};

struct event_recorder {
    struct client *client;
    struct map subjects;
    struct list by_age; /* subjects, least recently used first */
    struct list ready, delayed;
    struct loop_timer delay_timer, retry_timer, forget_timer;
    struct share_pool records; /* by namespace */
    unsigned in_flight, max_in_flight;
    struct backoff backoff;
    uint64_t stamp;
    bool overflowed; /* since the queue was last empty */
};

static int64_t now_ms(const struct event_recorder *r)
{
    return loop_now_ms(r->client->loop);
}

static void record_free(struct record *c)
{
    struct event_recorder *r = c->subject->recorder;
    if (c->call) {
        client_cancel(r->client, c->call);
        r->in_flight--;
    }
    share_release(&c->claim);
    list_remove(&c->link);
    list_remove(&c->queued);
    mem_free(c->reason);
    mem_free(c->field_path);
    mem_free(c->resource_version);
    mem_free(c->message);
    mem_free(c);
}

static void subject_free(void *subject)
{
    struct subject *s = subject;
    struct record *c, *next;
    LIST_EACH_SAFE (c, next, &s->records, link)
        record_free(c);
    list_remove(&s->link);
    mem_free(s);
}

static bool is_unsent(const struct record *c)
{
    return c->call || !list_empty(&c->queued);
}

/* ---- sending ---- */

static void send_ready(struct event_recorder *r);

static void put(struct arena *a, struct json *to, const char *key, const char *value)
{
    if (value[0])
        json_set_cstr(a, to, key, value);
}

static void put_time(struct arena *a, struct json *to, const char *key, int64_t time_us)
{
    char text[TIME_TEXT];
    time_format(time_us, text);
    json_set_cstr(a, to, key, text);
}

static const char *event_namespace(const struct subject *s)
{
    return s->part[NAMESPACE][0] ? s->part[NAMESPACE] : "default";
}

static const char *event_name(struct arena *a, const struct record *c)
{
    const char *object = c->subject->part[NAME];
    size_t n = strnlen(object, NAME_PREFIX_BYTES);
    while (n > 1 && object[n] && (object[n - 1] == '-' || object[n - 1] == '.'))
        n--;
    const char *name = arena_printf(a, "%.*s.%llx", (int)n, object, (unsigned long long)c->suffix);
    return name ? name : "";
}

static void put_fixed_fields(struct arena *a, struct json *event, const struct record *c)
{
    const char *const *part = c->subject->part;
    json_set_cstr(a, event, "apiVersion", "v1");
    json_set_cstr(a, event, "kind", "Event");
    struct json *meta = json_object_at(a, event, "metadata");
    put(a, meta, "name", event_name(a, c));
    put(a, meta, "namespace", event_namespace(c->subject));
    struct json *about = json_object_at(a, event, "involvedObject");
    put(a, about, "apiVersion", part[API_VERSION]);
    put(a, about, "kind", part[KIND]);
    put(a, about, "namespace", part[NAMESPACE]);
    put(a, about, "name", part[NAME]);
    put(a, about, "uid", part[UID]);
    put(a, about, "resourceVersion", c->resource_version);
    put(a, about, "fieldPath", c->field_path);
    struct json *source = json_object_at(a, event, "source");
    put(a, source, "component", part[COMPONENT]);
    put(a, source, "host", part[HOST]);
    put(a, event, "reportingComponent", part[COMPONENT]);
    put(a, event, "reportingInstance", part[HOST]);
    put_time(a, event, "firstTimestamp", c->first_us);
    put(a, event, "type", part[TYPE]);
    put(a, event, "reason", c->reason);
}

static void retry(struct event_recorder *r, struct record *c)
{
    list_remove(&c->queued);
    list_push_front(&r->ready, &c->queued);
    if (loop_timer_armed(&r->retry_timer))
        return;
    loop_timer_set(r->client->loop, &r->retry_timer,
                   backoff_next(&r->backoff, RETRY_FIRST_MS, RETRY_MAX_MS));
}

/* Other errors concern one Event, which must not hold up the rest. */
static bool api_unavailable(const struct client_reply *reply)
{
    const int status = reply->status;
    return reply->rc < 0 &&
           (status < 300 || status == 401 || status == 429 || (status >= 502 && status <= 504));
}

static void on_reply(void *ctx, const struct client_reply *reply)
{
    struct record *c = ctx;
    struct event_recorder *r = c->subject->recorder;
    c->call = NULL;
    r->in_flight--;
    if (api_unavailable(reply)) {
        retry(r, c);
        return;
    }
    backoff_reset(&r->backoff);
    /* It has expired, or an attempt whose response was lost has created it. */
    if (c->created ? reply->rc == -E_NOT_FOUND : reply->rc == -E_EXISTS) {
        c->created = !c->created;
        if (list_empty(&c->queued))
            list_push_front(&r->ready, &c->queued);
    } else if (reply->rc < 0) {
        log_debug("event %s of %s: %s", c->reason, c->subject->part[NAME], reply->message);
    } else {
        c->created = true;
    }
    send_ready(r);
}

static int send_record(struct event_recorder *r, struct record *c)
{
    struct arena a CLEANUP_ARENA = {0};
    struct buf text CLEANUP_BUF = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&text, LIMIT_BODY_BYTES);
    struct json *event = json_new(&a, JSON_OBJECT);
    if (!c->created)
        put_fixed_fields(&a, event, c);
    const char *message = c->combined ? arena_printf(&a, COMBINED "%s", c->message) : c->message;
    put(&a, event, "message", message ? message : "");
    put_time(&a, event, "lastTimestamp", c->last_us);
    json_set_i64(&a, event, "count", c->count);
    json_write(&text, event);
    const struct client_request q = {
        .method = c->created ? "PATCH" : "POST",
        .path = client_path(&a, NULL, "v1", event_namespace(c->subject), "events",
                            c->created ? event_name(&a, c) : NULL, NULL),
        .content_type = c->created ? "application/merge-patch+json" : NULL,
        .body = buf_str(&text),
    };
    return a.failed || text.failed ? -E_NOMEM : client_do(r->client, &q, on_reply, c, &c->call);
}

static void delay(struct event_recorder *r, struct record *c)
{
    c->due_ms = now_ms(r) + UPDATE_DELAY_MS;
    list_push_back(&r->delayed, &c->queued);
    if (!loop_timer_armed(&r->delay_timer))
        loop_timer_set(r->client->loop, &r->delay_timer, UPDATE_DELAY_MS);
}

static void send_ready(struct event_recorder *r)
{
    while (!list_empty(&r->ready) && r->in_flight < r->max_in_flight &&
           !loop_timer_armed(&r->retry_timer)) {
        struct record *c = LIST_OF(r->ready.next, struct record, queued);
        list_remove(&c->queued);
        if (c->call)
            delay(r, c);
        else if (send_record(r, c) < 0)
            retry(r, c);
        else
            r->in_flight++;
    }
    if (list_empty(&r->ready))
        r->overflowed = false;
}

static void on_retry_timer(void *ctx)
{
    send_ready(ctx);
}

static void on_delay_timer(void *ctx)
{
    struct event_recorder *r = ctx;
    while (!list_empty(&r->delayed)) {
        struct record *c = LIST_OF(r->delayed.next, struct record, queued);
        if (c->due_ms > now_ms(r)) {
            loop_timer_set(r->client->loop, &r->delay_timer, c->due_ms - now_ms(r));
            break;
        }
        list_remove(&c->queued);
        list_push_back(&r->ready, &c->queued);
    }
    send_ready(r);
}

/* ---- correlating ---- */

static bool has_unsent(const struct subject *s)
{
    const struct record *c;
    LIST_EACH (c, &s->records, link)
        if (is_unsent(c))
            return true;
    return false;
}

static void forget_old_subjects(struct event_recorder *r)
{
    struct subject *s;
    while ((s = LIST_FIRST(&r->by_age, struct subject, link))) {
        const bool full = r->records.used >= EVENT_RECORDS_MAX;
        if (full && has_unsent(s))
            s = LIST_OF(share_largest(&r->records)->claims.next, struct record, claim.link)
                    ->subject;
        const bool unsent = has_unsent(s);
        if (!full && (unsent || now_ms(r) - s->last_ms < FORGET_MS))
            return;
        if (unsent && !r->overflowed)
            log_warn("%s: more than %d events wait for the API server; dropping the oldest of "
                     "namespace %s",
                     s->part[COMPONENT], EVENT_RECORDS_MAX, event_namespace(s));
        r->overflowed |= unsent;
        map_remove(&r->subjects, str_make(s->key, s->key_bytes));
        subject_free(s);
    }
}

static void on_forget_timer(void *ctx)
{
    struct event_recorder *r = ctx;
    forget_old_subjects(r);
    const struct subject *s = LIST_FIRST(&r->by_age, struct subject, link);
    if (!s)
        return;
    const int64_t left_ms = s->last_ms + FORGET_MS - now_ms(r);
    loop_timer_set(r->client->loop, &r->forget_timer,
                   left_ms > FORGET_STEP_MS ? left_ms : FORGET_STEP_MS);
}

static struct subject *subject_of(struct event_recorder *r, const struct api_event *e)
{
    const char *const parts[SUBJECT_PARTS] = {
        [API_VERSION] = e->api_version,
        [KIND] = e->kind,
        [NAMESPACE] = e->namespace,
        [NAME] = e->name,
        [UID] = e->uid,
        [COMPONENT] = e->component,
        [HOST] = e->host,
        [TYPE] = e->type,
    };
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, LIMIT_BODY_BYTES);
    for (size_t i = 0; i < SUBJECT_PARTS; i++)
        buf_append(&text, parts[i], strlen(parts[i]) + 1);
    const struct str key = buf_str(&text);
    struct subject *s = text.failed ? NULL : map_get(&r->subjects, key);
    if (s || text.failed)
        return s;
    s = mem_zalloc(sizeof *s + key.n);
    if (!s || map_set(&r->subjects, key, s, NULL) < 0) {
        mem_free(s);
        return NULL;
    }
    s->recorder = r;
    s->key_bytes = key.n;
    memcpy(s->key, key.p, key.n);
    for (size_t i = 0, at = 0; i < SUBJECT_PARTS; at += strlen(parts[i++]) + 1)
        s->part[i] = s->key + at;
    list_init(&s->records);
    list_init(&s->link);
    return s;
}

/* Drops expired records, and starts counting distinct messages again after a quiet period. */
static void age_records(struct subject *s, const char *reason)
{
    const int64_t now = now_ms(s->recorder);
    struct record *c, *next;
    bool recent = false;
    LIST_EACH_SAFE (c, next, &s->records, link) {
        if (now - c->last_ms >= FORGET_MS && !is_unsent(c))
            record_free(c);
        else if (cstr_eq(c->reason, reason))
            recent |= now - c->last_ms <= SIMILAR_WINDOW_MS;
    }
    LIST_EACH (c, &s->records, link)
        if (!recent && cstr_eq(c->reason, reason))
            c->distinct = false;
}

static struct record *record_new(struct subject *s, const struct api_event *e)
{
    struct event_recorder *r = s->recorder;
    const int64_t now_ns = loop_realtime_ns(r->client->loop);
    const uint64_t stamp = (uint64_t)now_ns & ~(uint64_t)SUBJECT_BITS;
    struct record *c = mem_zalloc(sizeof *c);
    if (!c)
        return NULL;
    r->stamp = stamp > r->stamp ? stamp : r->stamp + SUBJECT_BITS + 1;
    c->subject = s;
    c->suffix = r->stamp | (str_hash_stable(str_make(s->key, s->key_bytes)) & SUBJECT_BITS);
    c->first_us = now_ns / 1000;
    c->reason = mem_strdup(e->reason);
    c->field_path = mem_strdup(e->field_path);
    c->resource_version = mem_strdup(e->resource_version);
    c->message = mem_strdup(e->message);
    list_init(&c->queued);
    list_push_back(&s->records, &c->link);
    if (c->reason && c->field_path && c->resource_version && c->message &&
        share_charge(&r->records, str_of(s->part[NAMESPACE]), 1, &c->claim) == 0)
        return c;
    record_free(c);
    return NULL;
}

/* The record that counts this event. NULL: out of memory. */
static struct record *correlate(struct subject *s, const struct api_event *e)
{
    struct record *c, *same = NULL, *combined = NULL;
    unsigned distinct = 0;
    bool known = false;
    LIST_EACH (c, &s->records, link) {
        if (!cstr_eq(c->reason, e->reason))
            continue;
        const bool same_message = !c->combined && cstr_eq(c->message, e->message);
        if (c->combined)
            combined = c;
        if (same_message && cstr_eq(c->field_path, e->field_path))
            same = c;
        distinct += c->distinct;
        known |= same_message && c->distinct;
    }
    if (known || distinct < DISTINCT_MESSAGES) {
        c = same ? same : record_new(s, e);
        if (c && !known)
            c->distinct = true;
        return c;
    }
    c = combined ? combined : record_new(s, e);
    char *message = c ? mem_strdup(e->message) : NULL;
    if (c)
        c->combined = true;
    if (message) {
        mem_free(c->message);
        c->message = message;
    }
    return c;
}

static bool take_token(struct subject *s)
{
    const int64_t now = now_ms(s->recorder);
    const int64_t full_ms = (s->full_ms > now ? s->full_ms : now) + REFILL_MS;
    if (full_ms - now > (int64_t)BURST * REFILL_MS)
        return false;
    s->full_ms = full_ms;
    return true;
}

void event_record(struct event_recorder *r, const struct api_event *e)
{
    char message[EVENT_MESSAGE_BYTES];
    struct api_event event = *e;
    struct record *c = NULL;
    str_shorten(message, sizeof message, str_of(e->message));
    event.message = message;
    forget_old_subjects(r);
    if (!loop_timer_armed(&r->forget_timer))
        loop_timer_set(r->client->loop, &r->forget_timer, FORGET_MS);
    struct subject *s = subject_of(r, &event);
    if (s) {
        s->last_ms = now_ms(r);
        list_remove(&s->link);
        list_push_back(&r->by_age, &s->link);
        age_records(s, e->reason);
        c = correlate(s, &event);
    }
    if (!c) {
        log_warn("out of memory for event %s of %s: %s", e->reason, e->name, message);
        return;
    }
    c->count++;
    c->last_ms = s->last_ms;
    c->last_us = loop_realtime_ns(r->client->loop) / 1000;
    const bool allowed = list_empty(&c->queued) && take_token(s);
    if (c->count == 1)
        list_push_back(&r->ready, &c->queued);
    else if (allowed)
        delay(r, c);
    send_ready(r);
}

int event_recorder_new(struct client *client, unsigned max_in_flight,
                       struct event_recorder **ret_recorder)
{
    struct event_recorder *r = mem_zalloc(sizeof *r);
    if (!r)
        return -E_NOMEM;
    r->client = client;
    r->max_in_flight = max_in_flight;
    list_init(&r->by_age);
    list_init(&r->ready);
    list_init(&r->delayed);
    loop_timer_init(&r->delay_timer, on_delay_timer, r);
    loop_timer_init(&r->retry_timer, on_retry_timer, r);
    loop_timer_init(&r->forget_timer, on_forget_timer, r);
    *ret_recorder = r;
    return 0;
}

void event_recorder_free(struct event_recorder *r)
{
    if (!r)
        return;
    loop_timer_cancel(r->client->loop, &r->delay_timer);
    loop_timer_cancel(r->client->loop, &r->retry_timer);
    loop_timer_cancel(r->client->loop, &r->forget_timer);
    map_done(&r->subjects, subject_free);
    mem_free(r);
}
