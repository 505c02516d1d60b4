/* See node_writer.h. */
#include "kube/client/node_writer.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"

enum {
    RETRY_FIRST_MS = 200,
    RETRY_MAX_MS = 7 * 1000,
    QUIET_FAILURES = 6,
    LOG_AGAIN_MS = 5 * 60 * 1000,
    SAME_PATCH_MS = 1000,
    /* A restored datastore may have lower revisions. After this time, a write shows which. */
    CACHE_WAIT_MS = 10 * 1000,
    /* A server that takes longer makes room for another before the node's lease ends. */
    TIMEOUT_MS = 10 * 1000,
    SLOW_WEBHOOK_TIMEOUT_MS = 35 * 1000,
};

static struct loop *loop_of(const struct node_writer *w)
{
    return w->o.client->loop;
}

static int64_t revision_of(const struct json *node)
{
    int64_t revision;
    return str_to_i64(json_path_str(node, "metadata.resourceVersion"), &revision) == 0 ? revision
                                                                                       : 0;
}

/* Whether a merge patch would leave `stored` as it is, apart from empty objects. */
static bool agrees(const struct json *stored, const struct json *patch)
{
    if (json_absent(patch))
        return json_absent(stored);
    if (!json_is(patch, JSON_OBJECT))
        return json_equal(stored, patch);
    for (const struct json *m = json_first(patch); m; m = m->next)
        if (!agrees(json_get_str(stored, m->key), m))
            return false;
    return true;
}

/* ---- results ---- */

static void succeed(struct node_writer *w)
{
    backoff_reset(&w->backoff);
    w->logged_hash = 0;
}

static void fail(struct node_writer *w, bool refused, const char *why)
{
    const int64_t now_ms = loop_now_ms(loop_of(w));
    const uint64_t hash = str_hash(str_of(why));
    const bool is_news = hash != w->logged_hash || now_ms - w->logged_ms >= LOG_AGAIN_MS;
    if (is_news && (refused || w->backoff.failures >= QUIET_FAILURES)) {
        log_warn("cannot write the Node's %s: %s", w->o.subject, why);
        w->logged_hash = hash;
        w->logged_ms = now_ms;
    }
    w->backing_off = true;
    loop_timer_set(loop_of(w), &w->timer,
                   backoff_next_exact(&w->backoff, w->o.retry_first_ms, w->o.retry_max_ms));
}

/* 500 is also the response when a webhook cannot be reached. */
static bool is_refusal(int status)
{
    return status == 400 || status == 403 || status == 413 || status == 422 || status == 500;
}

static void take_synced(struct node_writer *w, struct str body)
{
    CLEANUP_ARENA struct arena a;
    struct json *node, *patch;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    w->uncertain = json_parse(&a, body, NULL, &node, NULL) < 0 || !revision_of(node) ||
                   json_parse(&a, str_of(w->patch), NULL, &patch, NULL) < 0;
    if (w->uncertain) {
        fail(w, false, "the response cannot be read");
        return;
    }
    w->written_revision = revision_of(node);
    w->written_ms = loop_now_ms(loop_of(w));
    if (agrees(node, patch))
        succeed(w);
    else
        fail(w, true, "the API server stored another value; check the mutating webhooks of Nodes");
}

static void take_written(struct node_writer *w, const struct client_reply *r)
{
    if (r->rc < 0) {
        w->uncertain |= r->status < 400 || r->status >= 500;
        fail(w, is_refusal(r->status), r->message);
        mem_free(w->patch);
        w->patch = NULL;
    } else if (w->patch) {
        take_synced(w, r->body);
    } else {
        w->uncertain = false;
        succeed(w);
    }
}

static void responded(void *ctx, const struct client_reply *r)
{
    struct node_writer *w = ctx;
    w->call = NULL;
    if (!w->reading)
        take_written(w, r);
    else if (r->rc < 0 && r->rc != -E_NOT_FOUND)
        fail(w, false, r->message);
    if (w->postponed)
        node_writer_wake(w);
    w->postponed = false;
    if (w->done)
        w->done(w->o.ctx, r);
}

/* ---- requests ---- */

static struct client_request request_for(const struct node_writer *w, struct arena *a,
                                         enum node_request request, const struct json *body)
{
    if (request == NODE_CREATE)
        return (struct client_request){.method = "POST", .path = "/api/v1/nodes"};
    const bool of_status = json_get(body, "status");
    const char *path =
        client_path(a, NULL, "v1", NULL, "nodes", w->o.node_name, of_status ? "status" : NULL);
    if (request == NODE_GET)
        return (struct client_request){.method = "GET", .path = path};
    return (struct client_request){.method = "PATCH",
                                   .path = path,
                                   .content_type = of_status
                                                       ? "application/strategic-merge-patch+json"
                                                       : "application/merge-patch+json"};
}

