/*
 * LIST: from a snapshot, in pieces, so that a large list costs no memory and a slow client only its
 * snapshot. Chunks (limit, continue) come from one revision: the snapshot of the first is kept for
 * a few minutes; the token carries the revision and the key to begin with. Other revisions are made from
 * the store's history, as far as that goes back.
 */
#include <stdio.h>

#include "api/conversion/conversion.h"
#include "api/object.h"
#include "api/reply.h"
#include "api/request.h"
#include "api/server.h"
#include "api/status.h"
#include "api/verbs/list_items.h"
#include "api/verbs/node_pods.h"
#include "codec/yaml/yaml.h"
#include "schema/protobuf/protobuf.h"

enum {
    PIECE_BYTES = 56 * 1024, /* with the object that passes it, mostly one message to front */
    UNSENT_BYTES = 192 * 1024, /* of one caller, then the list waits: less than the way to front holds, so that nothing piles up here */
    SNAPSHOTS_KEPT = 32,
    SNAPSHOT_MS = 5 * 60 * 1000,
    TOKEN_BYTES = 2048,
};

struct kept_snapshot {
    struct list link;
    struct store_snapshot *snap;
    int64_t until_ms;
};

struct list_state {
    struct store_snapshot *snap;
    struct selection selection;
    struct str from, to, prefix; /* in the request's arena */
    struct str resume;           /* its own memory; replaces from once the list has begun */
    char resume_bytes[STORE_KEY_MAX + 1];
    struct buf out;
    bool any, whole, first, done;
    bool shaped;   /* YAML or indented: collected first */
    bool collects; /* a webhook converts: so is JSON, since it may fail */
    bool stopped;  /* at a value that is not converted yet */
    bool passes_stored, gone; /* items are not written; the caller took no more of them */
    struct list_meta meta;
    int rc;
    int64_t limit;
    int64_t matched;
    size_t item_bytes; /* in protobuf */
};

/* ---- snapshots of lists that may be continued ---- */

void snapshots_expire(struct api *api, bool all)
{
    struct kept_snapshot *k, *next;
    LIST_EACH_SAFE(k, next, &api->snapshots, link)
    {
        if (!all && k->until_ms > loop_now_ms(api->loop))
            continue;
        list_remove(&k->link);
        store_snapshot_release(k->snap);
        api->snapshot_count--;
        mem_free(k);
    }
}

static struct kept_snapshot *find_kept(struct api *api, int64_t revision)
{
    struct kept_snapshot *k;
    LIST_EACH(k, &api->snapshots, link)
    if (store_snapshot_revision(k->snap) == revision)
        return k;
    return NULL;
}

/* Failing to keep one costs the client a 410 later, nothing else. Only a list that begins with it
 * keeps it for longer: who goes on asking for the same chunk would hold it for ever. */
static void keep_snapshot(struct api *api, struct store_snapshot *snap, bool begins)
{
    int64_t until = loop_now_ms(api->loop) + SNAPSHOT_MS;
    struct kept_snapshot *k = find_kept(api, store_snapshot_revision(snap));
    if (k) {
        if (begins)
            k->until_ms = until;
        return;
    }
    if (api->snapshot_count == SNAPSHOTS_KEPT) {
        k = LIST_FIRST(&api->snapshots, struct kept_snapshot, link);
        k->until_ms = 0;
        snapshots_expire(api, false);
    }
    k = mem_zalloc(sizeof *k);
    if (!k)
        return;
    k->snap = store_snapshot_ref(snap);
    k->until_ms = until;
    list_push_back(&api->snapshots, &k->link);
    api->snapshot_count++;
}

/* ---- tokens ---- */

static const char *token_make(struct api_request *r, int64_t revision, struct str start)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, TOKEN_BYTES);
    buf_printf(&text, "{\"v\":\"meta.k8s.io/v1\",\"rv\":%lld,\"start\":", (long long)revision);
    json_write_string(&text, start);
    buf_putc(&text, '}');
    char *token = text.failed ? NULL : arena_alloc(&r->arena, base64_encoded_size(buf_len(&text)));
    if (!token)
        return NULL;
    size_t n = base64url_encode(token, buf_str(&text).p, buf_len(&text));
    token[n] = 0;
    return token;
}

