/* See registry.h. */
#include "kube/registry/registry.h"

#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/net/url.h"

void registry_init(struct registry *r, const struct registry_options *o)
{
    memset(r, 0, sizeof *r);
    r->o = *o;
    r->pause_ms = -1;
    r->own.origin = o->endpoint;
    buf_init(&r->own.authorization, PULL_TOKEN_BYTES + 64);
    buf_init(&r->foreign.authorization, PULL_TOKEN_BYTES + 64);
    buf_init(&r->error_body, PULL_TOKEN_BYTES);
}

static void revoke_grant(struct registry_grant *g)
{
    if (g->authorization.data)
        mem_wipe(g->authorization.data, g->authorization.cap);
    buf_done(&g->authorization);
}

void registry_done(struct registry *r)
{
    revoke_grant(&r->own);
    revoke_grant(&r->foreign);
    buf_done(&r->error_body);
}

/* ---- one request under way ---- */

struct under_way {
    struct registry *registry;
    const struct exchange *x;
    struct response *answer;
    struct url_request *request; /* NULL: it has ended */
    int rc;
    struct err err;
};

static void stop(struct under_way *w, int rc)
{
    url_request_cancel(w->request);
    w->request = NULL;
    w->rc = rc;
    loop_stop(w->registry->o.io->loop);
}

static bool for_sink(const struct under_way *w)
{
    return w->x->sink && (w->answer->status == 200 || w->answer->status == 206);
}

/* Of several challenges the one with a token is the one we can best answer. */
static struct str challenge(const struct http_head *head)
{
    struct str best = http_header_get(head, "www-authenticate");
    for (size_t i = 0; i < head->header_count; i++) {
        struct str value = head->headers[i].value;
        if (str_is(head->headers[i].name, "www-authenticate") && value.n >= 6 &&
            str_eq_nocase(str_make(value.p, 6), STR("bearer")))
            best = value;
    }
    return best;
}

static void on_head(void *ctx, const struct http_head *head, const struct url_result *result)
{
    struct under_way *w = ctx;
    struct response *a = w->answer;
    struct str type = http_header_get(head, "content-type");
    ptrdiff_t end = str_find_byte(type, ';');
    int rc = 0;
    w->registry->answered = true;
    a->status = head->status;
    a->url = *result->url;
    a->retry_after_ms = result->retry_after_ms;
    a->content_length = head->content_length;
    bool fit = str_copy(a->content_type, sizeof a->content_type,
                        str_trim(str_make(type.p, end < 0 ? type.n : (size_t)end)));
    fit &= str_copy(a->authenticate, sizeof a->authenticate, challenge(head));
    fit &= str_copy(a->digest, sizeof a->digest, http_header_get(head, "docker-content-digest"));
    fit &= str_copy(a->content_range, sizeof a->content_range, http_header_get(head, "content-range"));
    fit &= str_copy(a->link, sizeof a->link, http_header_get(head, "link"));
    if (!fit)
        rc = err_set(&w->err, E_SYNTAX, "a response header is too long");
    else if (for_sink(w) && w->x->sink->head)
        rc = w->x->sink->head(w->x->sink->ctx, a, &w->err);
    if (rc < 0)
        stop(w, rc);
}

static void on_body(void *ctx, struct str bytes)
{
    struct under_way *w = ctx;
    struct buf *other = &w->registry->error_body;
    int rc;
    if (for_sink(w)) {
        if ((rc = w->x->sink->body(w->x->sink->ctx, bytes, &w->err)) < 0)
            stop(w, rc);
    } else if (buf_len(other) + bytes.n < PULL_TOKEN_BYTES) {
        buf_append_str(other, bytes);
    } else if (w->answer->status == 200) {
        stop(w, err_set(&w->err, E_TOO_LARGE, "the response exceeds %d bytes", PULL_TOKEN_BYTES));
    } else {
        stop(w, 0); /* the status says enough */
    }
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct under_way *w = ctx;
    const bool redirected = !http_url_same_origin(result->url, w->x->url);
    char host[HTTP_HOST_BYTES + 16];
    const char *message = result->message;
    http_url_host(w->x->url, host);
    size_t n = strlen(host);
    if (strncmp(message, host, n) == 0 && strncmp(message + n, ": ", 2) == 0)
        message += n + 2; /* the callers name it */
    w->registry->answered |= result->status || redirected;
    if (result->rc < 0)
        err_set(&w->err, -result->rc, "%s%s", redirected ? "after a redirect: " : "", message);
    stop(w, result->rc);
}

