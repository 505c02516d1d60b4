/*
 * See oidc_auth.h. After each wait the token is verified from the start. It is refused for its key
 * only after a fetch has failed, or after one that began later than the request: a fetch that was
 * already in progress may have missed the key.
 */
#include "api/auth/oidc/oidc_auth.h"

#include "api/auth/oidc/oidc_keys.h"
#include "api/server.h"
#include "base/log.h"
#include "codec/jwt.h"

enum {
    /* Waiting requests are unauthenticated, so their memory is bounded. */
    MAX_WAITING_BYTES = 64 * 1024 * 1024,
    REQUEST_BYTES = 16 * 1024, /* besides the token and the body */
    LOG_INTERVAL_MS = 10 * 1000,
};

struct oidc_auth {
    struct oidc *oidc;
    struct url_tls *tls;
    struct oidc_keys *keys;
    struct list waiting; /* for keys */
    size_t waiting_bytes;
    int64_t next_log_ms;
};

struct oidc_wait { /* in the request's arena */
    struct list link;
    struct api_request *request;
    void (*resume)(struct api_request *r);
    size_t bytes;
    uint64_t fetch;            /* the number of the first fetch that began after the request */
    struct url_request *claim; /* for the distributed claim */
    struct str distributed;
    struct err failure; /* of the fetch that it waited for */
};

void oidc_auth_release(struct api_request *r)
{
    struct oidc_wait *w = r->oidc_wait;
    if (!w)
        return;
    r->oidc_wait = NULL;
    r->api->oidc->waiting_bytes -= w->bytes;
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
    struct oidc_auth *auth = ctx;
    const struct err failure = oidc_keys_status(auth->keys)->failure;
    struct list due;
    struct oidc_wait *w;
    list_init(&due);
    while ((w = LIST_FIRST(&auth->waiting, struct oidc_wait, link))) {
        list_remove(&w->link);
        list_push_back(&due, &w->link);
    }
    while ((w = LIST_FIRST(&due, struct oidc_wait, link))) {
        list_remove(&w->link);
        w->failure = failure;
        resume(w);
    }
}

static int begin_wait(struct api_request *r, const struct token_query *q, struct err *err)
{
    struct oidc_auth *auth = r->api->oidc;
    const size_t bytes = REQUEST_BYTES + 8 * q->token.n + r->body.n;
    if (r->oidc_wait)
        return 0;
    if (auth->waiting_bytes + bytes > MAX_WAITING_BYTES)
        return err_set(err, E_UNAUTHORIZED, "too many requests are waiting for the OIDC issuer");
    struct oidc_wait *w = arena_alloc(&r->arena, sizeof *w);
    if (!w)
        return err_set(err, E_NOMEM, "out of memory");
    *w = (struct oidc_wait){.request = r,
                            .resume = q->resume,
                            .bytes = bytes,
                            .fetch = oidc_keys_status(auth->keys)->started + 1};
    list_init(&w->link);
    auth->waiting_bytes += bytes;
    r->oidc_wait = w;
    return 0;
}

