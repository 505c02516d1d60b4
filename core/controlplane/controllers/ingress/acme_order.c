/*
 * The steps of an order (RFC 8555, section 7.4). See acme.h.
 *
 *   directory -> nonce -> account -+-> new order -> (stored) -+-> each authorization
 *                                  +-> resumed order ---------+
 *   -> each of our servers, until it serves -> each challenge, and its authorization until valid
 *   -> order until ready -> finalize -> order until valid -> certificate
 *
 * A resumed order enters at the step that its status calls for. If the CA no longer has it, or it
 * is invalid, a new one is placed. Otherwise an order is discarded only when the CA rejects it.
 */
#include "controlplane/controllers/ingress/acme_int.h"
#include "controlplane/controllers/ingress/routing.h"
#include "lib/codec/json_format.h"
#include "lib/codec/pem.h"

enum {
    SELF_CHECK_MS = 20 * 1000, /* then the CA may reach what we cannot */
    MAX_FINALIZE_ATTEMPTS = 8,
    FINALIZE_PAUSE_MS = 500,
    COORDINATE_BYTES = 32,
    COMMON_NAME_BYTES = 64,
};

static acme_step_fn got_order, got_authorization, self_checked, got_validation;
static void place_order(struct acme *m);

static bool has_status(const struct json *response, const char *status)
{
    return str_is(json_path_str(response, "status"), status);
}

static void discard_order(struct acme *m)
{
    m->outcome.order = m->outcome.key_pem = STR("");
    m->outcome.challenges = NULL;
}

static void abandon(struct acme *m, const char *why)
{
    discard_order(m);
    acme_fail(m, why);
}

static void abandon_with(struct acme *m, const char *what, const struct json *problem)
{
    abandon(m, arena_printf(&m->arena, "%s: %s", what, json_path_cstr(problem, "detail")));
}

static void order_rejected(struct acme *m, const struct json *problem)
{
    discard_order(m);
    acme_fail_response(m, problem);
}

static void post(struct acme *m, const char *url, const struct json *payload, acme_step_fn *step)
{
    acme_send(m, (struct acme_request){ACME_POST, url, payload, .step = step,
                                       .rejected = order_rejected});
}

static void poll_order(struct acme *m, const struct json *response)
{
    (void)response;
    post(m, m->outcome.order.p, NULL, got_order);
}

/* ---- issuance ---- */

static void got_certificate(struct acme *m, const struct json *response)
{
    (void)response;
    if (!cert_is_of_key(m->result->body, m->key))
        abandon(m, "the server's response is not a certificate for the requested key");
    else if (!(m->outcome.chain_pem = arena_str(&m->arena, m->result->body)).p)
        acme_fail(m, NULL);
    else
        acme_end(m);
}

/* A CA's replica may not have a new certificate yet, so the order gets another attempt. */
static void download(struct acme *m, const struct json *order)
{
    acme_send(m, (struct acme_request){ACME_POST, json_path_cstr(order, "certificate"),
                                       .step = got_certificate,
                                       .rejected = m->finalize_attempts ? NULL : order_rejected});
}

static void finalized(struct acme *m, const struct json *order)
{
    poll_order(m, order);
    if (!has_status(order, "valid"))
        acme_wait(m);
}

/* orderNotReady: an earlier request may have finalized it. */
static void finalize_rejected(struct acme *m, const struct json *problem)
{
    if (str_ends(json_path_str(problem, "type"), STR(":orderNotReady")))
        finalized(m, NULL);
    else
        order_rejected(m, problem);
}

static void finalize_uncertain(struct acme *m, const struct json *problem)
{
    m->finalized = false;
    if (m->finalize_attempts == MAX_FINALIZE_ATTEMPTS)
        acme_fail_response(m, problem);
    else
        poll_order(m, problem);
    m->first_pause_ms = (int64_t)m->finalize_attempts * FINALIZE_PAUSE_MS;
}