static bool allow_local(void *ctx, const struct http_url *url)
{
    struct registry *r = ((struct under_way *)ctx)->registry;
    r->local |= http_url_same_origin(url, &r->o.endpoint);
    return r->local || (r->o.configured && r->o.configured(r->o.ctx, url));
}

static size_t put_headers(const struct exchange *x, char range[48], struct http_header out[4])
{
    size_t n = 0;
    if (x->sink && x->sink->accept)
        out[n++] = (struct http_header){STR("Accept"), str_of(x->sink->accept)};
    if (x->authorization)
        out[n++] = (struct http_header){STR("Authorization"), str_of(x->authorization)};
    if (x->content_type)
        out[n++] = (struct http_header){STR("Content-Type"), str_of(x->content_type)};
    if (x->sink && x->sink->from) {
        snprintf(range, 48, "bytes=%llu-", (unsigned long long)x->sink->from);
        out[n++] = (struct http_header){STR("Range"), str_of(range)};
    }
    return n;
}

int registry_exchange(struct registry *r, const struct exchange *x, struct response *ret_response,
                      struct err *err)
{
    const struct pull_io *io = r->o.io;
    struct under_way w = {.registry = r, .x = x, .answer = ret_response};
    char host[HTTP_HOST_BYTES + 16], url[sizeof host + HTTP_URL_BYTES + 8], range[48];
    struct http_header headers[4];
    http_url_host(x->url, host);
    STR_MUST_FORMAT(url, sizeof url, "%s://%s%s", x->url->https ? "https" : "http", host, x->url->target);
    struct url_request_options o = {.method = x->method,
                                    .url = str_of(url),
                                    .headers = headers,
                                    .header_count = put_headers(x, range, headers),
                                    .body = x->content,
                                    .tls = r->o.tls,
                                    .direct = r->o.direct,
                                    .idempotent = true,
                                    .redirects = URL_REDIRECTS_ANY_ORIGIN,
                                    .redirect_to_http = r->o.to_http,
                                    .allow_local = allow_local,
                                    .stall_ms = io->stall_ms,
                                    .on_head = on_head,
                                    .on_body = on_body,
                                    .end = on_end,
                                    .ctx = &w};
    if (x->sink && x->sink->patient)
        o.response_ms = io->patience_ms ? io->patience_ms : PULL_PATIENCE_MS;
    ret_response->status = 0;
    buf_clear(&r->error_body);
    int rc = url_request_start(io->urls, &o, &w.request, err);
    if (rc == 0 && (rc = loop_run(io->loop)) < 0)
        err_set(err, -rc, "event loop: %s", err_text(rc));
    url_request_cancel(w.request);
    return rc == 0 && w.rc < 0 ? err_set(err, -w.rc, "%s", w.err.text) : rc;
}

static bool is_busy(int status)
{
    return status == 408 || status == 425 || status == 429 || status == 500 || (status >= 502 && status <= 504);
}

int registry_refusal(struct registry *r, const struct response *a, struct err *err)
{
    static const struct { int status, code; const char *text; } known[] = {
        {401, E_UNAUTHORIZED, "unauthorized"}, {403, E_FORBIDDEN, "denied"}, {404, E_NOT_FOUND, "not found"},
        {408, E_TIMEOUT, "the registry timed out"}, {429, E_TOO_MANY, "too many requests"},
    };
    struct arena memory CLEANUP_ARENA;
    struct json *o = NULL;
    int status = a->status;
    int code = status >= 500 ? E_UNAVAILABLE : E_BAD_REQUEST;
    const char *text = NULL;
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (known[i].status == status) {
            code = known[i].code;
            text = known[i].text;
        }
    r->pause_ms = !is_busy(status) ? -1 : a->retry_after_ms < 0 ? 0 : a->retry_after_ms;
    arena_init(&memory, 1024 * 1024);
    if (json_parse(&memory, buf_str(&r->error_body), NULL, &o, NULL) == 0) {
        struct str message = json_path_str(json_at(json_get(o, "errors"), 0), "message");
        if (message.n)
            return err_set(err, code, "%.*s", (int)(message.n < 300 ? message.n : 300), message.p);
    }
    if (status == 403 && !r->o.endpoint.https)
        return err_set(err, code, "denied (HTTP 403) by the registry, or by an HTTP proxy if one is used");
    if (text)
        return err_set(err, code, "%s", text);
    return err_set(err, code, "unexpected HTTP status %d", status);
}

