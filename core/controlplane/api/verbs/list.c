/*
 * LIST: from a snapshot, in steps (pacer.h), so that a slow client costs only its
 * snapshot. Chunks (limit, continue) come from one revision: the snapshot of the first is kept for
 * a few minutes; the token carries the revision and the key to begin with. Other revisions are made from
 * the store's history, as far as that goes back.
 */
#include <stdio.h>

#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/request.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/list_items.h"
#include "controlplane/api/verbs/list_text.h"
#include "controlplane/api/verbs/node_pods.h"
#include "controlplane/api/verbs/walk.h"
#include "kube/schema/protobuf/protobuf.h"

enum {
    CONVERTED_BYTES = 1024 * 1024, /* precede the head, so that a webhook that fails early gets its status */
    DOUBLED_BYTES = 8 * 1024, /* a longer beginning gets all its room at once, and is not copied again */
    SNAPSHOTS_KEPT = 64,
    SNAPSHOT_MS = 5 * 60 * 1000,
    TOKEN_BYTES = 2048,
};

struct kept_snapshot {
    struct list link;
    struct share_claim claim;
    struct store_snapshot *snap;
    int64_t until_ms;
    char prefix[];
};

/* Each is one walk over the objects. */
enum phase { FIND_END, MEASURE, WRITE };

struct list_state {
    struct paced paced;
    struct selection selection;
    struct walk walk;
    struct str first_key;
    enum phase phase;
    bool converts;      /* by a webhook */
    bool passes_stored; /* items are not written */
    bool has_items, has_more;
    struct list_meta meta;
    int64_t limit, matched;
    int64_t begun_s;   /* when the first page was requested */
    size_t item_bytes; /* in protobuf */
};

/* ---- snapshots of lists that may be continued ---- */

void snapshots_expire(struct api *api, bool all)
{
    struct kept_snapshot *k, *next;
    LIST_EACH_SAFE(k, next, &api->snapshots, link)
    {
        if (!all && k->until_ms > loop_now_ms(api->loop) && !store_snapshot_expired(k->snap))
            continue;
        list_remove(&k->link);
        store_snapshot_release(k->snap);
        share_release(&k->claim);
        mem_free(k);
    }
}

static struct kept_snapshot *find_kept(struct api *api, struct str prefix, int64_t revision)
{
    struct kept_snapshot *k;
    LIST_EACH(k, &api->snapshots, link)
    if (store_snapshot_revision(k->snap) == revision && str_is(prefix, k->prefix) && !store_snapshot_expired(k->snap))
        return k;
    return NULL;
}

/* Failing to keep one costs the client a 410 later, nothing else. Only a list that begins with it
 * keeps it for longer: who goes on asking for the same chunk would hold it for ever. */
static void keep_snapshot(struct api_request *r, struct str prefix, struct store_snapshot *snap, bool begins)
{
    struct api *api = r->api;
    int64_t until = loop_now_ms(api->loop) + SNAPSHOT_MS;
    struct kept_snapshot *k = find_kept(api, prefix, store_snapshot_revision(snap));
    if (k) {
        if (begins)
            k->until_ms = until;
        return;
    }
    if (api->snapshot_shares.used == SNAPSHOTS_KEPT) {
        k = LIST_OF(share_largest(&api->snapshot_shares)->claims.next, struct kept_snapshot, claim.link);
        k->until_ms = 0;
        snapshots_expire(api, false);
    }
    k = mem_zalloc(sizeof *k + prefix.n + 1);
    if (!k || share_charge(&api->snapshot_shares, str_of(r->holder.text), 1, &k->claim) < 0) {
        mem_free(k);
        return;
    }
    memcpy(k->prefix, prefix.p, prefix.n);
    store_snapshot_hold(api->store, snap, prefix);
    k->snap = store_snapshot_ref(snap);
    k->until_ms = until;
    list_push_back(&api->snapshots, &k->link);
}

/* ---- tokens ---- */

