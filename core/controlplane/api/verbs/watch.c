/*
 * WATCH. First, when asked for, what there is (from a snapshot, in pieces); then every change after
 * that revision, as the store tells it. An event is written once for each form and shared by all
 * watchers through a small cache, because the store tells all of them one event after the other.
 *
 *   initial --all sent--> live <--> behind
 *
 * A watcher has no queue. If its client is slow, or an event is large or needs a conversion webhook, it falls
 * behind and reads the store's history in steps (pacer.h). It gets 410 if that has dropped its next event.
 */
#include "controlplane/api/verbs/watch.h"

#include <stdio.h>

#include "controlplane/api/flow/flow.h"
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/request.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/list_items.h"
#include "controlplane/api/verbs/node_pods.h"
#include "controlplane/api/verbs/walk.h"
#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "kube/volume/storage.h"

enum {
    FRAME_SLOTS = 64,
    FORM_BYTES = 40,
    WRITE_BYTES = 8 * LIMIT_OBJECT_BYTES,
    BOOKMARK_MS = 60 * 1000,
    BOOKMARK_BEFORE_END_MS = 2000,
    TIMEOUT_LEAST_S = 1800,
    SKIP_COST = 16 * 1024, /* of -E_AGAIN from store_cursor_peek */
};

enum event_type { EVENT_ADDED, EVENT_MODIFIED, EVENT_DELETED };
static const char *const event_names[] = {"ADDED", "MODIFIED", "DELETED"};

struct frame_slot {
    int64_t revision;
    const struct schema_resource *resource;
    enum event_type type;
    char form[FORM_BYTES];
    bool omits_columns, redacted;
    uint64_t key_hash;
    struct buf bytes;
};

enum { BEFORE, AFTER, SIDES };

struct watch_state {
    struct paced paced;
    struct store_watch *watch;
    struct selection selection;
    struct str prefix;
    struct walk *initial; /* while what there is is being sent */
    bool bookmarks, mark_initial;
    bool converts; /* a webhook makes of values what the client sees */
    bool passes_stored; /* instead of frames */
    bool behind, sent_event;
    struct store_cursor cursor; /* events before it have been sent */
    size_t judged;              /* so many sides of the cursor's event are known to be selected or not */
    bool selected[SIDES];
    int64_t deadline_ms, bookmark_ms;
    char form[FORM_BYTES];
};

void frames_free(struct api *api)
{
    for (size_t i = 0; api->frames && i < FRAME_SLOTS; i++)
        buf_done(&api->frames[i].bytes);
    mem_free(api->frames);
    api->frames = NULL;
}

static void initial_free(struct watch_state *w)
{
    if (w->initial)
        store_snapshot_release(w->initial->snapshot);
    mem_free(w->initial);
    w->initial = NULL;
}

static void watch_release(struct api_request *r)
{
    struct watch_state *w = r->state;
    r->state = NULL;
    r->watching = false;
    if (!w)
        return;
    store_watch_free(w->watch);
    initial_free(w);
    paced_done(&w->paced);
    mem_free(w);
}

/* ---- frames ---- */

bool watch_omits_columns(const struct api_request *r)
{
    const struct watch_state *w = r->watching ? r->state : NULL;
    return w && w->sent_event && r->accept.form == FORM_TABLE;
}

static void write_event(struct watch_state *w, enum event_type type, struct store_value *v, int64_t revision)
{
    list_item_write_event(&w->paced, event_names[type], v, revision);
    w->sent_event = true;
}

static int frame_write(struct api_request *r, struct buf *out, enum event_type type,
                       struct store_value *v, int64_t revision)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct str text = store_value_text(v, &a);
    if (!text.p)
        return -E_NOMEM;
    if (r->accept.media == MEDIA_PROTOBUF)
        return protobuf_put_stored_event(r, out, event_names[type], r->resource, text, revision);
    buf_puts(out, "{\"type\":");
    json_write_string(out, str_of(event_names[type]));
    buf_puts(out, ",\"object\":");
    int rc = form_write(r, out, r->resource, text, revision, false);
    buf_puts(out, "}\n");
    return rc < 0 || out->failed ? -E_NOMEM : 0;
}