static void finalize(struct acme *m, const struct json *order)
{
    struct cert_profile profile = {.common_name = ""};
    struct json *payload = json_new(&m->arena, JSON_OBJECT);
    struct buf pem CLEANUP_BUF = {0};
    struct err err = {0};
    struct str der;
    buf_init(&pem, ACME_KEY_BYTES);
    JSON_EACH (host, m->o.hosts) {
        profile.dns[profile.dns_count++] = host->key.p;
        if (!*profile.common_name && host->key.n <= COMMON_NAME_BYTES)
            profile.common_name = host->key.p;
    }
    if (csr_make(&profile, m->key, &pem, &err) < 0 ||
        pem_find(&m->arena, buf_str(&pem), "CERTIFICATE REQUEST", &der, &err) < 0) {
        acme_fail(m, arena_strdup(&m->arena, err.text));
        return;
    }
    json_set_cstr(&m->arena, payload, "csr", acme_base64url(&m->arena, der));
    m->finalized = true;
    m->finalize_attempts++;
    acme_send(m, (struct acme_request){ACME_POST, json_path_cstr(order, "finalize"), payload,
                                       .step = finalized, .rejected = finalize_rejected,
                                       .uncertain = finalize_uncertain});
}

static void got_order(struct acme *m, const struct json *order)
{
    if (has_status(order, "valid"))
        download(m, order);
    else if (has_status(order, "invalid"))
        abandon_with(m, "the order is invalid", json_get(order, "error"));
    else if (has_status(order, "ready") && !m->finalized)
        finalize(m, order);
    else
        acme_wait(m);
}

/* ---- validation ---- */

static void poll_validation(struct acme *m)
{
    post(m, json_path_cstr(m->at, "authorization"), NULL, got_validation);
}

static void accepted(struct acme *m, const struct json *challenge)
{
    poll_validation(m);
    if (!has_status(challenge, "valid"))
        acme_wait(m);
}

static void accept_from(struct acme *m, const struct json *challenge)
{
    if (!(m->at = challenge))
        poll_order(m, NULL);
    else if (has_status(challenge, "processing"))
        poll_validation(m);
    else
        post(m, json_path_cstr(challenge, "url"), json_new(&m->arena, JSON_OBJECT), accepted);
}

static const struct json *http_challenge(const struct json *authorization)
{
    JSON_EACH (challenge, json_get(authorization, "challenges"))
        if (str_is(json_path_str(challenge, "type"), "http-01"))
            return challenge;
    return NULL;
}

static void got_validation(struct acme *m, const struct json *authorization)
{
    if (has_status(authorization, "valid"))
        accept_from(m, m->at->next);
    else if (has_status(authorization, "pending"))
        acme_wait(m);
    else
        abandon_with(m, json_path_cstr(m->at, "host"),
                     json_get(http_challenge(authorization), "error"));
}

/* All challenges are in one route set: a node that serves the first serves them all. */
static void self_check_from(struct acme *m, const struct json *server)
{
    const struct json *first = json_first(m->challenges);
    char text[NET_ADDR_TEXT];
    struct net_addr addr;
    if (!first || !(m->at = server) || net_addr_parse(json_str(server), false, &addr) < 0 ||
        net_addr_is_local(&addr)) {
        accept_from(m, first);
        return;
    }
    addr.port = m->o.port;
    const char *url =
        arena_printf(&m->arena, "http://%s" ACME_CHALLENGE_PATH "%s",
                     net_addr_format(&addr, true, text), json_path_cstr(first, "token"));
    acme_send(m, (struct acme_request){ACME_GET_INGRESS, url, .host = json_path_cstr(first, "host"),
                                       .step = self_checked});
}

static void self_checked(struct acme *m, const struct json *response)
{
    (void)response;
    if (str_eq(m->result->body, json_path_str(json_first(m->challenges), "answer")))
        self_check_from(m, m->at->next);
    else if (loop_now_ms(m->o.loop) > m->self_check_until_ms)
        self_check_from(m, NULL);
    else
        acme_wait(m);
}

