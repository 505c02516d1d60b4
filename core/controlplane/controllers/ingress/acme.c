/*
 * Sends the ACME client's requests: signatures, nonces, retries and Retry-After. See acme_int.h.
 *
 * A short Retry-After is waited out. A long one ends the attempt, which frees its place for other
 * orders; the caller starts another at outcome.retry_at_s.
 */
#include "controlplane/controllers/ingress/acme_int.h"
#include "controlplane/controllers/ingress/routing.h"
#include "lib/codec/json_format.h"

enum {
    ARENA_BYTES = 16 * 1024 * 1024,
    BODY_BYTES = 128 * 1024,
    REQUEST_MS = 30 * 1000,
    INGRESS_REQUEST_MS = 2000,
    ATTEMPT_MS = 10 * 60 * 1000,
    MIN_PAUSE_MS = 100,
    MAX_PAUSE_MS = 5000,
    MAX_WAIT_MS = 60 * 1000,
    /* Some CAs ask for a day while an order is processing, and complete it in minutes. */
    MAX_POLL_INTERVAL_MS = 3600 * 1000,
    MAX_BAD_NONCES = 12,
    MAX_ERRORS = 7,
};

void acme_end(struct acme *m)
{
    loop_timer_cancel(m->o.loop, &m->timer);
    m->outcome.ended = true;
    m->o.changed(m->o.ctx);
}

void acme_fail(struct acme *m, const char *why)
{
    m->outcome.failure = why ? why : "out of memory";
    acme_end(m);
}

void acme_fail_response(struct acme *m, const struct json *response)
{
    const char *detail = json_path_cstr(response, "detail");
    acme_fail(m,
              arena_printf(&m->arena, "%s%s%s", m->result->message, *detail ? ": " : "", detail));
}

const char *acme_base64url(struct arena *a, struct str bytes)
{
    char *text = arena_zalloc(a, base64_encoded_size(bytes.n));
    if (text)
        base64url_encode(text, bytes.p, bytes.n);
    return text ? text : "";
}

static const char *encoded_json(struct arena *a, const struct json *j)
{
    CLEANUP_FREE char *text = ctl_text(j);
    a->failed |= !text;
    return text ? acme_base64url(a, str_of(text)) : "";
}

static struct str signed_body(struct acme *m)
{
    struct arena *a = &m->arena;
    struct json *header = json_new(a, JSON_OBJECT);
    uint8_t signature[64] = {0};
    json_set_cstr(a, header, "alg", "ES256");
    json_set_cstr(a, header, "nonce", m->nonce);
    json_set_cstr(a, header, "url", m->request.url);
    json_set(a, header, m->account ? "kid" : "jwk",
             m->account ? json_new_cstr(a, m->account) : ctl_tree(a, m->jwk));
    const char *protected = encoded_json(a, header),
               *payload = m->request.payload ? encoded_json(a, m->request.payload) : "";
    const char *both = arena_printf(a, "%s.%s", protected, payload);
    if (!both || crypto_sign(m->account_key, str_of(both), signature) < 0)
        a->failed = true;
    return str_of(json_format_arena(
        a, "{\"protected\":\"%s\",\"payload\":\"%s\",\"signature\":\"%s\"}", protected, payload,
        acme_base64url(a, str_make(signature, sizeof signature))));
}

/* ---- responses ---- */

int64_t acme_note_retry_after(struct acme *m, int64_t max_ms)
{
    const int64_t ms = m->result->retry_after_ms < max_ms ? m->result->retry_after_ms : max_ms;
    if (ms > 0)
        m->outcome.retry_at_s = (loop_realtime_ns(m->o.loop) / 1000000 + ms + 999) / 1000;
    return ms;
}

static void pause_for(struct acme *m, int64_t retry_after_ms)
{
    const int64_t pause_ms = backoff_next(&m->backoff, m->first_pause_ms, MAX_PAUSE_MS);
    loop_timer_set(m->o.loop, &m->timer, retry_after_ms > pause_ms ? retry_after_ms : pause_ms);
    if (retry_after_ms > 0)
        m->o.changed(m->o.ctx);
}