static int token_read(struct api_request *r, struct str token, int64_t *ret_revision,
                      struct str *ret_start)
{
    size_t n;
    struct json *j;
    char *text = token.n < TOKEN_BYTES ? arena_alloc(&r->arena, token.n / 4 * 3 + 3) : NULL;
    if (!text || base64url_decode(text, &n, token) < 0 ||
        json_parse(&r->arena, str_make(text, n), NULL, &j, NULL) < 0 ||
        !json_path_str(j, "start").n || str_find_byte(json_path_str(j, "start"), 0) >= 0)
        return fail_bad_request(r, "continue key is not valid");
    *ret_revision = json_path_i64(j, "rv", 0);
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
    const char *token = token_make(r, -1, start);
    if (!s || !token)
        return fail_memory(r);
    json_set_path(&r->arena, s, "metadata.continue", json_new_cstr(&r->arena, token));
    r->accept.form = FORM_OBJECT;
    reply_tree(r, 410, s);
    return -E_EXPIRED;
}

static int take_snapshot(struct api_request *r, int64_t revision, struct store_snapshot **ret)
{
    struct kept_snapshot *k = revision > 0 ? find_kept(r->api, revision) : NULL;
    if (k) {
        *ret = store_snapshot_ref(k->snap);
        return 0;
    }
    return revision > 0 ? store_snapshot_take_at(r->api->store, revision, ret) : store_snapshot_take(r->api->store, ret);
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
        if ((rc = token_read(r, continued, &revision, &start)) != 0)
            return rc;
        const char *from =
            arena_printf(&r->arena, STR_FMT STR_FMT, STR_ARG(l->prefix), STR_ARG(start));
        l->from = str_of(from);
        exact = revision;
    }
    rc = take_snapshot(r, exact, &l->snap);
    if (rc == -E_EXPIRED && continued.n)
        return fail_expired(r, start);
    if (rc == -E_EXPIRED)
        return fail_status(r, 410, "Expired", NULL,
                           "The resourceVersion for the provided list is too old.");
    return rc < 0 || !l->from.p ? fail_memory(r) : 0;
}

/* ---- the pieces ---- */

static void list_free(struct api_request *r)
{
    struct list_state *l = r->state;
    r->state = NULL;
    if (!l)
        return;
    store_snapshot_release(l->snap);
    buf_done(&l->out);
    mem_free(l);
}

/* First pass of a limited list: where the next chunk begins. */
static bool find_end(void *ctx, struct store_value *v)
{
    struct list_state *l = ctx;
    int matches = selection_matches(&l->selection, v);
    if (matches < 0)
        l->rc = matches;
    if (matches <= 0)
        return matches == 0;
    if (l->matched++ < l->limit)
        return true;
    struct str key = store_value_key(v);
    memcpy(l->resume_bytes, key.p, key.n);
    l->resume = str_make(l->resume_bytes, key.n);
    return false;
}

struct piece {
    struct api_request *r;
    struct list_state *l;
};

/* The walk goes on at the value, or behind it. */
static void stop_at(struct list_state *l, struct store_value *v, bool behind)
{
    struct str key = store_value_key(v);
    memcpy(l->resume_bytes, key.p, key.n);
    l->resume_bytes[key.n] = 0; /* the first key behind this one */
    l->from = str_make(l->resume_bytes, key.n + behind);
    l->whole = false;
}

static bool measure_item(void *ctx, struct store_value *v)
{
    struct piece *p = ctx;
    struct str item = STR("");
    int matches = selection_matches(&p->l->selection, v);
    p->l->rc = matches > 0 ? list_item_encode(p->r, v, &item) : matches;
    p->l->item_bytes += item.n;
    return p->l->rc == 0;
}