static void authorize_from(struct acme *m, const struct json *url)
{
    if ((m->at = url)) {
        post(m, json_cstr(url), NULL, got_authorization);
        return;
    }
    m->outcome.challenges = m->challenges;
    m->o.changed(m->o.ctx);
    m->self_check_until_ms = loop_now_ms(m->o.loop) + SELF_CHECK_MS;
    self_check_from(m, json_first(m->o.servers));
}

static void got_authorization(struct acme *m, const struct json *authorization)
{
    struct arena *a = &m->arena;
    const struct json *offered = http_challenge(authorization);
    const struct str host = json_path_str(authorization, "identifier.value"),
                     token = json_path_str(offered, "token");
    uint8_t thumbprint[SHA256_BYTES];
    if (!has_status(authorization, "valid")) {
        if (!is_token(token) || strpbrk(token.p, ".%#") || !json_get_str(m->o.hosts, host)) {
            abandon(m, "the server offers no http-01 challenge for one of the hosts");
            return;
        }
        struct json *challenge = json_append(a, m->challenges, json_new(a, JSON_OBJECT));
        sha256_of(str_of(m->jwk), thumbprint);
        json_set_str(a, challenge, "host", host);
        json_set_str(a, challenge, "token", token);
        json_set_str(a, challenge, "url", json_path_str(offered, "url"));
        json_set_str(a, challenge, "status", json_path_str(offered, "status"));
        json_set_cstr(a, challenge, "authorization", m->request.url);
        const char *digest = acme_base64url(a, str_make(thumbprint, sizeof thumbprint));
        json_set_str(a, challenge, "answer", str_of(arena_printf(a, "%s.%s", token.p, digest)));
    }
    if (a->failed)
        acme_fail(m, NULL);
    else
        authorize_from(m, m->at->next);
}

/* ---- the order ---- */

void acme_order_stored(struct acme *m)
{
    if (!m->awaits_store)
        return;
    m->awaits_store = false;
    if (json_first(m->authorizations))
        authorize_from(m, json_first(m->authorizations));
    else
        poll_order(m, NULL);
}

static void ordered(struct acme *m, const struct json *order)
{
    struct buf pem CLEANUP_BUF = {0};
    buf_init(&pem, ACME_KEY_BYTES);
    crypto_key_free(m->key);
    m->key = NULL;
    if (!*m->location) {
        acme_fail(m, "the server's response to the new order has no Location");
    } else if (crypto_key_generate(&m->key, NULL) < 0 || crypto_key_private_pem(m->key, &pem) < 0 ||
               !(m->outcome.key_pem = arena_str(&m->arena, buf_str(&pem))).p) {
        acme_fail(m, NULL);
    } else {
        m->outcome.order = str_of(m->location);
        m->authorizations = json_get(order, "authorizations");
        m->awaits_store = true;
        m->o.changed(m->o.ctx);
    }
}

/* The certificate may be replaced already, or be another account's: RFC 9773, section 5. */
static void replacement_rejected(struct acme *m, const struct json *problem)
{
    (void)problem;
    m->may_replace = false;
    place_order(m);
}

static void place_order(struct acme *m)
{
    struct arena *a = &m->arena;
    struct json *payload = json_new(a, JSON_OBJECT);
    JSON_EACH (host, m->o.hosts) {
        struct json *identifier = ctl_tree(a, "{\"type\":\"dns\"}");
        json_set_str(a, identifier, "value", host->key);
        json_append(a, json_array_at(a, payload, "identifiers"), identifier);
    }
    if (m->may_replace)
        json_set_str(a, payload, "replaces", m->o.cert_id);
    acme_send(m, (struct acme_request){ACME_POST, json_path_cstr(m->directory, "newOrder"), payload,
                                       .step = ordered,
                                       .rejected = m->may_replace ? replacement_rejected : NULL});
}

static void start_over(struct acme *m, const struct json *response)
{
    (void)response;
    discard_order(m);
    place_order(m);
}