/* A small event as this watcher wants it, from the cache or written anew; empty: out of memory. */
static struct str frame_get(struct api_request *r, enum event_type type, struct store_value *v,
                            int64_t revision)
{
    struct api *api = r->api;
    struct watch_state *w = r->state;
    uint64_t hash = str_hash(store_value_key(v));
    if (!api->frames)
        api->frames = mem_calloc(FRAME_SLOTS, sizeof *api->frames);
    if (!api->frames)
        return STR("");
    struct frame_slot *slot = &api->frames[(hash ^ (uint64_t)revision ^ (uint64_t)type) % FRAME_SLOTS];
    if (slot->revision == revision && slot->key_hash == hash && slot->type == type &&
        slot->resource == r->resource && cstr_eq(slot->form, w->form) &&
        slot->omits_columns == watch_omits_columns(r) && slot->redacted == r->redacts)
        return buf_str(&slot->bytes);
    buf_done(&slot->bytes);
    *slot = (struct frame_slot){.resource = r->resource, .type = type, .redacted = r->redacts, .key_hash = hash};
    slot->omits_columns = watch_omits_columns(r);
    STR_MUST_COPY(slot->form, sizeof slot->form, str_of(w->form));
    buf_init(&slot->bytes, WRITE_BYTES);
    if (frame_write(r, &slot->bytes, type, v, revision) < 0)
        return STR("");
    slot->revision = revision;
    return buf_str(&slot->bytes);
}

static void pass_stored(struct api_request *r, struct store_value *v, int64_t revision, bool deleted)
{
    const int64_t waiting = reply_pass_stored(r, v, revision, deleted);
    if (waiting < 0)
        request_gone(r);
    else if (waiting > LIMIT_WATCH_QUEUE_BYTES)
        request_end(r);
}

static void send_frame(struct api_request *r, struct str bytes)
{
    if (bytes.n)
        paced_write(r->paced, bytes);
    else
        paced_finish(r->paced);
}

static void send_event(struct api_request *r, enum event_type type, struct store_value *v, int64_t revision)
{
    struct watch_state *w = r->state;
    const struct str frame = frame_get(r, type, v, revision);
    w->sent_event = true;
    send_frame(r, frame);
}

static void send_error(struct api_request *r, int http, const char *reason, const char *message)
{
    struct buf out CLEANUP_BUF;
    struct json *status = status_object(&r->arena, http, reason, message);
    bool ok = true;
    buf_init(&out, 16 * 1024);
    if (r->accept.media == MEDIA_PROTOBUF) {
        ok = protobuf_put_event(&out, "ERROR", status) == 0;
    } else {
        buf_puts(&out, "{\"type\":\"ERROR\",\"object\":");
        json_write(&out, status);
        buf_puts(&out, "}\n");
    }
    if (ok && !out.failed)
        paced_write(r->paced, buf_str(&out));
    paced_finish(r->paced);
}

static void send_expired(struct api_request *r, int64_t after)
{
    const struct watch_state *w = r->state;
    char text[100];
    STR_MUST_FORMAT(text, sizeof text, "too old resource version: %lld (%lld)", (long long)after,
                    (long long)store_compacted_under(r->api->store, w->prefix));
    send_error(r, 410, "Expired", text);
}

static void send_protobuf_bookmark(struct api_request *r, int64_t revision, bool initial_end)
{
    struct buf out CLEANUP_BUF;
    struct arena a CLEANUP_ARENA;
    const char *group = schema_resource_group(r->resource);
    arena_init(&a, 64 * 1024);
    buf_init(&out, 16 * 1024);
    struct json *o = json_new(&a, JSON_OBJECT), *m;
    bool part = r->accept.form == FORM_PARTIAL;
    json_set_cstr(&a, o, "kind",
                  part ? "PartialObjectMetadata" : schema_resource_kind(r->resource));
    json_set_cstr(&a, o, "apiVersion",
                  part ? "meta.k8s.io/v1"
                       : arena_printf(&a, "%s%s%s", group, group[0] ? "/" : "",
                                      schema_resource_version(r->resource)));
    m = json_object_at(&a, o, "metadata");
    json_set_cstr(&a, m, "resourceVersion", arena_printf(&a, "%lld", (long long)revision));
    if (initial_end)
        json_set_cstr(&a, json_object_at(&a, m, "annotations"), "k8s.io/initial-events-end",
                      "true");
    bool ok = !a.failed && protobuf_put_event(&out, "BOOKMARK", o) == 0;
    send_frame(r, ok ? buf_str(&out) : STR(""));
}

static void put_bookmark_metadata(struct buf *out, int64_t revision, bool initial_end)
{
    buf_printf(out, "\"metadata\":{\"resourceVersion\":\"%lld\"%s}", (long long)revision,
               initial_end ? ",\"annotations\":{\"k8s.io/initial-events-end\":\"true\"}" : "");
}