void acme_wait(struct acme *m)
{
    const int64_t ms =
        m->request.method == ACME_GET_INGRESS ? -1 : acme_note_retry_after(m, MAX_POLL_INTERVAL_MS);
    if (ms > MAX_WAIT_MS)
        acme_fail(m, "the CA is still processing the order");
    else
        pause_for(m, ms);
}

static void handle_bad_nonce(struct acme *m, const struct json *response)
{
    if (m->bad_nonces++ < MAX_BAD_NONCES)
        loop_timer_set(m->o.loop, &m->timer, 0);
    else
        acme_fail_response(m, response);
}

/* A network error, a 5xx or a 429. */
static void handle_temporary_error(struct acme *m, const struct json *response)
{
    const int64_t ms = acme_note_retry_after(m, ACME_MAX_RETRY_AFTER_S * 1000LL);
    /* With Retry-After, only the attempt's deadline limits the repetitions. */
    const bool exhausted = ms <= 0 && (m->result->status == 429 || ++m->errors > MAX_ERRORS);
    const bool untrusted = m->result->rc < 0 && m->result->stage == URL_STAGE_TLS &&
                           m->result->rc != -E_TIMEOUT && m->errors > 1;
    if (exhausted || untrusted || ms > MAX_WAIT_MS ||
        loop_now_ms(m->o.loop) + (ms > MAX_PAUSE_MS ? ms : MAX_PAUSE_MS) > m->deadline_ms) {
        acme_fail_response(m, response);
        return;
    }
    if (m->request.uncertain && m->result->status != 429)
        m->request.uncertain(m, response);
    if (!m->outcome.ended)
        pause_for(m, ms);
}

static void on_head(void *ctx, const struct http_head *head, const struct url_result *result)
{
    struct acme *m = ctx;
    const struct str nonce = http_header_get(head, "replay-nonce"),
                     location = http_header_get(head, "location");
    (void)result;
    if (location.n)
        m->location = arena_strndup(&m->arena, location.p, location.n);
    if (nonce.n && m->request.method != ACME_GET_INGRESS &&
        !str_copy(m->nonce, sizeof m->nonce, nonce))
        m->nonce[0] = 0; /* as if the CA had sent none */
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct acme *m = ctx;
    struct json *response;
    ACTIVITY_RESUME(&m->timer_callback.origin);
    m->in_flight = NULL;
    m->result = result;
    if (result->rc < 0 || json_parse(&m->arena, result->body, NULL, &response, NULL) < 0)
        response = NULL;
    if (m->arena.failed)
        acme_fail(m, NULL);
    else if (m->request.method == ACME_GET_INGRESS || (result->rc == 0 && result->status < 300))
        m->request.step(m, response);
    else if (str_ends(json_path_str(response, "type"), STR(":badNonce")))
        handle_bad_nonce(m, response);
    else if (result->rc < 0 || result->status >= 500 || result->status == 429 ||
             (result->status >= 400 && result->retry_after_ms > 0 &&
              str_ends(json_path_str(response, "type"), STR(":rateLimited"))))
        handle_temporary_error(m, response);
    else if (result->status >= 400 && m->request.rejected)
        m->request.rejected(m, response);
    else
        acme_fail_response(m, response);
    m->result = NULL;
}

/* ---- requests ---- */

static bool is_directory_origin(void *ctx, const struct http_url *url)
{
    return http_url_same_origin(url, &((const struct acme *)ctx)->origin);
}

static bool may_contact(struct acme *m)
{
    const enum acme_method method = m->request.method;
    struct http_url url;
    return http_url_parse(str_of(m->request.url), &url, NULL) == 0 &&
           (method == ACME_GET_INGRESS || (method == ACME_GET_PUBLIC && url.https) ||
            is_directory_origin(m, &url));
}