static bool write_item(void *ctx, struct store_value *v)
{
    struct piece *p = ctx;
    struct list_state *l = p->l;
    int matches = l->any ? selection_matches(&l->selection, v) : 1;
    if (matches > 0 && l->collects && !conversion_ready(p->r->resource, store_value_bytes(v))) {
        stop_at(l, v, false);
        l->stopped = true;
        return false;
    }
    if (matches > 0 && p->r->accept.media == MEDIA_PROTOBUF) {
        struct str item = STR("");
        matches = list_item_encode(p->r, v, &item);
        buf_append_str(&l->out, item);
    } else if (matches > 0 && l->passes_stored) {
        l->gone = reply_pass_stored(p->r, v, v->mod_revision, false) < 0;
        return !l->gone;
    } else if (matches > 0) {
        if (!l->first)
            buf_putc(&l->out, ',');
        l->first = false;
        matches = form_list_value(p->r, &l->out, v);
    }
    if (matches < 0) {
        l->rc = matches;
        return false;
    }
    /* The head waits for the first piece: it tells whether the answer is large. */
    size_t enough = p->r->head_sent ? PIECE_BYTES : REPLY_LARGE_BYTES;
    if (buf_len(&l->out) < enough || l->shaped || l->collects)
        return true;
    stop_at(l, v, true);
    return false;
}

/* ---- values that a webhook converts ---- */

struct unconverted {
    const struct list_state *l;
    struct store_value *values[CONVERSION_BATCH];
    size_t count;
};

static bool gather(void *ctx, struct store_value *v)
{
    struct unconverted *u = ctx;
    if (!u->l->any || selection_matches(&u->l->selection, v) > 0)
        u->values[u->count++] = v;
    return u->count < CONVERSION_BATCH;
}

static void pump(struct api_request *r);

/* What comes next is made ready. False: pump comes again, or the request was answered. */
static bool convert_next(struct api_request *r)
{
    struct list_state *l = r->state;
    struct unconverted u = {.l = l};
    l->stopped = false;
    store_snapshot_range(l->snap, l->from, l->to, gather, &u);
    return conversion_prepare(r, r->resource, u.values, u.count, pump, NULL) == 0;
}

static void finish_shaped(struct api_request *r, struct list_state *l)
{
    struct json *tree;
    struct json_options options = {.max_nodes = 16 * LIMIT_JSON_NODES};
    int rc =
        l->out.failed ? -E_NOMEM : json_parse(&r->work, buf_str(&l->out), &options, &tree, NULL);
    if (rc < 0 && !l->out.failed && r->accept.media == MEDIA_JSON) /* too large to be indented */
        reply_bytes(r, 200, reply_content_type(r), buf_str(&l->out));
    else if (rc < 0)
        fail_status(r, 413, "RequestEntityTooLarge", NULL,
                    "the list is too large for this format: use a limit");
    else
        reply_tree(r, 200, tree);
}

/* Sends pieces until the list ends or the caller has enough waiting. */
static void pump(struct api_request *r)
{
    struct list_state *l = r->state;
    while (!r->ended) {
        struct piece p = {r, l};
        l->whole = true;
        if (l->stopped && !convert_next(r))
            return;
        store_snapshot_range(l->snap, l->from, l->to, write_item, &p);
        if (l->gone) {
            request_gone(r);
            return;
        }
        if (l->rc < 0 || l->out.failed) {
            fail_memory(r);
            return;
        }
        if (l->stopped)
            continue;
        if (l->collects && r->accept.media == MEDIA_PROTOBUF) {
            protobuf_reply_list(r, &l->meta, buf_str(&l->out));
            return;
        }
        if (l->whole && r->accept.media == MEDIA_PROTOBUF)
            protobuf_encode_list_end(&l->out);
        else if (l->whole)
            buf_puts(&l->out, "]}\n");
        if (l->shaped) {
            finish_shaped(r, l);
            return;
        }
        if (l->collects) {
            reply_bytes(r, 200, reply_content_type(r), buf_str(&l->out));
            return;
        }
        if (!r->head_sent && !reply_head(r, 200, reply_content_type(r), l->whole ? -1 : REPLY_LENGTH_LARGE))
            return;
        int64_t waiting = r->ops->body(r->ctx, buf_str(&l->out));
        buf_clear(&l->out);
        if (waiting < 0)
            request_gone(r);
        else if (l->whole)
            request_end(r);
        else if (waiting > UNSENT_BYTES)
            return;
    }
}

