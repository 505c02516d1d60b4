/* See review.h. A request's reviews are sent one after the other. */
#include "controlplane/api/auth/webhook/review.h"

#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "lib/codec/json_format.h"

enum {
    CALL_BYTES = 128 * 1024, /* what a connection counts as in the pool */
    REVIEWS_BYTES = 8 * 1024 * 1024,
    MAX_RETRIES = 4,
};

struct review {
    struct list link; /* while it is queued */
    struct auth_webhook *webhook;
    uint8_t digest[SHA256_BYTES];
    struct str body, status;
    const char *failure;
};

struct auth_reviews {
    struct arena arena;
    struct map by_digest;
    struct list queue;
    bool over_limit;
    struct share_claim memory;
    struct loop_task step;
    struct url_request *call;              /* for the first of the queue */
    void (*resume)(struct api_request *r); /* NULL: it does not wait */
};

void auth_reviews_release(struct api_request *r)
{
    struct auth_reviews *all = r->reviews;
    if (!all)
        return;
    r->reviews = NULL;
    url_request_cancel(all->call);
    loop_task_cancel(&all->step);
    share_release(&all->memory);
    map_done(&all->by_digest, NULL);
    arena_done(&all->arena);
    mem_free(all);
}

/* ---- calls ---- */

static bool is_unset_or(const struct json *response, const char *key, const char *text)
{
    return !json_path_str(response, key).n || str_is(json_path_str(response, key), text);
}

static bool is_flag(const struct json *j)
{
    return json_absent(j) || json_is(j, JSON_BOOL);
}

static int take_response(struct api_request *r, struct review *v, struct str body, struct err *err)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    CLEANUP_BUF struct buf text;
    struct auth_webhook *h = v->webhook;
    struct json *response = NULL;
    buf_init(&text, REVIEWS_BYTES);
    const int rc = json_parse(&a, body, NULL, &response, NULL);
    const struct json *status = json_get(response, "status");
    if (rc < 0 || !json_is(response, JSON_OBJECT) || !is_unset_or(response, "kind", h->kind) ||
        !is_unset_or(response, "apiVersion", h->api_version) ||
        !(json_absent(status) || json_is(status, JSON_OBJECT)) ||
        !is_flag(json_get(status, h->verdict)) || !is_flag(json_get(status, "denied"))) {
        r->reviews->arena.failed |= a.failed;
        return err_set(err, E_SYNTAX, "its response is not a %s of %s", h->kind, h->api_version);
    }
    json_write(&text, status);
    r->reviews->arena.failed |= text.failed;
    v->status = arena_str(&r->reviews->arena, buf_str(&text));
    const int64_t ttl_ms =
        json_path_bool(status, h->verdict, false) ? h->accepted_ttl_ms : h->refused_ttl_ms;
    if (ttl_ms && !text.failed)
        review_cache_put(&h->cache, v->digest, buf_str(&text), loop_now_ms(r->api->loop) + ttl_ms);
    return 0;
}

static void finish(struct api_request *r, struct review *v, const char *failure)
{
    const char *name = v->webhook->name;
    list_remove(&v->link);
    if (failure) {
        v->failure = arena_strdup(&r->reviews->arena, failure);
        api_problem_set(r->api, name, API_WARNING, "%s failed: %s; check it, and api.auth_webhooks",
                        name, failure);
    } else {
        api_problem_clear(r->api, name);
    }
    loop_defer(r->api->loop, &r->reviews->step);
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct api_request *r = ctx;
    struct review *v = LIST_OF(r->reviews->queue.next, struct review, link);
    struct err err = {0};
    r->reviews->call = NULL;
    if (result->rc < 0 || result->status / 100 != 2)
        finish(r, v, result->message);
    else
        finish(r, v, take_response(r, v, result->body, &err) < 0 ? err.text : NULL);
}

static int start_call(struct api_request *r, const struct review *v, struct err *err)
{
    struct auth_webhook *h = v->webhook;
    const struct webhook_kubeconfig *k = &h->kubeconfig;
    const struct http_header headers[] = {{STR("Content-Type"), STR("application/json")},
                                          {STR("Accept"), STR("application/json")},
                                          {STR("Authorization"), str_of(k->authorization)}};
    const int rc = h->tls ? 0 : url_tls_new(r->api->http, &k->tls, &h->tls, err);
    const struct url_request_options o = {.method = "POST",
                                          .url = k->url,
                                          .headers = headers,
                                          .header_count = k->authorization ? 3 : 2,
                                          .body = v->body,
                                          .tls = h->tls,
                                          .server_name = k->server_name,
                                          .idempotent = true,
                                          .max_retries = MAX_RETRIES,
                                          .deadline_ms = h->timeout_ms,
                                          .max_body_bytes = REVIEW_RESPONSE_BYTES +
                                                            v->body.n, /* which many echo */
                                          .end = on_end,
                                          .ctx = r};
    return rc < 0 ? rc : url_request_start(r->api->http, &o, &r->reviews->call, err);
}