static void start_request(struct acme *m)
{
    const struct http_header type = {STR("Content-Type"), STR("application/jose+json")};
    const bool post = m->request.method == ACME_POST, own = m->request.method == ACME_GET_INGRESS;
    const struct url_request_options o = {.method = post ? "POST" : "GET",
                                          .url = str_of(m->request.url),
                                          .headers = &type,
                                          .header_count = post,
                                          .body = post ? signed_body(m) : STR(""),
                                          .tls = m->tls,
                                          .host = m->request.host,
                                          .direct = own,
                                          .idempotent = !m->request.payload,
                                          .allow_local = is_directory_origin,
                                          .deadline_ms = own ? INGRESS_REQUEST_MS : REQUEST_MS,
                                          .max_body_bytes = BODY_BYTES,
                                          .on_head = on_head,
                                          .end = on_end,
                                          .ctx = m};
    struct err err = {0};
    m->location = "";
    if (m->arena.failed)
        acme_fail(m, NULL);
    else if (url_request_start(m->o.http, &o, &m->in_flight, &err) < 0)
        acme_fail(m, arena_strdup(&m->arena, err.text));
}

static void on_timer(void *ctx)
{
    struct acme *m = ctx;
    if (m->arena.failed)
        acme_fail(m, NULL);
    else if (loop_now_ms(m->o.loop) > m->deadline_ms)
        acme_fail(m, "the order took more than ten minutes");
    else if (!may_contact(m))
        acme_fail(
            m,
            "the server returned no same-origin URL for the next step: is it an ACME directory?");
    else
        start_request(m);
}

void acme_send(struct acme *m, struct acme_request request)
{
    m->request = request;
    m->bad_nonces = m->errors = 0;
    m->first_pause_ms = MIN_PAUSE_MS;
    backoff_reset(&m->backoff);
    loop_timer_set(m->o.loop, &m->timer, 0);
}

static int init(struct acme *m, acme_step_fn *step, struct err *err)
{
    const struct url_tls_options tls = {.ca_pem = m->o.trust_pem};
    if (http_url_parse(m->o.directory, &m->origin, NULL) < 0 || !m->origin.https)
        return err_set(err, E_INVALID, "the directory is not an https URL");
    if (!m->o.http)
        return err_set(err, E_UNSUPPORTED, "this control plane has no network");
    m->o.cert_id = arena_str(&m->arena, m->o.cert_id);
    m->deadline_ms = loop_now_ms(m->o.loop) + ATTEMPT_MS;
    acme_send(
        m, (struct acme_request){ACME_GET, arena_str(&m->arena, m->o.directory).p, .step = step});
    int rc = tls.ca_pem.n ? url_tls_new(m->o.http, &tls, &m->tls, err) : 0;
    return rc < 0 ? err_wrap(err, rc, "acme-trust") : 0;
}

int acme_new(const struct acme_options *o, acme_step_fn *step, struct acme **ret_acme,
             struct err *err)
{
    struct acme *m = mem_zalloc(sizeof *m);
    if (!m)
        return err_set(err, E_NOMEM, "out of memory");
    m->o = *o;
    arena_init(&m->arena, ARENA_BYTES);
    activity_timer_init(o->loop, &m->timer, &m->timer_callback, on_timer, m);
    int rc = init(m, step, err);
    if (rc < 0)
        acme_free(m);
    else
        *ret_acme = m;
    return rc;
}

void acme_free(struct acme *m)
{
    if (!m)
        return;
    loop_timer_cancel(m->o.loop, &m->timer);
    url_request_cancel(m->in_flight);
    url_tls_free(m->tls);
    crypto_key_free(m->account_key);
    crypto_key_free(m->key);
    arena_done(&m->arena);
    mem_free(m);
}

const struct acme_outcome *acme_outcome(const struct acme *m)
{
    return &m->outcome;
}
