/*
 * See acme.h. One request at a time, each with the function that takes its response:
 *
 *   directory -> nonce -> account -> order -> each authorization -> each of our servers, until it
 *   serves -> each challenge, and its authorization until valid -> order until ready -> finalize
 *   -> order until valid -> certificate
 *
 * Only the directory's own origin is spoken to, whatever URLs it names.
 */
#include "ctl/ingress/acme.h"

#include "codec/pem.h"
#include "ctl/ingress/fetch.h"
#include "ctl/ingress/routing.h"

enum {
    ORDER_BYTES = 16 * 1024 * 1024,
    TEXT_BYTES = 64 * 1024,
    REQUEST_MS = 30 * 1000,
    ORDER_MS = 10 * 60 * 1000,
    LOOK_MS = 2000,
    LOOKING_MS = 20 * 1000, /* then the server may reach what we cannot */
    PAUSE_MS = 100,
    LONGEST_PAUSE_MS = 5000,
    REPEATS = 12,
    COORDINATE_BYTES = 32,
    COMMON_NAME_BYTES = 64,
};

typedef void step_fn(struct acme *m, const struct json *answer);

struct acme {
    struct acme_options o;
    struct acme_outcome outcome;
    struct arena arena;
    struct fetch fetch;
    struct http_url origin;
    struct crypto_key *account_key, *key;
    const char *jwk, *account, *order;
    const struct json *directory, *at; /* at: the authorization, server or challenge in turn */
    struct json *challenges;
    int64_t deadline_ms, looking_until_ms;
    /* the request in progress */
    const char *url;
    const struct json *payload;
    step_fn *step;
    unsigned repeats;
    int64_t pause_ms;
    struct loop_timer timer;
};

static step_fn got_directory, got_nonce, got_authorization, looked, got_validation, got_order;

static void fail(struct acme *m, const char *why)
{
    m->outcome = (struct acme_outcome){.failure = why ? why : "out of memory"};
    m->o.changed(m->o.ctx);
}

static void fail_with(struct acme *m, const char *what, const struct json *problem)
{
    fail(m, arena_printf(&m->arena, "%s: %s", what, json_path_cstr(problem, "detail")));
}

static const char *encoded(struct arena *a, struct str bytes)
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
    return text ? encoded(a, str_of(text)) : "";
}

static struct str signed_request(struct acme *m)
{
    struct arena *a = &m->arena;
    struct json *header = json_new(a, JSON_OBJECT);
    uint8_t signature[64] = {0};
    json_set_cstr(a, header, "alg", "ES256");
    json_set_cstr(a, header, "nonce", m->fetch.nonce);
    json_set_cstr(a, header, "url", m->url);
    json_set(a, header, m->account ? "kid" : "jwk",
             m->account ? json_new_cstr(a, m->account) : ctl_tree(a, m->jwk));
    const char *protected = encoded_json(a, header),
               *payload = m->payload ? encoded_json(a, m->payload) : "";
    const char *both = arena_printf(a, "%s.%s", protected, payload);
    if (!both || crypto_sign(m->account_key, str_of(both), signature) < 0)
        a->failed = true;
    return str_of(arena_printf(a, "{\"protected\":\"%s\",\"payload\":\"%s\",\"signature\":\"%s\"}",
                               protected, payload,
                               encoded(a, str_make(signature, sizeof signature))));
}

static void send_request(void *ctx)
{
    struct acme *m = ctx;
    const bool own = m->step == looked,
               plain = own || m->step == got_directory || m->step == got_nonce;
    struct str body = plain || m->arena.failed ? STR("") : signed_request(m);
    struct http_url url;
    if (m->arena.failed)
        fail(m, NULL);
    else if (loop_now_ms(m->o.loop) > m->deadline_ms)
        fail(m, "the order took more than ten minutes");
    else if (http_url_parse(str_of(m->url), &url, NULL) < 0 ||
             (!own && !http_url_same_origin(&url, &m->origin)))
        fail(m,
             "the server returned no same-origin URL for the next step: is it an ACME directory?");
    else
        fetch_start(&m->fetch, &url, own ? json_path_cstr(json_first(m->challenges), "host") : NULL,
                    body, own ? LOOK_MS : REQUEST_MS);
}

