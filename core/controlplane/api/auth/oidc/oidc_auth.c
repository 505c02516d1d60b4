/*
 * See oidc_auth.h. After each wait the token is verified from the start. It is refused for its key
 * only after a fetch has failed, or after one that began later than the request: a fetch that was
 * already in progress may have missed the key.
 */
#include "controlplane/api/auth/oidc/oidc_auth.h"

#include "controlplane/api/auth/oidc/oidc_keys.h"
#include "controlplane/api/auth/signing/key_registry.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/log.h"
#include "lib/codec/jwt.h"

enum {
    REQUEST_BYTES = 16 * 1024, /* besides the token and the body */
    LOG_INTERVAL_MS = 10 * 1000,
    /* Anybody can cause a request for tokens, and an issuer that bans this server's address for too
     * many would stop the fetches of its keys too. */
    LOGINS_AT_ONCE = 20,
    LOGIN_INTERVAL_MS = 1000,
};

struct oidc_issuer {
    struct api *api;
    const char *url; /* also the key of its problem */
    struct oidc *oidc;
    struct url_tls *tls;
    struct oidc_keys *keys;
    struct list waiting; /* for keys */
};

struct oidc_auth {
    struct api *api;
    int64_t next_log_ms;
    int64_t logins_paid_ms; /* each request for tokens moves it ahead by LOGIN_INTERVAL_MS */
    size_t count;
    struct oidc_issuer issuers[];
};

struct oidc_wait { /* in the request's arena */
    struct list link;
    struct api_request *request;
    void (*resume)(struct api_request *r);
    struct share_claim memory;
    uint64_t fetch;            /* the number of the first fetch that began after the request */
    struct url_request *claim; /* for the distributed claim, or for tokens */
    void (*got_tokens)(struct api_request *r, const struct url_result *result);
    struct str distributed;
    struct err failure; /* of the fetch that it waited for */
};

void oidc_auth_release(struct api_request *r)
{
    struct oidc_wait *w = r->oidc_wait;
    if (!w)
        return;
    r->oidc_wait = NULL;
    share_release(&w->memory);
    list_remove(&w->link);
    url_request_cancel(w->claim);
}

static void resume(struct oidc_wait *w)
{
    struct api_request *r = w->request;
    request_enter(r);
    w->resume(r);
    request_leave(r);
}

static void keys_fetched(void *ctx)
{
    struct oidc_issuer *issuer = ctx;
    const struct err failure = oidc_keys_status(issuer->keys)->failure;
    struct list due;
    struct oidc_wait *w;
    if (failure.code)
        api_problem_set(issuer->api, issuer->url, API_WARNING,
                        "%s; check the issuer, and api.authentication or api.oidc", failure.text);
    else
        api_problem_clear(issuer->api, issuer->url);
    list_init(&due);
    while ((w = LIST_FIRST(&issuer->waiting, struct oidc_wait, link))) {
        list_remove(&w->link);
        list_push_back(&due, &w->link);
    }
    while ((w = LIST_FIRST(&due, struct oidc_wait, link))) {
        list_remove(&w->link);
        w->failure = failure;
        resume(w);
    }
}

static int begin_wait(struct oidc_issuer *issuer, struct api_request *r,
                      const struct token_query *q, struct err *err)
{
    struct client_pool *pool = &r->api->pools[API_POOL_OIDC_BYTES];
    char text[CLIENT_POOL_MESSAGE_BYTES];
    const size_t bytes = REQUEST_BYTES + 8 * q->token.n + r->body.n;
    if (r->oidc_wait)
        return 0;
    struct oidc_wait *w = arena_alloc(&r->arena, sizeof *w);
    if (!w)
        return err_set(err, E_NOMEM, "out of memory");
    *w = (struct oidc_wait){
        .request = r, .resume = q->resume, .fetch = oidc_keys_status(issuer->keys)->started + 1};
    list_init(&w->link);
    const int rc = client_pool_take(pool, r->holder.text, bytes, &w->memory);
    if (rc < 0)
        return err_set(err, -rc, "%s", client_pool_refusal(pool, r->holder.text, text));
    r->oidc_wait = w;
    return 0;
}