/* A Table's metadata type has no annotations, so clients look for them in a row. */
static void put_bookmark_table(struct buf *out, int64_t revision, bool initial_end)
{
    buf_puts(out, "\"kind\":\"Table\",\"apiVersion\":\"meta.k8s.io/v1\",\"columnDefinitions\":[],\"rows\":[");
    if (initial_end) {
        buf_puts(out, "{\"cells\":[],\"object\":{\"kind\":\"PartialObjectMetadata\",\"apiVersion\":\"meta.k8s.io/v1\",");
        put_bookmark_metadata(out, revision, true);
        buf_puts(out, "}}");
    }
    buf_puts(out, "],");
}

static void send_bookmark(struct api_request *r, int64_t revision, bool initial_end)
{
    if (r->accept.media == MEDIA_PROTOBUF) {
        send_protobuf_bookmark(r, revision, initial_end);
        return;
    }
    struct buf out CLEANUP_BUF;
    const char *group = schema_resource_group(r->resource);
    buf_init(&out, 4096);
    buf_puts(&out, "{\"type\":\"BOOKMARK\",\"object\":{");
    if (r->accept.form == FORM_TABLE)
        put_bookmark_table(&out, revision, initial_end);
    else if (r->accept.form == FORM_PARTIAL)
        buf_puts(&out, "\"kind\":\"PartialObjectMetadata\",\"apiVersion\":\"meta.k8s.io/v1\",");
    else
        json_format(&out, "\"kind\":\"%s\",\"apiVersion\":\"%s%s%s\",",
                    schema_resource_kind(r->resource), group, group[0] ? "/" : "",
                    schema_resource_version(r->resource));
    put_bookmark_metadata(&out, revision, initial_end);
    buf_puts(&out, "}}\n");
    send_frame(r, out.failed ? STR("") : buf_str(&out));
}

/* ---- live ---- */

static int matches(const struct watch_state *w, struct store_value *v)
{
    return v ? selection_matches(&w->selection, v) : 0;
}

/* What a watch ends with when the webhook does not convert. */
static void conversion_failed(struct api_request *r, const char *message)
{
    send_error(r, 500, "InternalError", message);
}

static enum event_type type_of(bool was, bool is)
{
    return is && was ? EVENT_MODIFIED : is ? EVENT_ADDED : EVENT_DELETED;
}

static bool is_large(const struct store_value *v)
{
    return v && v->size >= PACER_LARGE_BYTES;
}

static size_t cost_of(const struct store_event *e)
{
    return (size_t)(e->value ? e->value : e->previous)->size * PACER_PARSE_COST;
}

/* False: the watch is woken when it is, or has ended. */
static bool is_converted(struct api_request *r, struct store_value *v)
{
    r->paced->rests = conversion_prepare(r, r->resource, &v, 1, paced_wake, conversion_failed) != 0;
    return !r->paced->rests;
}

/* False: it has to be tried again. */
static bool write_change(struct api_request *r, const struct store_event *e)
{
    struct watch_state *w = r->state;
    struct paced *p = &w->paced;
    for (; w->judged < SIDES; w->judged++) {
        struct store_value *side = w->judged == BEFORE ? e->previous : e->value;
        if (side && w->selection.converts && list_item_selected(p, &w->selection, side) && !is_converted(r, side))
            return false;
        w->selected[w->judged] = side && list_item_selected(p, &w->selection, side);
    }
    if (!w->selected[BEFORE] && !w->selected[AFTER])
        return true;
    const enum event_type type = type_of(w->selected[BEFORE], w->selected[AFTER]);
    struct store_value *v = type == EVENT_DELETED ? e->previous : e->value;
    if ((w->converts && !is_converted(r, v)) || !paced_has_room(p, v))
        return false;
    write_event(w, type, v, e->revision);
    return true;
}

static void catch_up(struct api_request *r)
{
    struct watch_state *w = r->state;
    struct store_event e;
    int rc;
    while ((rc = store_cursor_peek(r->api->store, w->prefix, &w->cursor, &e)) > 0) {
        if (!paced_has_time(&w->paced) || !write_change(r, &e))
            return;
        w->cursor.sequence++;
        w->judged = 0;
    }
    if (rc == -E_AGAIN) {
        w->paced.cost += SKIP_COST;
    } else if (rc < 0) {
        send_expired(r, w->cursor.after);
    } else {
        w->behind = false;
        w->paced.rests = true;
    }
}