static void request(struct acme *m, const char *url, const struct json *payload, step_fn *step)
{
    m->url = url;
    m->payload = payload;
    m->step = step;
    m->repeats = 0;
    m->pause_ms = PAUSE_MS;
    loop_timer_set(m->o.loop, &m->timer, 0);
}

static void retry_request(struct acme *m)
{
    loop_timer_set(m->o.loop, &m->timer, m->pause_ms);
    m->pause_ms = 2 * m->pause_ms < LONGEST_PAUSE_MS ? 2 * m->pause_ms : LONGEST_PAUSE_MS;
}

static void on_response(void *ctx, const char *failure)
{
    struct acme *m = ctx;
    struct json *answer;
    if (failure || json_parse(&m->arena, buf_str(&m->fetch.body), NULL, &answer, NULL) < 0)
        answer = NULL;
    if (m->step == looked || (!failure && m->fetch.status < 300))
        m->step(m, answer);
    else if (str_ends(json_path_str(answer, "type"), STR(":badNonce")) && m->repeats++ < REPEATS)
        send_request(m);
    else if ((failure || m->fetch.status >= 500) && m->repeats++ < REPEATS / 4)
        retry_request(m);
    else if (failure)
        fail(m, failure);
    else
        fail(m, arena_printf(&m->arena, "%s responded with %d: %s", m->fetch.host, m->fetch.status,
                             json_path_cstr(answer, "detail")));
}

static bool has_status(const struct json *answer, const char *status)
{
    return str_is(json_path_str(answer, "status"), status);
}

static void got_certificate(struct acme *m, const struct json *answer)
{
    struct buf key CLEANUP_BUF = {0};
    struct str chain = buf_str(&m->fetch.body), kept;
    (void)answer;
    buf_init(&key, TEXT_BYTES);
    if (!m->key || !cert_is_of_key(chain, m->key)) {
        fail(m, "the server's response is not a certificate for the requested key");
    } else if (crypto_key_private_pem(m->key, &key) < 0 ||
               !(kept = arena_str(&m->arena, buf_str(&key))).p) {
        fail(m, NULL);
    } else {
        m->outcome = (struct acme_outcome){.chain_pem = chain, .key_pem = kept};
        m->o.changed(m->o.ctx);
    }
}

static void finalized(struct acme *m, const struct json *answer)
{
    (void)answer;
    request(m, m->order, NULL, got_order);
}

static void finalize(struct acme *m, const struct json *order)
{
    struct cert_profile profile = {.common_name = ""};
    struct json *payload = json_new(&m->arena, JSON_OBJECT);
    struct buf pem CLEANUP_BUF = {0};
    struct err err = {0};
    struct str der;
    buf_init(&pem, TEXT_BYTES);
    JSON_EACH (host, m->o.hosts) {
        profile.dns[profile.dns_count++] = host->key.p;
        if (!*profile.common_name && host->key.n <= COMMON_NAME_BYTES)
            profile.common_name = host->key.p;
    }
    if (crypto_key_generate(&m->key, &err) < 0 || csr_make(&profile, m->key, &pem, &err) < 0 ||
        pem_find(&m->arena, buf_str(&pem), "CERTIFICATE REQUEST", &der, &err) < 0) {
        fail(m, arena_strdup(&m->arena, err.text));
        return;
    }
    json_set_cstr(&m->arena, payload, "csr", encoded(&m->arena, der));
    request(m, json_path_cstr(order, "finalize"), payload, finalized);
}

static void got_order(struct acme *m, const struct json *answer)
{
    if (has_status(answer, "valid"))
        request(m, json_path_cstr(answer, "certificate"), NULL, got_certificate);
    else if (has_status(answer, "invalid"))
        fail_with(m, "the order is invalid", json_get(answer, "error"));
    else if (has_status(answer, "ready") && !m->key)
        finalize(m, answer);
    else
        retry_request(m);
}