/* err has the reason for which the present keys refuse the token. */
static int wait_for_keys(struct oidc_issuer *issuer, struct api_request *r,
                         const struct token_query *q, struct err *err)
{
    const struct oidc_keys_status *status = oidc_keys_status(issuer->keys);
    if (r->oidc_wait && status->ended >= r->oidc_wait->fetch)
        return -E_UNAUTHORIZED;
    if (!oidc_keys_demand(issuer->keys))
        return err_set(err, E_UNAUTHORIZED, "%s", status->failure.text);
    int rc = begin_wait(issuer, r, q, err);
    if (rc < 0)
        return rc;
    list_push_back(&issuer->waiting, &r->oidc_wait->link);
    return REQUEST_WAITS;
}

static int claim_failed(struct err *err, const char *why)
{
    return err_set(err, E_UNAUTHORIZED,
                   "the token's groups are a distributed claim that cannot be fetched: %.250s. "
                   "Configure the issuer to list the groups in the token; Entra ID lists at most "
                   "200, so assign groups to the application",
                   why);
}

static void got_claim(void *ctx, const struct url_result *result)
{
    struct oidc_wait *w = ctx;
    w->claim = NULL;
    if (result->rc < 0 || result->status != 200)
        claim_failed(&w->failure, result->message);
    else if (!(w->distributed = arena_str(&w->request->arena, result->body)).p)
        err_set(&w->failure, E_NOMEM, "out of memory");
    resume(w);
}

static int wait_for_claim(struct oidc_issuer *issuer, struct api_request *r,
                          const struct token_query *q, const struct oidc_check *check,
                          struct err *err)
{
    const struct http_header authorization = {
        STR("Authorization"),
        str_of(arena_printf(q->arena, "Bearer " STR_FMT, STR_ARG(check->access_token)))};
    struct err why = {0};
    if (!str_starts(check->endpoint, STR("https://")))
        return claim_failed(err, "its endpoint is not an https URL");
    int rc =
        q->arena->failed ? err_set(err, E_NOMEM, "out of memory") : begin_wait(issuer, r, q, err);
    if (rc < 0)
        return rc;
    const struct url_request_options o = {.url = check->endpoint,
                                          .headers = &authorization,
                                          .header_count = check->access_token.n > 0,
                                          .tls = issuer->tls,
                                          .redirects = URL_REDIRECTS_ANY_ORIGIN,
                                          .deadline_ms = OIDC_REQUEST_MS,
                                          .max_body_bytes = JWT_MOST,
                                          .end = got_claim,
                                          .ctx = r->oidc_wait};
    if (url_request_start(r->api->http, &o, &r->oidc_wait->claim, &why) < 0)
        return claim_failed(err, why.text);
    return REQUEST_WAITS;
}

static struct oidc_issuer *issuer_at(struct oidc_auth *auth, struct str url)
{
    for (size_t i = 0; i < auth->count; i++)
        if (str_is(url, auth->issuers[i].url))
            return &auth->issuers[i];
    return NULL;
}

const struct oidc_keys_status *oidc_auth_status(struct oidc_auth *auth, struct str url)
{
    const struct oidc_issuer *issuer = issuer_at(auth, url);
    return issuer ? oidc_keys_status(issuer->keys) : NULL;
}

static void log_rarely(struct oidc_auth *auth, const char *what, const char *why)
{
    const int64_t now_ms = loop_now_ms(auth->api->loop);
    if (now_ms < auth->next_log_ms)
        return;
    auth->next_log_ms = now_ms + LOG_INTERVAL_MS;
    log_warn("OIDC %s: %s", what, why);
}

/* The reason can name a proxy, so an anonymous caller does not get it. */
static void fail_unreachable(struct api_request *r, const char *why)
{
    log_rarely(r->api->oidc, "login failed", why);
    fail_status(r, 502, "BadGateway", NULL, "the OIDC issuer cannot be reached: see the log of %s",
                r->api->node_name);
}