static void fall_behind(struct api_request *r, const struct store_event *e)
{
    struct watch_state *w = r->state;
    w->behind = true;
    w->cursor = (struct store_cursor){e->revision - 1, e->sequence};
    paced_wake(r);
}

static bool may_send_now(struct api_request *r, const struct store_event *e)
{
    const struct watch_state *w = r->state;
    return !w->converts && paced_is_idle(&w->paced) &&
           (store_watch_live(w->watch) || pacer_take(&r->api->pacer, cost_of(e)));
}

static void on_event(void *ctx, const struct store_event *e)
{
    struct api_request *r = ctx;
    struct watch_state *w = r->state;
    const bool large = is_large(e->value) || is_large(e->previous);
    if (w->behind && store_watch_live(w->watch))
        paced_credit(&w->paced, cost_of(e));
    if (r->ended || w->behind || e->sequence < w->cursor.sequence)
        return;
    if (large && !w->passes_stored) {
        fall_behind(r, e);
        return;
    }
    int is = matches(w, e->value), was = matches(w, e->previous);
    if (is == 0 && was == 0)
        return;
    request_enter(r);
    if (is < 0 || was < 0)
        paced_finish(&w->paced);
    else if (w->passes_stored)
        pass_stored(r, is ? e->value : e->previous, e->revision, !is);
    else if (may_send_now(r, e))
        send_event(r, type_of(was, is), is ? e->value : e->previous, e->revision);
    else
        fall_behind(r, e);
    request_leave(r);
}

static int local_volume_facet(const void *kind, struct store_value *volume, struct str *ret_node)
{
    const struct companion *c = companion_of(kind, volume);
    if (c && !companion_label(c, STR(STORAGE_LOCAL_NODE), ret_node))
        *ret_node = STR("");
    return c ? 0 : -E_NOMEM;
}

/* Every kubelet watches its own pods and volumes: a change of one is held against that node's watch alone. */
static void narrow(struct watch_state *w)
{
    const struct selection *s = &w->selection;
    const struct selector_term *t = s->labels.term_count ? s->labels.terms : NULL;
    struct str node = node_pods_selected(s);
    if (node.n)
        store_watch_narrow(w->watch, node_pods_facet, s->kind, node);
    else if (t && t->op == SELECTOR_IN && t->value_count == 1 && str_is(t->key, STORAGE_LOCAL_NODE) &&
             str_is(w->prefix, "/core/persistentvolumes/"))
        store_watch_narrow(w->watch, local_volume_facet, s->kind, t->values[0]);
}

static void go_live(struct api_request *r, int64_t after)
{
    struct watch_state *w = r->state;
    ASSERT(!w->watch && !w->initial);
    int rc = store_watch_new(r->api->store, w->prefix, after, on_event, r, &w->watch);
    if (rc == 0)
        narrow(w);
    else if (rc == -E_EXPIRED)
        send_expired(r, after);
    else
        send_error(r, 500, "InternalError", err_text(rc));
}

/* One a minute, and one just before the end, so that the next watch begins where this one ends. */
static int64_t next_bookmark_ms(const struct watch_state *w, int64_t now)
{
    int64_t last = w->deadline_ms - BOOKMARK_BEFORE_END_MS;
    if (last < now)
        return INT64_MAX;
    return last < now + BOOKMARK_MS ? last : now + BOOKMARK_MS;
}

static bool may_bookmark(const struct watch_state *w)
{
    return w->bookmarks && store_watch_live(w->watch) && !w->behind && paced_is_idle(&w->paced);
}

void watch_send_bookmark(struct api_request *r)
{
    const struct watch_state *w = r->watching ? r->state : NULL;
    if (r->ended || !w || !w->watch || !may_bookmark(w))
        return;
    request_enter(r);
    send_bookmark(r, store_revision(r->api->store), false);
    request_leave(r);
}

void watch_tick(struct api *api)
{
    struct api_request *r, *next;
    int64_t now = loop_now_ms(api->loop);
    LIST_EACH_SAFE(r, next, &api->requests, link)
    {
        struct watch_state *w = r->watching ? r->state : NULL;
        if (!w || !w->watch)
            continue;
        request_enter(r);
        if (now >= w->deadline_ms) {
            paced_finish(&w->paced);
        } else if (now >= w->bookmark_ms && may_bookmark(w)) {
            w->bookmark_ms = next_bookmark_ms(w, now + 1);
            send_bookmark(r, store_revision(api->store), false);
        }
        request_leave(r);
    }
}

/* ---- what there is ---- */