static void accepted(struct acme *m, const struct json *answer)
{
    (void)answer;
    request(m, json_path_cstr(m->at, "authorization"), NULL, got_validation);
}

static void accept_from(struct acme *m, const struct json *challenge)
{
    if ((m->at = challenge))
        request(m, json_path_cstr(challenge, "url"), json_new(&m->arena, JSON_OBJECT), accepted);
    else
        request(m, m->order, NULL, got_order);
}

static const struct json *http_challenge(const struct json *authorization)
{
    JSON_EACH (challenge, json_get(authorization, "challenges"))
        if (str_is(json_path_str(challenge, "type"), "http-01"))
            return challenge;
    return NULL;
}

static void got_validation(struct acme *m, const struct json *answer)
{
    if (has_status(answer, "valid"))
        accept_from(m, m->at->next);
    else if (has_status(answer, "pending"))
        retry_request(m);
    else
        fail_with(m, json_path_cstr(m->at, "host"), json_get(http_challenge(answer), "error"));
}

/* All challenges are in one route set: who serves the first serves them all. */
static void look_from(struct acme *m, const struct json *server)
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
    request(m,
            arena_printf(&m->arena, "http://%s" ACME_CHALLENGE_PATH "%s",
                         net_addr_format(&addr, true, text), json_path_cstr(first, "token")),
            NULL, looked);
}

static void looked(struct acme *m, const struct json *answer)
{
    (void)answer;
    if (str_eq(buf_str(&m->fetch.body), json_path_str(json_first(m->challenges), "answer")))
        look_from(m, m->at->next);
    else if (loop_now_ms(m->o.loop) > m->looking_until_ms)
        look_from(m, NULL);
    else
        retry_request(m);
}

static void authorize_from(struct acme *m, const struct json *url)
{
    if ((m->at = url)) {
        request(m, json_cstr(url), NULL, got_authorization);
        return;
    }
    m->outcome.challenges = m->challenges;
    m->o.changed(m->o.ctx);
    m->looking_until_ms = loop_now_ms(m->o.loop) + LOOKING_MS;
    look_from(m, json_first(m->o.servers));
}

static void got_authorization(struct acme *m, const struct json *answer)
{
    struct arena *a = &m->arena;
    struct json *challenge = json_clone(a, http_challenge(answer));
    struct str host = json_path_str(answer, "identifier.value"),
               token = json_path_str(challenge, "token");
    uint8_t thumbprint[SHA256_BYTES];
    if (!has_status(answer, "valid")) {
        if (!is_token(token) || strpbrk(token.p, ".%#") || !json_get_str(m->o.hosts, host)) {
            fail(m, "the server offers no http-01 challenge for one of the hosts");
            return;
        }
        sha256_of(str_of(m->jwk), thumbprint);
        json_set_str(a, challenge, "host", host);
        json_set_cstr(a, challenge, "authorization", m->url);
        json_set_str(a, challenge, "answer",
                     str_of(arena_printf(a, "%s.%s", token.p,
                                         encoded(a, str_make(thumbprint, sizeof thumbprint)))));
        json_append(a, m->challenges, challenge);
    }
    authorize_from(m, m->at->next);
}

static void ordered(struct acme *m, const struct json *answer)
{
    m->order = arena_strdup(&m->arena, m->fetch.location);
    authorize_from(m, json_first(json_get(answer, "authorizations")));
}

static void got_account(struct acme *m, const struct json *answer)
{
    struct arena *a = &m->arena;
    struct json *payload = json_new(a, JSON_OBJECT);
    (void)answer;
    m->account = arena_strdup(a, m->fetch.location);
    JSON_EACH (host, m->o.hosts) {
        struct json *identifier = ctl_tree(a, "{\"type\":\"dns\"}");
        json_set_str(a, identifier, "value", host->key);
        json_append(a, json_array_at(a, payload, "identifiers"), identifier);
    }
    request(m, json_path_cstr(m->directory, "newOrder"), payload, ordered);
}

