/*
 * See oidc_keys.h. A fetch reads the discovery document (OpenID Connect Discovery 1.0, section 4),
 * then its jwks_uri. A fetch on demand skips the first step if the previous fetch succeeded.
 */
#include "controlplane/api/auth/oidc/oidc_keys.h"

#include "controlplane/api/auth/oidc/jwks.h"
#include "lib/base/backoff.h"
#include "lib/base/str_buffer.h"

enum {
    REFRESH_MS = 10 * 60 * 1000,
    MIN_RETRY_MS = 2000,
    MAX_RETRY_MS = 5 * 60 * 1000,
    TREE_BYTES = 32 * JWKS_MAX_BYTES,
};

struct oidc_keys {
    struct oidc_keys_options o;
    struct oidc_keys_status status;
    struct url_request *request;
    struct loop_timer timer;
    struct backoff backoff;
    int64_t not_before_ms; /* of the next fetch */
    int64_t discovered_ms;
    char jwks_uri[HTTP_URL_BYTES]; /* "": to be discovered */
};

static void finish(struct oidc_keys *k, int64_t next_ms)
{
    k->status.ended++;
    loop_timer_set(k->o.loop, &k->timer, next_ms);
    k->o.fetched(k->o.ctx);
}

static void fail(struct oidc_keys *k, const char *why, int64_t retry_after_ms)
{
    const char *what = k->jwks_uri[0] ? "key set" : "discovery document";
    const int64_t now_ms = loop_now_ms(k->o.loop);
    err_set(&k->status.failure, E_UNAVAILABLE, "%s of the OIDC issuer %s: %s", what, k->o.issuer,
            why);
    if (retry_after_ms > REFRESH_MS)
        retry_after_ms = REFRESH_MS;
    if (now_ms + retry_after_ms > k->not_before_ms)
        k->not_before_ms = now_ms + retry_after_ms;
    k->jwks_uri[0] = 0;
    const int64_t backoff_ms = backoff_next(&k->backoff, MIN_RETRY_MS, MAX_RETRY_MS);
    finish(k, retry_after_ms > backoff_ms ? retry_after_ms : backoff_ms);
}

static void get(struct oidc_keys *k, const char *url,
                void (*end)(void *ctx, const struct url_result *result))
{
    const struct http_header headers[] = {{STR("Accept"), STR("application/json, */*")},
                                          {STR("Cache-Control"), STR("no-cache")}};
    const struct url_request_options o = {.url = str_of(url),
                                          .headers = headers,
                                          .header_count = sizeof headers / sizeof *headers,
                                          .tls = k->o.tls,
                                          .redirects = URL_REDIRECTS_ANY_ORIGIN,
                                          .deadline_ms = OIDC_REQUEST_MS,
                                          .max_body_bytes = JWKS_MAX_BYTES,
                                          .end = end,
                                          .ctx = k};
    struct err err = {0};
    if (url_request_start(k->o.http, &o, &k->request, &err) < 0)
        fail(k, err.text, 0);
}

static bool succeeded(struct oidc_keys *k, const struct url_result *result)
{
    k->request = NULL;
    if (result->rc == 0 && result->status == 200)
        return true;
    fail(k, result->message, result->retry_after_ms);
    return false;
}

static void got_keys(void *ctx, const struct url_result *result)
{
    struct oidc_keys *k = ctx;
    struct err err = {0};
    if (!succeeded(k, result))
        return;
    if (oidc_set_keys(k->o.oidc, result->body, &err) < 0) {
        fail(k, err.text, 0);
        return;
    }
    err_clear(&k->status.failure);
    backoff_reset(&k->backoff);
    finish(k, REFRESH_MS);
}

/* False, and "" in ret_url, unless it is an https URL that fits. */
static bool read_url(const struct json *document, const char *member, char ret_url[HTTP_URL_BYTES])
{
    const struct str text = json_path_str(document, member);
    struct http_url url;
    const bool valid =
        http_url_parse(text, &url, NULL) == 0 && url.https && text.n < HTTP_URL_BYTES;
    STR_MUST_COPY(ret_url, HTTP_URL_BYTES, valid ? text : STR(""));
    return valid;
}

static int read_discovery(struct oidc_keys *k, struct str body, struct err *err)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *document;
    arena_init(&a, TREE_BYTES);
    int rc = json_parse(&a, body, NULL, &document, err);
    if (rc < 0)
        return err_wrap(err, rc, "not JSON");
    if (!str_is(json_path_str(document, "issuer"), k->o.issuer))
        return err_set(err, E_INVALID,
                       "it names the issuer \"%.200s\", which the configured URL must equal",
                       json_path_cstr(document, "issuer"));
    if (!read_url(document, "jwks_uri", k->jwks_uri))
        return err_set(err, E_INVALID, "its jwks_uri is not an https URL");
    read_url(document, "authorization_endpoint", k->status.authorization_endpoint);
    read_url(document, "token_endpoint", k->status.token_endpoint);
    k->discovered_ms = loop_now_ms(k->o.loop);
    return 0;
}

static void got_discovery(void *ctx, const struct url_result *result)
{
    struct oidc_keys *k = ctx;
    struct err err = {0};
    if (!succeeded(k, result))
        return;
    if (read_discovery(k, result->body, &err) < 0)
        fail(k, err.text, 0);
    else
        get(k, k->jwks_uri, got_keys);
}

static void begin(void *ctx)
{
    struct oidc_keys *k = ctx;
    const int64_t now_ms = loop_now_ms(k->o.loop);
    struct str issuer = str_of(k->o.issuer);
    char url[HTTP_URL_BYTES];
    k->status.started++;
    k->not_before_ms = now_ms + OIDC_MIN_FETCH_INTERVAL_MS;
    if (k->jwks_uri[0] && now_ms < k->discovered_ms + REFRESH_MS) {
        get(k, k->jwks_uri, got_keys);
        return;
    }
    k->jwks_uri[0] = 0;
    issuer.n -= str_ends(issuer, STR("/"));
    if (!str_format(url, sizeof url, STR_FMT "/.well-known/openid-configuration", STR_ARG(issuer)))
        url[0] = 0; /* which fails as an invalid URL */
    get(k, k->o.discovery_url[0] ? k->o.discovery_url : url, got_discovery);
}

bool oidc_keys_demand(struct oidc_keys *k)
{
    const int64_t wait_ms = k->not_before_ms - loop_now_ms(k->o.loop);
    if (k->request)
        return true;
    loop_timer_set(k->o.loop, &k->timer, wait_ms > 0 ? wait_ms : 0);
    return wait_ms <= OIDC_MIN_FETCH_INTERVAL_MS;
}

const struct oidc_keys_status *oidc_keys_status(const struct oidc_keys *k)
{
    return &k->status;
}

int oidc_keys_new(const struct oidc_keys_options *o, struct oidc_keys **ret_keys)
{
    struct oidc_keys *k = mem_zalloc(sizeof *k);
    if (!k)
        return -E_NOMEM;
    k->o = *o;
    loop_timer_init(&k->timer, begin, k);
    loop_timer_set(o->loop, &k->timer, 0);
    *ret_keys = k;
    return 0;
}

void oidc_keys_free(struct oidc_keys *k)
{
    if (!k)
        return;
    url_request_cancel(k->request);
    loop_timer_cancel(k->o.loop, &k->timer);
    mem_free(k);
}