/* err has the reason for which the present keys refuse the token. */
static int wait_for_keys(struct api_request *r, const struct token_query *q, struct err *err)
{
    struct oidc_auth *auth = r->api->oidc;
    const struct oidc_keys_status *status = oidc_keys_status(auth->keys);
    if (r->oidc_wait && status->ended >= r->oidc_wait->fetch)
        return -E_UNAUTHORIZED;
    if (!oidc_keys_demand(auth->keys))
        return err_set(err, E_UNAUTHORIZED, "%s", status->failure.text);
    int rc = begin_wait(r, q, err);
    if (rc < 0)
        return rc;
    list_push_back(&auth->waiting, &r->oidc_wait->link);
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

static int wait_for_claim(struct api_request *r, const struct token_query *q,
                          const struct oidc_check *check, struct err *err)
{
    const struct http_header authorization = {
        STR("Authorization"),
        str_of(arena_printf(q->arena, "Bearer " STR_FMT, STR_ARG(check->access_token)))};
    struct err why = {0};
    if (!str_starts(check->endpoint, STR("https://")))
        return claim_failed(err, "its endpoint is not an https URL");
    int rc = q->arena->failed ? err_set(err, E_NOMEM, "out of memory") : begin_wait(r, q, err);
    if (rc < 0)
        return rc;
    const struct url_request_options o = {.url = check->endpoint,
                                          .headers = &authorization,
                                          .header_count = check->access_token.n > 0,
                                          .tls = r->api->oidc->tls,
                                          .redirects = URL_REDIRECTS_ANY_ORIGIN,
                                          .deadline_ms = OIDC_REQUEST_MS,
                                          .max_body_bytes = JWT_MOST,
                                          .end = got_claim,
                                          .ctx = r->oidc_wait};
    if (url_request_start(r->api->http, &o, &r->oidc_wait->claim, &why) < 0)
        return claim_failed(err, why.text);
    return REQUEST_WAITS;
}

/* The response is a bare 401, as upstream's. Only the holder of a genuine token learns more. */
static void report(struct api_request *r, const struct oidc_check *check, const char *refusal)
{
    struct oidc_auth *auth = r->api->oidc;
    const int64_t now_ms = loop_now_ms(r->api->loop);
    if (check->authentic && (refusal || check->warning))
        request_warn(r, "%s", refusal ? refusal : check->warning);
    if (refusal && now_ms >= auth->next_log_ms) {
        auth->next_log_ms = now_ms + LOG_INTERVAL_MS;
        log_warn("OIDC token refused: %s", refusal);
    }
}

int oidc_auth_verify(struct api_request *r, const struct token_query *q, struct user *ret_user,
                     struct err *err)
{
    const struct oidc_wait *w = r->oidc_wait;
    struct oidc_check check = {.token = q->token, .now_s = api_now_us(r->api) / 1000000};
    if (w)
        check.distributed = w->distributed;
    int rc = oidc_verify(r->api->oidc->oidc, q->arena, &check, ret_user, err);
    if (rc == -E_UNAUTHORIZED && w && w->failure.code)
        rc = err_set(err, w->failure.code == E_NOMEM ? E_NOMEM : E_UNAUTHORIZED, "%s",
                     w->failure.text);
    else if (rc == -E_UNAUTHORIZED && check.needs_keys)
        rc = wait_for_keys(r, q, err);
    else if (rc == -E_UNAUTHORIZED && check.endpoint.n)
        rc = wait_for_claim(r, q, &check, err);
    if (rc == REQUEST_WAITS)
        return rc;
    oidc_auth_release(r);
    report(r, &check, rc < 0 ? err->text : NULL);
    return rc;
}

bool oidc_auth_handles(const struct oidc_auth *auth, struct arena *a, struct str token)
{
    struct jwt t;
    return jwt_parse(a, token, &t, NULL) == 0 && (oidc_is_issuer(auth->oidc, t.payload) ||
                                                  !str_is(json_path_str(t.header, "alg"), "ES256"));
}

static int init(struct oidc_auth *auth, struct api *api, const struct api_oidc *options,
                struct err *err)
{
    const struct url_tls_options tls = {.ca_pem = options->ca_pem};
    int rc = oidc_new(options, &auth->oidc);
    if (rc == -E_INVALID)
        return err_set(err, -rc, "an issuer URL and a client ID of up to 255 bytes are required");
    if (rc == 0 && !api->http)
        return err_set(err, E_UNSUPPORTED, "this API server has no network");
    if (rc == 0 && tls.ca_pem.n && (rc = url_tls_new(api->http, &tls, &auth->tls, err)) < 0)
        return err_wrap(err, rc, "api.oidc.ca");
    const struct oidc_keys_options keys = {api->loop,       api->http,    auth->tls, auth->oidc,
                                           options->issuer, keys_fetched, auth};
    if (rc == 0)
        rc = oidc_keys_new(&keys, &auth->keys);
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

int oidc_auth_new(struct api *api, const struct api_oidc *options, struct oidc_auth **ret_auth,
                  struct err *err)
{
    struct oidc_auth *auth = mem_zalloc(sizeof *auth);
    if (!auth)
        return err_set(err, E_NOMEM, "out of memory");
    list_init(&auth->waiting);
    int rc = init(auth, api, options, err);
    if (rc < 0) {
        oidc_auth_free(auth);
        return err_wrap(err, rc, "OIDC");
    }
    *ret_auth = auth;
    return 0;
}

void oidc_auth_free(struct oidc_auth *auth)
{
    if (!auth)
        return;
    oidc_keys_free(auth->keys);
    url_tls_free(auth->tls);
    oidc_free(auth->oidc);
    mem_free(auth);
}