static void got_resumed_order(struct acme *m, const struct json *order)
{
    if (has_status(order, "pending")) {
        authorize_from(m, json_first(json_get(order, "authorizations")));
    } else if (has_status(order, "ready") || has_status(order, "processing") ||
               has_status(order, "valid")) {
        poll_order(m, order);
        got_order(m, order);
    } else {
        start_over(m, order);
    }
}

static void got_account(struct acme *m, const struct json *account)
{
    (void)account;
    m->account = m->location;
    if (m->outcome.order.n)
        acme_send(m, (struct acme_request){ACME_POST, m->outcome.order.p, .step = got_resumed_order,
                                           .rejected = start_over});
    else
        place_order(m);
}

static void got_nonce(struct acme *m, const struct json *response)
{
    struct arena *a = &m->arena;
    struct json *payload = ctl_tree(a, "{\"termsOfServiceAgreed\":true}");
    (void)response;
    if (m->o.email.n)
        json_append(a, json_array_at(a, payload, "contact"),
                    json_new_str(a, str_of(arena_printf(a, "mailto:%s", m->o.email.p))));
    acme_send(m, (struct acme_request){ACME_POST, json_path_cstr(m->directory, "newAccount"),
                                       payload, .step = got_account});
}

static void got_directory(struct acme *m, const struct json *directory)
{
    m->directory = directory;
    m->may_replace = m->o.cert_id.n && json_path_str(directory, "renewalInfo").n;
    acme_send(m, (struct acme_request){ACME_GET, json_path_cstr(directory, "newNonce"),
                                       .step = got_nonce});
}

/* In the spelling of RFC 7638, which is hashed. A P-256 key's DER ends with its point. */
static int describe_key(struct acme *m, struct err *err)
{
    enum { P256_DER_BYTES = 91 };
    struct buf der CLEANUP_BUF = {0};
    buf_init(&der, ACME_KEY_BYTES);
    if (crypto_key_parse(m->o.account_key_pem, &m->account_key, NULL) < 0 ||
        crypto_key_public_der(m->account_key, &der) < 0 || buf_len(&der) != P256_DER_BYTES)
        return err_set(err, E_INVALID, "the account's Secret in kube-system has no P-256 key");
    const char *y = buf_str(&der).p + P256_DER_BYTES - COORDINATE_BYTES;
    m->jwk = json_format_arena(
        &m->arena, "{\"crv\":\"P-256\",\"kty\":\"EC\",\"x\":\"%s\",\"y\":\"%s\"}",
        acme_base64url(&m->arena, str_make(y - COORDINATE_BYTES, COORDINATE_BYTES)),
        acme_base64url(&m->arena, str_make(y, COORDINATE_BYTES)));
    return 0;
}

static int init(struct acme *m, struct err *err)
{
    struct arena *a = &m->arena;
    struct http_url url;
    if (json_count(m->o.hosts) > CERT_MAX_NAMES)
        return err_set(err, E_LIMIT, "a certificate can have at most %d hosts", CERT_MAX_NAMES);
    m->o.email = arena_str(a, m->o.email);
    m->o.hosts = json_clone(a, m->o.hosts);
    m->o.servers = json_clone(a, m->o.servers);
    m->challenges = json_new(a, JSON_ARRAY);
    if (http_url_parse(m->o.order, &url, NULL) == 0 && http_url_same_origin(&url, &m->origin) &&
        crypto_key_parse(m->o.key_pem, &m->key, NULL) == 0) {
        m->outcome.order = arena_str(a, m->o.order);
        m->outcome.key_pem = arena_str(a, m->o.key_pem);
    }
    int rc = describe_key(m, err);
    return rc == 0 && a->failed ? err_set(err, E_NOMEM, "out of memory") : rc;
}

int acme_order_new(const struct acme_options *o, struct acme **ret_acme, struct err *err)
{
    struct acme *m = NULL;
    int rc = acme_new(o, got_directory, &m, err);
    if (rc == 0)
        rc = init(m, err);
    if (rc < 0)
        acme_free(m);
    else
        *ret_acme = m;
    return rc;
}