static void got_nonce(struct acme *m, const struct json *answer)
{
    struct arena *a = &m->arena;
    struct json *payload = ctl_tree(a, "{\"termsOfServiceAgreed\":true}");
    (void)answer;
    if (m->o.email.n)
        json_append(a, json_array_at(a, payload, "contact"),
                    json_new_str(a, str_of(arena_printf(a, "mailto:%s", m->o.email.p))));
    request(m, json_path_cstr(m->directory, "newAccount"), payload, got_account);
}

static void got_directory(struct acme *m, const struct json *answer)
{
    m->directory = answer;
    request(m, json_path_cstr(answer, "newNonce"), NULL, got_nonce);
}

/* In the spelling of RFC 7638, which is hashed. A P-256 key's DER ends with its point. */
static int describe_key(struct acme *m, struct err *err)
{
    enum { P256_DER_BYTES = 91 };
    struct buf der CLEANUP_BUF = {0};
    buf_init(&der, TEXT_BYTES);
    if (crypto_key_parse(m->o.account_key_pem, &m->account_key, NULL) < 0 ||
        crypto_key_public_der(m->account_key, &der) < 0 || buf_len(&der) != P256_DER_BYTES)
        return err_set(err, E_INVALID, "the account's Secret in kube-system has no P-256 key");
    const char *y = buf_str(&der).p + P256_DER_BYTES - COORDINATE_BYTES;
    m->jwk = arena_printf(&m->arena, "{\"crv\":\"P-256\",\"kty\":\"EC\",\"x\":\"%s\",\"y\":\"%s\"}",
                          encoded(&m->arena, str_make(y - COORDINATE_BYTES, COORDINATE_BYTES)),
                          encoded(&m->arena, str_make(y, COORDINATE_BYTES)));
    return 0;
}

static int begin(struct acme *m, struct err *err)
{
    struct tls_config trust = {.trust_pem = m->o.trust_pem, .peer = TLS_PEER_REQUIRED};
    struct arena *a = &m->arena;
    if (json_count(m->o.hosts) > CERT_MAX_NAMES)
        return err_set(err, E_LIMIT, "a certificate can have at most %d hosts", CERT_MAX_NAMES);
    if (http_url_parse(m->o.directory, &m->origin, NULL) < 0 || !m->origin.https)
        return err_set(err, E_INVALID, "the directory is not an https URL");
    m->o.email = arena_str(a, m->o.email);
    m->o.hosts = json_clone(a, m->o.hosts);
    m->o.servers = json_clone(a, m->o.servers);
    m->challenges = json_new(a, JSON_ARRAY);
    m->deadline_ms = loop_now_ms(m->o.loop) + ORDER_MS;
    request(m, arena_str(a, m->o.directory).p, NULL, got_directory);
    int rc = describe_key(m, err);
    return rc < 0 ? rc : tls_context_new(&trust, &m->fetch.tls, err);
}

int acme_new(const struct acme_options *o, struct acme **ret_acme, struct err *err)
{
    struct acme *m = mem_zalloc(sizeof *m);
    if (!m)
        return err_set(err, E_NOMEM, "out of memory");
    m->o = *o;
    m->fetch = (struct fetch){
        .loop = o->loop, .net = o->net, .machine = o->machine, .done = on_response, .ctx = m};
    fetch_init(&m->fetch);
    arena_init(&m->arena, ORDER_BYTES);
    loop_timer_init(&m->timer, send_request, m);
    int rc = begin(m, err);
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
    fetch_done(&m->fetch);
    tls_context_release(m->fetch.tls);
    crypto_key_free(m->account_key);
    crypto_key_free(m->key);
    arena_done(&m->arena);
    mem_free(m);
}

const struct acme_outcome *acme_outcome(const struct acme *m)
{
    return &m->outcome;
}