static bool write_initial(struct api_request *r, struct store_value *v)
{
    if (!paced_has_room(r->paced, v))
        return false;
    write_event(r->state, EVENT_ADDED, v, v->mod_revision);
    return true;
}

static void end_initial(struct api_request *r)
{
    struct watch_state *w = r->state;
    int64_t revision = store_snapshot_revision(w->initial->snapshot);
    initial_free(w);
    if (w->mark_initial)
        send_bookmark(r, revision, true);
    if (!r->ended)
        go_live(r, revision);
    w->paced.rests = true;
}

static void step(struct api_request *r)
{
    struct watch_state *w = r->state;
    if (!w->initial)
        catch_up(r);
    else if (store_snapshot_expired(w->initial->snapshot))
        send_error(r, 410, "Expired", "the watch has expired: " WALK_EXPIRED);
    else if (walk_some(w->initial, write_initial))
        end_initial(r);
}

static bool initial_new(struct api_request *r)
{
    struct watch_state *w = r->state;
    struct walk *walk = w->initial = mem_zalloc(sizeof *walk);
    if (!walk || !walk_init(walk, r, &w->selection) || store_snapshot_take(r->api->store, &walk->snapshot) < 0)
        return false;
    walk->conversion_failed = w->converts ? conversion_failed : NULL;
    node_pods_narrow(r->api, &w->selection, 0, &walk->snapshot);
    return true;
}

/* ---- the request ---- */

static int parse_options(struct api_request *r, int64_t *ret_after, bool *ret_initial)
{
    struct watch_state *w = r->state;
    bool initial = url_flag(&r->url, "sendInitialEvents");
    int64_t after = 0, seconds = 0;
    w->bookmarks = url_flag(&r->url, "allowWatchBookmarks");
    int rc = list_options_check(r, true);
    rc = rc ? rc : options_revision(r, &after);
    rc = rc ? rc : options_number(r, "timeoutSeconds", &seconds);
    if (rc != 0)
        return rc;
    if (seconds <= 0)
        seconds = TIMEOUT_LEAST_S + (int64_t)prng_below(&r->api->prng, TIMEOUT_LEAST_S);
    int64_t now = loop_now_ms(r->api->loop);
    w->deadline_ms = now + (seconds < 1000000 ? seconds : 1000000) * 1000;
    w->bookmark_ms = next_bookmark_ms(w, now);
    w->mark_initial = initial && w->bookmarks;
    bool told = url_param(&r->url, "sendInitialEvents").p != NULL;
    *ret_initial = told ? initial : after == 0;
    *ret_after = after;
    return 0;
}

static bool make_range(struct api_request *r)
{
    struct watch_state *w = r->state;
    w->prefix = object_key(&r->arena, r->resource, r->url.ns, STR(""));
    if (!w->prefix.p)
        return false;
    if (w->selection.key_name.n && (!w->selection.namespaced || r->url.ns.n)) {
        /* One object: changes of the others need not be looked at. */
        struct str key = object_key(&r->arena, r->resource, r->url.ns, w->selection.key_name);
        if (key.p && key.n <= STORE_KEY_MAX)
            w->prefix = key;
    }
    return str_copy(w->form, sizeof w->form, str_of(form_name(r)));
}

void rest_watch(struct api_request *r)
{
    struct watch_state *w = mem_zalloc(sizeof *w);
    int64_t after = 0;
    bool initial = false;
    if (!w) {
        fail_memory(r);
        return;
    }
    paced_init(&w->paced, r, step);
    r->state = w;
    r->watching = true;
    flow_begun(r);
    r->on_cancel = watch_release;
    if (r->accept.media != MEDIA_PROTOBUF)
        r->accept.media = MEDIA_JSON;
    r->accept.pretty = false;
    if (selection_parse(r, &w->selection) != 0 || parse_options(r, &after, &initial) != 0)
        return;
    w->converts = w->selection.converts || conversion_asks(r, r->resource);
    w->passes_stored = !initial && !w->converts && reply_takes_stored(r);
    if (!make_range(r) || (initial && !initial_new(r))) {
        fail_memory(r);
        return;
    }
    /* One that replaces a list is compressed like a large list. */
    if (!reply_head(r, 200, reply_content_type(r), w->mark_initial ? REPLY_LENGTH_LARGE : -1))
        return;
    if (!initial) {
        go_live(r, after ? after : store_revision(r->api->store));
        return;
    }
    paced_start(r);
    if (!r->ended && w->initial)
        store_snapshot_hold(r->api->store, w->initial->snapshot, w->prefix);
}