/* begun_s 0: the list begins when the token is used. */
static const char *token_make(struct api_request *r, int64_t revision, int64_t begun_s, struct str start)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, TOKEN_BYTES);
    buf_printf(&text, "{\"v\":\"meta.k8s.io/v1\",\"rv\":%lld,\"start\":", (long long)revision);
    json_write_string(&text, start);
    buf_printf(&text, ",\"begun\":%lld}", (long long)begun_s);
    char *token = text.failed ? NULL : arena_alloc(&r->arena, base64_encoded_size(buf_len(&text)));
    if (!token)
        return NULL;
    size_t n = base64url_encode(token, buf_str(&text).p, buf_len(&text));
    token[n] = 0;
    return token;
}

static int token_read(struct api_request *r, struct str token, int64_t *ret_revision,
                      int64_t *ret_begun_s, struct str *ret_start)
{
    size_t n;
    struct json *j;
    char *text = token.n < TOKEN_BYTES ? arena_alloc(&r->arena, token.n / 4 * 3 + 3) : NULL;
    if (!text || base64url_decode(text, &n, token) < 0 ||
        json_parse(&r->arena, str_make(text, n), NULL, &j, NULL) < 0 ||
        !json_path_str(j, "start").n || str_find_byte(json_path_str(j, "start"), 0) >= 0)
        return fail_bad_request(r, "continue key is not valid");
    *ret_revision = json_path_i64(j, "rv", 0);
    *ret_begun_s = json_path_i64(j, "begun", 0);
    *ret_start = json_path_str(j, "start");
    return 0;
}

/* ---- which snapshot ---- */

static int fail_expired(struct api_request *r, struct str start)
{
    static const char text[] = "The provided continue parameter is too old to display a consistent "
                               "list result. You can start a new list "
                               "without the continue parameter, or use the continue token in this "
                               "response to retrieve the remainder of the "
                               "results. Continuing with the provided token results in an "
                               "inconsistent list - objects that were created, "
                               "modified, or deleted between the time the first chunk was returned "
                               "and now may show up in the list.";
    struct json *s = status_object(&r->arena, 410, "Expired", text);
    const char *token = token_make(r, -1, 0, start);
    if (!s || !token)
        return fail_memory(r);
    json_set_path(&r->arena, s, "metadata.continue", json_new_cstr(&r->arena, token));
    r->accept.form = FORM_OBJECT;
    reply_tree(r, 410, s);
    return -E_EXPIRED;
}

static int take_snapshot(struct api_request *r, struct str prefix, int64_t revision, struct store_snapshot **ret)
{
    struct kept_snapshot *k = revision > 0 ? find_kept(r->api, prefix, revision) : NULL;
    if (k) {
        *ret = store_snapshot_ref(k->snap);
        return 0;
    }
    return revision > 0 ? store_snapshot_take_at(r->api->store, prefix, revision, ret)
                        : store_snapshot_take(r->api->store, ret);
}

static int parse_revision(struct api_request *r, struct str continued, bool limited, int64_t *ret_exact)
{
    struct str match = url_param(&r->url, "resourceVersionMatch");
    int64_t revision = 0;
    int rc = list_options_check(r, false);
    rc = rc ? rc : options_revision(r, &revision);
    if (rc != 0)
        return rc;
    if (continued.n && revision > 0)
        return fail_bad_request(r,
                                "specifying resource version is not allowed when using continue");
    /* A limit makes it exact unless told otherwise: the chunks behind the first are, too. */
    *ret_exact = str_is(match, "Exact") || (!match.n && limited) ? revision : 0;
    return 0;
}

static int open_snapshot(struct api_request *r, struct list_state *l)
{
    struct str continued = url_param(&r->url, "continue"), start = STR("");
    int64_t exact = 0, revision = 0;
    int rc = parse_revision(r, continued, l->limit > 0, &exact);
    if (rc != 0)
        return rc;
    if (continued.n) {
        if ((rc = token_read(r, continued, &revision, &l->begun_s, &start)) != 0)
            return rc;
        const char *from =
            arena_printf(&r->arena, STR_FMT STR_FMT, STR_ARG(l->walk.prefix), STR_ARG(start));
        l->walk.from = str_of(from);
        exact = revision;
    }
    const int64_t now_s = loop_realtime_ns(r->api->loop) / 1000000000;
    if (!l->begun_s)
        l->begun_s = now_s;
    /* A quiet cluster's history reaches further back, but clients rely on tokens to expire. */
    if (l->begun_s <= now_s - SNAPSHOT_MS / 1000 && !find_kept(r->api, l->walk.prefix, exact))
        return fail_expired(r, start);
    rc = take_snapshot(r, l->walk.prefix, exact, &l->walk.snapshot);
    if (rc == -E_EXPIRED && continued.n)
        return fail_expired(r, start);
    if (rc == -E_EXPIRED)
        return fail_status(r, 410, "Expired", NULL,
                           "The resourceVersion for the provided list is too old.");
    return rc < 0 || r->arena.failed ? fail_memory(r) : 0;
}