static void drained(struct api_request *r)
{
    pump(r);
}

static int make_range(struct api_request *r, struct list_state *l)
{
    l->prefix = object_key(&r->arena, r->resource, r->url.ns, STR(""));
    char *to = l->prefix.p ? arena_strndup(&r->arena, l->prefix.p, l->prefix.n) : NULL;
    if (!to)
        return fail_memory(r);
    to[l->prefix.n - 1] = '/' + 1;
    l->from = l->prefix;
    l->to = str_make(to, l->prefix.n);
    bool cluster = !schema_resource_namespaced(r->resource);
    if (l->selection.key_name.n && (cluster || r->url.ns.n)) {
        /* One object: no need to walk past the others. */
        l->from = object_key(&r->arena, r->resource, r->url.ns, l->selection.key_name);
        char *end = l->from.p ? arena_strndup(&r->arena, l->from.p, l->from.n + 1) : NULL;
        if (!end)
            return fail_memory(r);
        end[l->from.n] = 0;
        l->to = str_make(end, l->from.n + 1);
    }
    return 0;
}

static int begin(struct api_request *r, struct list_state *l)
{
    const char *next = NULL;
    int64_t remaining = -1;
    /* Only a list of one chunk: a snapshot that is kept for the next serves other lists too. */
    node_pods_narrow(r->api, &l->selection, (size_t)l->limit, &l->snap);
    if (l->limit > 0) {
        store_snapshot_range(l->snap, l->from, l->to, find_end, l);
        if (l->rc < 0)
            return fail_memory(r);
    }
    if (l->resume.n) {
        struct str end = arena_str(&r->arena, l->resume);
        if (!end.p)
            return fail_memory(r);
        next = token_make(r, store_snapshot_revision(l->snap),
                          str_make(end.p + l->prefix.n, end.n - l->prefix.n));
        if (!next)
            return fail_memory(r);
        if (!l->any)
            remaining = (int64_t)store_snapshot_count(l->snap, end, l->to);
        l->to = end;
        keep_snapshot(r->api, l->snap, !url_param(&r->url, "continue").n);
    }
    l->meta = (struct list_meta){store_snapshot_revision(l->snap), next, remaining};
    if (r->accept.media == MEDIA_PROTOBUF && !l->collects) {
        struct piece p = {r, l};
        store_snapshot_range(l->snap, l->from, l->to, measure_item, &p);
        if (l->rc < 0 || protobuf_put_list_head(r, &l->out, &l->meta, l->item_bytes) < 0)
            return fail_memory(r);
    }
    if (r->accept.media != MEDIA_PROTOBUF &&
        form_list_head(r, &l->out, r->resource, l->meta.revision, next, remaining) < 0)
        return fail_memory(r);
    return 0;
}

void rest_list(struct api_request *r)
{
    struct list_state *l = mem_zalloc(sizeof *l);
    if (!l) {
        fail_memory(r);
        return;
    }
    r->state = l;
    r->on_cancel = list_free;
    l->first = true;
    l->shaped = r->accept.media == MEDIA_YAML || (r->accept.pretty && r->accept.media == MEDIA_JSON);
    if (selection_parse(r, &l->selection) != 0)
        return;
    l->collects = l->selection.converts || conversion_asks(r, r->resource);
    buf_init(&l->out,
             l->shaped || l->collects ? LIMIT_REQUEST_ARENA : 4 * LIMIT_OBJECT_BYTES);
    if (options_number(r, "limit", &l->limit) != 0)
        return;
    l->passes_stored = !l->collects && reply_takes_stored(r);
    l->any = selection_any(&l->selection);
    if (make_range(r, l) != 0 || open_snapshot(r, l) != 0 || begin(r, l) != 0)
        return;
    r->on_drained = drained;
    pump(r);
}