static int request_url(const struct registry *r, const char *path, struct http_url *ret_url, struct err *err)
{
    struct str prefix = str_of(r->o.endpoint.target);
    while (prefix.n && prefix.p[prefix.n - 1] == '/')
        prefix.n--;
    if (str_starts(str_of(path), STR("/v2/")) && (str_ends(prefix, STR("/v2")) || str_find(prefix, STR("/v2/")) >= 0))
        path += strlen("/v2");
    *ret_url = r->o.endpoint;
    struct buf target CLEANUP_BUF = {0};
    buf_init(&target, sizeof ret_url->target - 1);
    buf_printf(&target, STR_FMT "%s", STR_ARG(prefix), path);
    if (r->o.mirrors) {
        buf_puts(&target, strchr(path, '?') ? "&ns=" : "?ns=");
        url_encode(&target, str_of(r->o.mirrors));
    }
    if (target.failed)
        return err_set(err, E_LIMIT, "the request's path is too long");
    if (!str_copy(ret_url->target, sizeof ret_url->target, buf_str(&target)))
        return err_set(err, E_LIMIT, "the request's path is too long");
    return 0;
}

static const char *authorization(struct registry *r, const struct http_url *url)
{
    struct registry_grant *g = http_url_same_origin(url, &r->own.origin) ? &r->own : &r->foreign;
    return buf_len(&g->authorization) && http_url_same_origin(url, &g->origin) ? buf_cstr(&g->authorization) : NULL;
}

/* Prepares to repeat a request at a->url, which has responded with 401. *challenged has a bit for each
 * grant that was renewed already. 1: there is nothing left to try. */
static int meet_challenge(struct registry *r, const struct response *a, bool sent_grant, unsigned *challenged,
                          struct err *err)
{
    static const struct pull_login anonymous = {0};
    const bool own = http_url_same_origin(&a->url, &r->own.origin);
    if (!sent_grant && authorization(r, &a->url))
        return 0; /* the redirect has dropped it */
    if (*challenged & 1u << own)
        return 1;
    *challenged |= 1u << own;
    if (own)
        return registry_authenticate(r, a->authenticate, &r->o.login, &r->own, err);
    revoke_grant(&r->foreign);
    r->foreign.origin = a->url;
    return registry_authenticate(r, a->authenticate, &anonymous, &r->foreign, err);
}

int registry_get(struct registry *r, const struct registry_request *q, struct err *err)
{
    enum { MAX_EXCHANGES = 5 };
    struct response *a CLEANUP_FREE = mem_alloc(sizeof *a);
    struct http_url *url CLEANUP_FREE = mem_alloc(sizeof *url);
    unsigned challenged = 0;
    if (!a || !url)
        return err_set(err, E_NOMEM, "out of memory");
    r->pause_ms = -1;
    int rc = request_url(r, q->path, url, err);
    for (unsigned i = 1; rc == 0; i++) {
        const struct exchange x = {.method = q->method, .url = url, .authorization = authorization(r, url), .sink = q};
        rc = registry_exchange(r, &x, a, err);
        if (rc < 0 || a->status == 200 || a->status == 206)
            return rc;
        const bool sent_grant = x.authorization && http_url_same_origin(url, &a->url);
        rc = a->status == 401 && i < MAX_EXCHANGES ? meet_challenge(r, a, sent_grant, &challenged, err) : 1;
        *url = a->url;
    }
    return rc < 0 ? rc : registry_refusal(r, a, err);
}