/* ---- the steps ---- */

static void list_free(struct api_request *r)
{
    struct list_state *l = r->state;
    r->state = NULL;
    store_snapshot_release(l->walk.snapshot);
    paced_done(&l->paced);
    mem_free(l);
}

static void conversion_failed(struct api_request *r, const char *message)
{
    if (r->head_sent)
        paced_abort(r, message);
    else
        fail_status(r, 500, "", NULL, "%s", message);
}

static void begin_phase(struct list_state *l, enum phase phase)
{
    l->phase = phase;
    l->walk.from = l->first_key;
    l->walk.prefetches = phase == WRITE && l->walk.request->accept.media != MEDIA_PROTOBUF;
    l->walk.conversion_failed = l->converts ? conversion_failed : NULL;
}

static struct str without_prefix(const struct list_state *l, struct str key)
{
    return str_make(key.p + l->walk.prefix.n, key.n - l->walk.prefix.n);
}

static bool count_item(struct api_request *r, struct store_value *v)
{
    struct list_state *l = r->state;
    (void)v;
    l->has_more = l->matched++ == l->limit;
    return !l->has_more;
}

static void end_chunk(struct api_request *r, struct list_state *l)
{
    struct walk *w = &l->walk;
    const struct str end = arena_str(&r->arena, w->from);
    l->meta.next = end.p ? token_make(r, l->meta.revision, l->begun_s, without_prefix(l, end)) : NULL;
    if (!l->meta.next) {
        l->paced.out.failed = true;
        return;
    }
    if (!selection_any(&l->selection))
        l->meta.remaining = (int64_t)store_snapshot_count(w->snapshot, end, w->to);
    w->to = end;
    keep_snapshot(r, w->prefix, w->snapshot, !url_param(&r->url, "continue").n);
}

static void find_end(struct api_request *r, struct list_state *l)
{
    const struct walk *w = &l->walk;
    const bool may_exceed =
        l->limit > 0 && (l->matched || store_snapshot_count(w->snapshot, w->from, w->to) > (uint64_t)l->limit);
    if (may_exceed && !walk_some(&l->walk, count_item) && !l->has_more)
        return;
    if (l->has_more)
        end_chunk(r, l);
    begin_phase(l, MEASURE);
}

static bool measure_item(struct api_request *r, struct store_value *v)
{
    struct list_state *l = r->state;
    l->item_bytes += list_item_protobuf_size(&l->paced, v);
    return true;
}

static void measure(struct api_request *r, struct list_state *l)
{
    if (r->accept.media != MEDIA_PROTOBUF)
        list_text_head(&l->paced, &l->meta);
    else if (!walk_some(&l->walk, measure_item))
        return;
    else if (protobuf_put_list_head(r, &l->paced.out, &l->meta, l->item_bytes) < 0)
        l->paced.out.failed = true;
    begin_phase(l, WRITE);
}

/* The head waits for so much: it tells whether the response is large. */
static bool is_large(const struct list_state *l)
{
    return l->paced.inserted.value || buf_len(&l->paced.out) >= (l->converts ? CONVERTED_BYTES : (size_t)REPLY_LARGE_BYTES);
}