static bool admit_login(struct oidc_auth *auth)
{
    const int64_t now_ms = loop_now_ms(auth->api->loop);
    if (auth->logins_paid_ms < now_ms)
        auth->logins_paid_ms = now_ms;
    if (auth->logins_paid_ms - now_ms > (int64_t)(LOGINS_AT_ONCE - 1) * LOGIN_INTERVAL_MS)
        return false;
    auth->logins_paid_ms += LOGIN_INTERVAL_MS;
    return true;
}

static void got_tokens(void *ctx, const struct url_result *result)
{
    struct oidc_wait *w = ctx;
    struct api_request *r = w->request;
    w->claim = NULL;
    request_enter(r);
    oidc_auth_release(r);
    if (result->rc < 0)
        fail_unreachable(r, result->message);
    else
        w->got_tokens(r, result);
    request_leave(r);
}

void oidc_auth_request_tokens(struct api_request *r, struct str url, struct str form,
                              void (*done)(struct api_request *r, const struct url_result *result))
{
    const struct http_header headers[] = {
        {STR("Content-Type"), STR("application/x-www-form-urlencoded")},
        {STR("Accept"), STR("application/json")}};
    struct oidc_issuer *issuer = issuer_at(r->api->oidc, url);
    struct err err = {0};
    ASSERT(issuer);
    if (!admit_login(r->api->oidc)) {
        fail_status(r, 429, "TooManyRequests", NULL, "too many logins at once: try again");
        return;
    }
    int rc = begin_wait(issuer, r, &(struct token_query){.token = form}, &err);
    if (rc == 0) {
        const struct url_request_options o = {
            .method = "POST",
            .url = str_of(oidc_keys_status(issuer->keys)->token_endpoint),
            .headers = headers,
            .header_count = sizeof headers / sizeof *headers,
            .body = form,
            .tls = issuer->tls,
            .deadline_ms = OIDC_REQUEST_MS,
            .max_body_bytes = (size_t)4 * JWT_MOST,
            .end = got_tokens,
            .ctx = r->oidc_wait};
        r->oidc_wait->got_tokens = done;
        rc = url_request_start(r->api->http, &o, &r->oidc_wait->claim, &err);
    }
    if (rc == -E_TOO_MANY)
        api_pool_refuse(r, API_POOL_OIDC_BYTES);
    else if (rc < 0)
        fail_unreachable(r, err.text);
}

/* The response is a bare 401, as upstream's. Only the holder of a genuine token learns more. */
static void report(struct api_request *r, const struct oidc_check *check, const char *refusal)
{
    if (check->authentic && (refusal || check->warning))
        request_warn(r, "%s", refusal ? refusal : check->warning);
    if (refusal)
        log_rarely(r->api->oidc, "token refused", refusal);
}

int oidc_auth_verify(struct oidc_issuer *issuer, struct api_request *r, const struct token_query *q,
                     struct user *ret_user, struct err *err)
{
    const struct oidc_wait *w = r->oidc_wait;
    struct oidc_check check = {
        .token = q->token, .now_s = api_now_us(r->api) / 1000000, .zones = &r->api->zones};
    if (w)
        check.distributed = w->distributed;
    int rc = oidc_verify(issuer->oidc, q->arena, &check, ret_user, err);
    if (rc == -E_UNAUTHORIZED && w && w->failure.code)
        rc = err_set(err, w->failure.code == E_NOMEM ? E_NOMEM : E_UNAUTHORIZED, "%s",
                     w->failure.text);
    else if (rc == -E_UNAUTHORIZED && check.needs_keys)
        rc = wait_for_keys(issuer, r, q, err);
    else if (rc == -E_UNAUTHORIZED && check.endpoint.n)
        rc = wait_for_claim(issuer, r, q, &check, err);
    if (rc == REQUEST_WAITS)
        return rc;
    oidc_auth_release(r);
    report(r, &check, rc < 0 ? err->text : NULL);
    return rc;
}

/* So that no configured issuer can take over the tokens of service accounts. */
static bool names_own_key(struct api *api, const struct jwt *t)
{
    struct key_set *set;
    return key_registry_get(api->signing_keys, &set) == 0 &&
           key_set_find(set, json_path_str(t->header, "kid"));
}