static void abandon(struct node_writer *w)
{
    if (w->call) {
        client_cancel(w->o.client, w->call);
        w->uncertain |= !w->reading;
    }
    loop_timer_cancel(loop_of(w), &w->timer);
    mem_free(w->patch);
    w->call = NULL;
    w->patch = NULL;
    w->backing_off = false;
}

static int start(struct node_writer *w, const struct client_request *r, bool out_of_memory,
                 client_reply_fn *done)
{
    w->reading = cstr_eq(r->method, "GET");
    w->done = done;
    const int rc = out_of_memory ? -E_NOMEM : client_do(w->o.client, r, responded, w, &w->call);
    if (rc < 0) {
        mem_free(w->patch);
        w->patch = NULL;
        fail(w, false, err_text(rc));
    }
    return rc;
}

int node_writer_send(struct node_writer *w, struct arena *a, enum node_request request,
                     const struct json *body, client_reply_fn *done)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    if (body)
        json_write(&text, body);
    struct client_request r = request_for(w, a, request, body);
    r.body = buf_str(&text);
    r.timeout_ms = TIMEOUT_MS;
    abandon(w);
    return start(w, &r, a->failed || text.failed, done);
}

/* How long a patch has to wait because it repeats the last write. */
static int64_t repeat_wait_ms(const struct node_writer *w, struct str patch, int64_t revision)
{
    if (w->uncertain || !w->patch || !str_is(patch, w->patch))
        return 0;
    const int64_t pause_ms = revision < w->written_revision ? CACHE_WAIT_MS : SAME_PATCH_MS;
    return w->written_ms + pause_ms - loop_now_ms(loop_of(w));
}

void node_writer_sync(struct node_writer *w, struct arena *a, const struct json *node,
                      const struct json *patch, client_reply_fn *done)
{
    w->postponed = w->call != NULL;
    if (w->call || w->backing_off || (!node && !a->failed))
        return;
    if (!a->failed && node_writer_is_current(w, revision_of(node)) && agrees(node, patch)) {
        succeed(w);
        return;
    }
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    json_write(&text, patch);
    const int64_t wait_ms = repeat_wait_ms(w, buf_str(&text), revision_of(node));
    if (wait_ms > 0) {
        loop_timer_set(loop_of(w), &w->timer, wait_ms);
        return;
    }
    struct client_request r = request_for(w, a, NODE_PATCH, patch);
    r.body = buf_str(&text);
    r.timeout_ms = w->uncertain ? SLOW_WEBHOOK_TIMEOUT_MS : TIMEOUT_MS;
    abandon(w);
    w->patch = mem_strdup(buf_cstr(&text));
    start(w, &r, a->failed || text.failed || !w->patch, done);
}

void node_writer_wake(struct node_writer *w)
{
    if (!w->backing_off)
        loop_timer_set(loop_of(w), &w->timer, 0);
}

bool node_writer_is_pending(const struct node_writer *w)
{
    return w->call != NULL;
}

bool node_writer_is_failing(const struct node_writer *w)
{
    return w->backoff.failures > 0;
}

bool node_writer_is_current(const struct node_writer *w, int64_t revision)
{
    return !w->call && !w->uncertain && revision >= w->written_revision;
}

struct json *node_annotation_patch(struct arena *a, const char *name, struct str value)
{
    struct json *patch = json_new(a, JSON_OBJECT);
    json_set(a, json_object_at(a, json_object_at(a, patch, "metadata"), "annotations"), name,
             value.n ? json_new_str(a, value) : json_new(a, JSON_NULL));
    return patch;
}

/* ---- life ---- */

static void timer_due(void *ctx)
{
    struct node_writer *w = ctx;
    w->backing_off = false;
    if (w->o.ready)
        w->o.ready(w->o.ctx);
}

void node_writer_init(struct node_writer *w, const struct node_writer_options *options)
{
    *w = (struct node_writer){.o = *options};
    if (!w->o.retry_first_ms)
        w->o.retry_first_ms = RETRY_FIRST_MS;
    if (!w->o.retry_max_ms)
        w->o.retry_max_ms = RETRY_MAX_MS;
    loop_timer_init(&w->timer, timer_due, w);
}

void node_writer_done(struct node_writer *w)
{
    if (w->o.client)
        abandon(w);
}