static bool write_item(struct api_request *r, struct store_value *v)
{
    struct list_state *l = r->state;
    if (is_large(l) || !paced_has_room(&l->paced, v))
        return false;
    const size_t written = buf_len(&l->paced.out);
    if (!r->head_sent && written > DOUBLED_BYTES && l->paced.out.cap <= REPLY_LARGE_BYTES)
        (void)!buf_reserve(&l->paced.out, REPLY_LARGE_BYTES + PACER_LARGE_BYTES - written);
    if (r->accept.media == MEDIA_PROTOBUF)
        list_item_write(&l->paced, v);
    else
        list_text_item(&l->paced, v, !l->has_items);
    l->has_items = true;
    return true;
}

static bool pass_item(struct api_request *r, struct store_value *v)
{
    r->paced->cost += v->size; /* the caller reads it in this turn */
    if (reply_pass_stored(r, v, v->mod_revision, false) < 0)
        request_gone(r);
    return !r->ended;
}

static void write_items(struct api_request *r, struct list_state *l)
{
    struct paced *p = &l->paced;
    if (r->head_sent && !l->passes_stored)
        (void)!buf_reserve(&p->out, PACER_PIECE_BYTES);
    const bool whole = walk_some(&l->walk, l->passes_stored ? pass_item : write_item);
    if (whole && r->accept.media == MEDIA_PROTOBUF)
        protobuf_encode_list_end(&p->out);
    else if (whole)
        list_text_end(p, !l->has_items);
    if (r->ended || p->out.failed)
        return;
    if (whole && !r->head_sent && !is_large(l) && (l->converts || r->delete_options)) {
        reply_bytes(r, 200, reply_content_type(r), buf_str(&p->out)); /* the audit log may want it */
        return;
    }
    if (!r->head_sent && (whole || is_large(l) || l->passes_stored) &&
        !reply_head(r, 200, reply_content_type(r), is_large(l) ? REPLY_LENGTH_LARGE : -1))
        return;
    if (whole)
        paced_finish(p);
}

static void step(struct api_request *r)
{
    static void (*const phases[])(struct api_request *, struct list_state *) = {
        [FIND_END] = find_end, [MEASURE] = measure, [WRITE] = write_items};
    struct list_state *l = r->state;
    if (!store_snapshot_expired(l->walk.snapshot))
        phases[l->phase](r, l);
    else if (r->head_sent)
        paced_abort(r, WALK_EXPIRED);
    else if (url_param(&r->url, "continue").n)
        fail_expired(r, without_prefix(l, l->first_key));
    else
        fail_status(r, 410, "Expired", NULL, "The list has expired: " WALK_EXPIRED);
}

/* NULL: answered. */
static struct list_state *list_new(struct api_request *r)
{
    struct list_state *l = mem_zalloc(sizeof *l);
    if (!l) {
        fail_memory(r);
        return NULL;
    }
    r->state = l;
    r->on_cancel = list_free;
    paced_init(&l->paced, r, step);
    if (selection_parse(r, &l->selection) != 0)
        return NULL;
    if (walk_init(&l->walk, r, &l->selection))
        return l;
    fail_memory(r);
    return NULL;
}

static void start(struct api_request *r, struct list_state *l)
{
    l->first_key = l->walk.from;
    l->meta = (struct list_meta){store_snapshot_revision(l->walk.snapshot), NULL, -1};
    paced_start(r);
    if (!r->ended)
        store_snapshot_hold(r->api->store, l->walk.snapshot, l->walk.prefix);
}

void rest_list(struct api_request *r)
{
    struct list_state *l = list_new(r);
    if (!l || options_number(r, "limit", &l->limit) != 0 || open_snapshot(r, l) != 0)
        return;
    l->converts = l->selection.converts || conversion_asks(r, r->resource);
    l->passes_stored = !l->converts && reply_takes_stored(r);
    /* Only a list of one chunk: a snapshot that is kept for the next serves other lists too. */
    node_pods_narrow(r->api, &l->selection, (size_t)l->limit, &l->walk.snapshot);
    start(r, l);
}

void rest_list_snapshot(struct api_request *r, struct store_snapshot *snapshot, struct str to)
{
    struct list_state *l = list_new(r);
    if (!l)
        return;
    l->walk.snapshot = store_snapshot_ref(snapshot);
    l->walk.to = to;
    l->converts = conversion_asks(r, r->resource);
    start(r, l);
}