struct oidc_issuer *oidc_auth_find(struct oidc_auth *auth, struct arena *a, struct str token)
{
    struct jwt t;
    if (!auth->count || jwt_parse(a, token, &t, NULL) < 0)
        return NULL;
    for (size_t i = 0; i < auth->count; i++)
        if (oidc_is_issuer(auth->issuers[i].oidc, t.payload))
            return names_own_key(auth->api, &t) ? NULL : &auth->issuers[i];
    if (str_is(json_path_str(t.header, "alg"), "ES256")) /* as of service accounts */
        return NULL;
    /* Any issuer refuses it, but only its signer tells the bearer why. */
    size_t signer = auth->count - 1;
    while (signer > 0 && !oidc_has_signed(auth->issuers[signer].oidc, &t))
        signer--;
    return &auth->issuers[signer];
}

static int issuer_init(struct oidc_issuer *issuer, struct api *api, const struct json *entry,
                       struct err *err)
{
    const struct url_tls_options tls = {.ca_pem =
                                            json_path_str(entry, "issuer.certificateAuthority")};
    *issuer = (struct oidc_issuer){.api = api, .url = json_path_cstr(entry, "issuer.url")};
    list_init(&issuer->waiting);
    if (!api->http)
        return err_set(err, E_UNSUPPORTED, "this API server has no network");
    int rc = oidc_new(entry, &issuer->oidc, err);
    if (rc < 0)
        return rc;
    if (tls.ca_pem.n && (rc = url_tls_new(api->http, &tls, &issuer->tls, err)) < 0)
        return err_wrap(err, rc, "its CA");
    const struct oidc_keys_options keys = {
        .loop = api->loop,
        .http = api->http,
        .tls = issuer->tls,
        .oidc = issuer->oidc,
        .issuer = issuer->url,
        .discovery_url = json_path_cstr(entry, "issuer.discoveryURL"),
        .fetched = keys_fetched,
        .ctx = issuer,
    };
    rc = oidc_keys_new(&keys, &issuer->keys);
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

static void issuer_done(struct oidc_issuer *issuer)
{
    oidc_keys_free(issuer->keys);
    url_tls_free(issuer->tls);
    oidc_free(issuer->oidc);
}

static void add_issuer(struct oidc_auth *auth, const struct json *entry)
{
    struct oidc_issuer *issuer = &auth->issuers[auth->count];
    struct err err = {0};
    if (issuer_init(issuer, auth->api, entry, &err) == 0) {
        auth->count++;
        return;
    }
    api_problem_set(auth->api, issuer->url, API_PROBLEM,
                    "the OIDC issuer %s is disabled: %s; correct api.authentication or api.oidc",
                    issuer->url, err.text);
    issuer_done(issuer);
}

int oidc_auth_new(struct api *api, struct oidc_auth **ret_auth)
{
    const struct json *entries = json_path(api->settings, "authentication.jwt");
    const struct json *keys = json_get(api->settings, "oidc");
    const struct json *from_keys = keys ? oidc_entry_of_keys(&api->auth_arena, keys) : NULL;
    if (api->auth_arena.failed)
        return -E_NOMEM;
    struct oidc_auth *auth =
        mem_zalloc(sizeof *auth + (json_count(entries) + 1) * sizeof *auth->issuers);
    if (!auth)
        return -E_NOMEM;
    auth->api = api;
    for (const struct json *entry = json_first(entries); entry; entry = entry->next) {
        add_issuer(auth, entry);
        /* A NodeConfiguration cannot remove api.oidc from keelson.yaml, so this replaces it. */
        if (str_eq(json_path_str(entry, "issuer.url"), json_path_str(from_keys, "issuer.url")))
            from_keys = NULL;
    }
    if (from_keys)
        add_issuer(auth, from_keys);
    *ret_auth = auth;
    return 0;
}

void oidc_auth_free(struct oidc_auth *auth)
{
    for (size_t i = 0; auth && i < auth->count; i++)
        issuer_done(&auth->issuers[i]);
    mem_free(auth);
}