static void step(void *ctx)
{
    struct api_request *r = ctx;
    struct auth_reviews *all = r->reviews;
    struct review *v = LIST_FIRST(&all->queue, struct review, link);
    void (*resume)(struct api_request *r) = all->resume;
    struct err err = {0};
    if (v) {
        if (start_call(r, v, &err) < 0)
            finish(r, v, err.text);
        return;
    }
    all->resume = NULL;
    share_release(&all->memory);
    request_enter(r);
    resume(r);
    request_leave(r);
}

bool auth_reviews_pending(const struct api_request *r)
{
    const struct auth_reviews *all = r->reviews;
    return all && (!list_empty(&all->queue) || all->over_limit);
}

int auth_reviews_wait(struct api_request *r, void (*resume)(struct api_request *r))
{
    struct auth_reviews *all = r->reviews;
    ASSERT(resume && auth_reviews_pending(r));
    if (all->resume)
        return REQUEST_WAITS;
    const size_t bytes = CALL_BYTES + r->body.n + all->arena.used_bytes;
    const int rc = all->over_limit ? -E_LIMIT
                                   : client_pool_take(&r->api->pools[API_POOL_OIDC_BYTES],
                                                      r->holder.text, bytes, &all->memory);
    if (rc < 0) {
        auth_reviews_release(r);
        return rc;
    }
    all->resume = resume;
    loop_defer(r->api->loop, &all->step);
    return REQUEST_WAITS;
}

/* ---- results ---- */

static int enqueue(struct api_request *r, const struct review *wanted)
{
    struct auth_reviews *all = r->reviews;
    if (!all) {
        if (!(all = r->reviews = mem_zalloc(sizeof *all)))
            return -E_NOMEM;
        arena_init(&all->arena, REVIEWS_BYTES);
        list_init(&all->queue);
        loop_task_init(&all->step, step, r);
    }
    all->over_limit = all->by_digest.count == MAX_REVIEWS;
    if (all->over_limit)
        return -E_AGAIN;
    struct review *v = arena_alloc(&all->arena, sizeof *v);
    const struct str body = arena_str(&all->arena, wanted->body);
    if (!v || !body.p ||
        map_set(&all->by_digest, str_make(wanted->digest, SHA256_BYTES), v, NULL) < 0)
        return -E_NOMEM;
    *v = *wanted;
    v->body = body;
    list_push_back(&all->queue, &v->link);
    return -E_AGAIN;
}

int auth_review(struct api_request *r, struct arena *a, struct auth_webhook *h,
                const struct json *spec, struct json **ret_status, struct err *err)
{
    CLEANUP_BUF struct buf body;
    struct sha256 hash;
    buf_init(&body, REVIEWS_BYTES);
    json_format(&body, "{\"kind\":\"%s\",\"apiVersion\":\"%s\",\"metadata\":{},\"spec\":", h->kind,
                h->api_version);
    json_write(&body, spec);
    buf_puts(&body, ",\"status\":{}}");
    if (body.failed || a->failed || r->ended || (r->reviews && r->reviews->arena.failed))
        return -E_NOMEM;
    struct review wanted = {.webhook = h, .body = buf_str(&body)};
    sha256_init(&hash);
    sha256_update(&hash, h->name, strlen(h->name));
    sha256_update(&hash, wanted.body.p, wanted.body.n);
    sha256_final(&hash, wanted.digest);
    const struct review *v =
        r->reviews ? map_get(&r->reviews->by_digest, str_make(wanted.digest, SHA256_BYTES)) : NULL;
    if (v && v->failure)
        return err_set(err, E_UNAVAILABLE, "%s failed: %s", h->name, v->failure);
    const struct str status =
        v ? v->status : review_cache_get(&h->cache, wanted.digest, loop_now_ms(r->api->loop));
    if (!status.n)
        return v ? -E_AGAIN : enqueue(r, &wanted);
    return json_parse(a, status, NULL, ret_status, NULL) < 0 ? -E_NOMEM : 0;
}
