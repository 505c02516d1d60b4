/*
 * See console_login.h. A record's content is the original credential, in one of two forms:
 *
 *   {notAfter, token}
 *   {notAfter, user, uid, groups, extra, publicHash, issued, trust}    a client certificate
 *
 * `trust` is the CA bundle that accepted the certificate. The session ends if a CA leaves it.
 *
 * A session adds `loginTime`, and a remembered browser its `publicKey`. The codes and sessions that
 * come from a browser also have `browser`, the key of its record, and end with that.
 */
#include "controlplane/api/auth/console_login.h"

#include "controlplane/api/auth/console_browsers.h"
#include "controlplane/api/auth/console_record.h"
#include "controlplane/api/auth/oidc/oidc_login.h"
#include "controlplane/api/auth/revocations.h"
#include "controlplane/api/auth/signed_code.h"
#include "controlplane/api/auth/tokens.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/format.h"
#include "lib/base/identities.h"
#include "lib/codec/jwt.h"
#include "lib/codec/pem.h"
#include "lib/codec/time.h"

#define SESSION_PREFIX "keelson-session."
#define BROWSER_PREFIX "keelson-browser."

enum { SECRET_BYTES = 32, SWEEP_INTERVAL_MS = 60 * 1000, VERIFY_INTERVAL_MS = 10 * 1000 };

enum presented { PRESENTED_CREDENTIAL, PRESENTED_CODE, PRESENTED_SESSION, PRESENTED_BROWSER };

struct console_login { /* in the request's arena */
    enum presented presented;
    struct str key;       /* of the record of a code or session */
    struct str code_text; /* what a remembered browser must have signed */
    struct json *credential;
    struct signed_code code; /* if it is one. Its record then says that it was used */
    struct json *response;   /* to send once the store has the change */
    int64_t verified_ms;     /* when the token in `credential` last was */
    bool token_refused;
};

static int64_t now_s(struct api *api)
{
    return api_now_us(api) / 1000000;
}

static bool is_request(const struct api_request *r, const char *method, const char *path)
{
    return str_is(r->url.path, path) && cstr_eq(r->method, method);
}

static int attach(struct api_request *r, struct console_login login)
{
    struct console_login *copy = arena_alloc(&r->arena, sizeof *copy);
    if (!copy || r->arena.failed)
        return fail_memory(r);
    *copy = login;
    r->console_login = copy;
    return 0;
}

static int fail_ended(struct api_request *r, enum presented presented)
{
    fail_status(r, 401, "Unauthorized", NULL, "Unauthorized: %s; run `keelson ui` for a new link",
                presented == PRESENTED_CODE ? "the login link was already used or has expired"
                                            : "the session has ended");
    return -E_UNAUTHORIZED;
}

static int fail_disabled(struct api_request *r)
{
    fail_status(r, 403, "Forbidden", NULL, "the web console is disabled on %s by api.web_console",
                r->api->node_name);
    return -E_FORBIDDEN;
}

/* ---- the original credential ---- */

int console_login_keep_certificate(struct api_request *r, int64_t not_after_s)
{
    struct arena *a = &r->arena;
    char hash[SHA256_HEX];
    if (!is_request(r, "POST", CONSOLE_CODE_PATH))
        return 0;
    struct json *c = json_new(a, JSON_OBJECT);
    hex_encode(hash, r->certificate.public_hash, SHA256_BYTES);
    json_set_i64(a, c, "notAfter", not_after_s);
    json_set_cstr(a, c, "user", r->user.name);
    json_set_cstr(a, c, "uid", r->user.uid);
    for (size_t i = 0; i < r->user.group_count; i++)
        json_append(a, json_array_at(a, c, "groups"), json_new_cstr(a, r->user.groups[i]));
    if (r->user.extra)
        json_set(a, c, "extra", json_clone(a, r->user.extra));
    json_set_cstr(a, c, "publicHash", hash);
    json_set_i64(a, c, "issued", r->certificate.issued_s);
    json_set_cstr(a, c, "trust", r->api->ca_pem);
    return attach(r, (struct console_login){.credential = c});
}

int console_login_keep_token(struct api_request *r, struct str token)
{
    struct arena *a = &r->arena;
    struct jwt jwt;
    if (!is_request(r, "POST", CONSOLE_CODE_PATH))
        return 0;
    struct json *c = json_new(a, JSON_OBJECT);
    const struct json *claims = jwt_parse(a, token, &jwt, NULL) == 0 ? jwt.payload : NULL;
    json_set_i64(a, c, "notAfter", json_path_i64(claims, "exp", INT64_MAX));
    json_set_str(a, c, "token", token);
    return attach(r, (struct console_login){.credential = c});
}

static int restore_certificate(struct api_request *r, const struct json *c)
{
    r->user = (struct user){.name = json_path_cstr(c, "user"),
                            .uid = json_path_cstr(c, "uid"),
                            .extra = json_get(c, "extra")};
    for (const struct json *group = json_first(json_get(c, "groups")); group; group = group->next)
        if (!user_append_group(&r->arena, &r->user, json_cstr(group)))
            return -E_NOMEM;
    r->certificate = (struct request_certificate){.user = r->user.name,
                                                  .issued_s = json_path_i64(c, "issued", 0),
                                                  .of_worker = identity_is_node(r->user.name)};
    return hex_decode(r->certificate.public_hash, SHA256_BYTES, json_path_str(c, "publicHash"));
}

/* Returns as tokens_verify does. */
static int restore_user(struct api_request *r, const struct json *c,
                        void (*resume)(struct api_request *r))
{
    struct err err = {0};
    const struct token_query q = {
        .token = json_path_str(c, "token"), .arena = &r->arena, .resume = resume};
    return q.token.n ? tokens_verify(r, &q, &r->user, &err) : restore_certificate(r, c);
}

/* ---- authentication ---- */

bool console_login_owns(struct str token)
{
    return str_starts(token, STR(CONSOLE_CODE_PREFIX)) || str_starts(token, STR(SESSION_PREFIX)) ||
           str_starts(token, STR(BROWSER_PREFIX));
}

static bool has_ended(const struct api_request *r)
{
    const struct console_login *login = r->console_login;
    const struct request_certificate *c = &r->certificate;
    if (!login || login->presented == PRESENTED_CREDENTIAL)
        return false;
    const struct store_value *v = store_get(r->api->store, login->key);
    if (login->code.id.n ? v != NULL : !console_record_is_live(v, now_s(r->api)))
        return true;
    const struct str browser = json_path_str(login->credential, "browser");
    if (browser.n && !console_record_is_live(store_get(r->api->store, browser), now_s(r->api)))
        return true;
    if (!c->user)
        return false;
    const struct revocation_list *revoked = revocations_current(r->api);
    return !revoked || revocation_list_has(revoked, c->user, c->public_hash, c->issued_s) ||
           !pem_contains_all(str_of(r->api->ca_pem), json_path_str(login->credential, "trust"));
}

int console_login_check(struct api_request *r)
{
    return has_ended(r) ? fail_ended(r, r->console_login->presented) : 0;
}

static int authenticate_signed(struct api_request *r, struct str token)
{
    struct arena *a = &r->arena;
    struct console_login login = {.presented = PRESENTED_CODE};
    int rc = signed_code_verify(a, token, str_of(r->api->ca_pem), now_s(r->api), &login.code);
    login.credential = login.code.credential;
    if (rc == 0 && (rc = console_record_key(a, login.code.id, &login.key)) == 0)
        rc = restore_certificate(r, login.credential);
    if (rc < 0)
        return rc == -E_NOMEM ? fail_memory(r) : fail_ended(r, PRESENTED_CODE);
    rc = attach(r, login);
    return rc == 0 ? console_login_check(r) : rc;
}

int console_login_authenticate(struct api_request *r, struct str token,
                               void (*resume)(struct api_request *r))
{
    const bool is_code = str_starts(token, STR(CONSOLE_CODE_PREFIX));
    struct console_login login = {.presented = is_code ? PRESENTED_CODE : PRESENTED_SESSION,
                                  .verified_ms = loop_now_ms(r->api->loop)};
    if (!r->api->web_console)
        return fail_disabled(r);
    if (is_code && !is_request(r, "POST", CONSOLE_SESSION_PATH)) {
        fail_status(r, 401, "Unauthorized", NULL,
                    "Unauthorized: a login code is not a token; open its link in a browser");
        return -E_UNAUTHORIZED;
    }
    if (str_starts(token, STR(BROWSER_PREFIX))) {
        login.presented = PRESENTED_BROWSER;
        if (!is_request(r, "POST", CONSOLE_CHALLENGE_PATH)) {
            fail_status(r, 401, "Unauthorized", NULL,
                        "Unauthorized: a browser's secret is not a token");
            return -E_UNAUTHORIZED;
        }
    }
    if (is_code)
        login.code_text = arena_str(&r->arena, token);
    if (signed_code_owns(token))
        return authenticate_signed(r, token);
    if (console_record_key(&r->arena, token, &login.key) < 0)
        return fail_memory(r);
    /* Another member may have stored it a moment ago. */
    if (!store_get(r->api->store, login.key) && request_catch_up(r, resume) == REQUEST_WAITS)
        return REQUEST_WAITS;
    const struct store_value *v = store_get(r->api->store, login.key);
    if (!console_record_is_live(v, now_s(r->api)))
        return fail_ended(r, login.presented);
    int rc = console_record_open(&r->arena, token, v, &login.credential);
    if (rc == 0)
        rc = restore_user(r, login.credential, resume);
    if (rc == -E_TOO_MANY)
        return api_pool_refuse(r, API_POOL_OIDC_BYTES);
    if (rc < 0)
        return rc == -E_NOMEM ? fail_memory(r) : fail_ended(r, login.presented);
    if (rc == 0)
        rc = attach(r, login);
    return rc == 0 ? console_login_check(r) : rc;
}

/* ---- requests ---- */

static struct console_record record_for(struct api_request *r, int64_t lifetime_s)
{
    const struct json *credential = r->console_login->credential;
    const int64_t wanted_s = now_s(r->api) + lifetime_s;
    const int64_t limit_s = json_path_i64(credential, "notAfter", 0);
    return (struct console_record){.pool = r->certificate.user ? CONSOLE_POOL_CERTIFICATES
                                                               : CONSOLE_POOL_TOKENS,
                                   .expires_s = wanted_s < limit_s ? wanted_s : limit_s,
                                   .user = r->user.name,
                                   .content = credential,
                                   .holder = r->holder.text};
}

/* Makes a secret for the record, and a response that has it as `field`. -E_NOMEM. */
static int issue(struct api_request *r, const struct console_record *record, const char *prefix,
                 const char *field, struct store_op *ret_put)
{
    struct arena *a = &r->work;
    uint8_t random[SECRET_BYTES];
    char encoded[2 * SECRET_BYTES], expiry[TIME_TEXT];
    arena_clear(a);
    crypto_random(random, sizeof random);
    const size_t length = base64url_encode(encoded, random, sizeof random);
    const char *secret = arena_printf(a, "%s%.*s", prefix, (int)length, encoded);
    if (!secret)
        return -E_NOMEM;
    struct json *response = r->console_login->response = json_new(a, JSON_OBJECT);
    time_format(record->expires_s * 1000000, expiry);
    json_set_cstr(a, response, field, secret);
    json_set_cstr(a, response, "user", record->user);
    json_set_cstr(a, response, "expirationTimestamp", expiry);
    return console_record_put(a, str_of(secret), record, ret_put);
}

static void respond(struct api_request *r, const struct store_result *result)
{
    const struct json *response = r->console_login->response;
    if (result->rc == -E_UNAVAILABLE)
        fail_status(r, 503, "ServiceUnavailable", NULL,
                    "login links and logout need quorum, and the store has no leader: see "
                    "`keelson health`");
    else if (result->rc < 0)
        fail_store(r, result->rc);
    else if (response)
        reply_tree(r, 201, response);
    else
        reply_bytes(r, 200, "application/json", STR("{}\n"));
}

/* To the address that the client has used, which may be that of a tunnel. -E_NOMEM. */
static int add_link(struct api_request *r)
{
    struct json *response = r->console_login->response;
    if (r->host.n)
        json_set_str(&r->work, response, "link",
                     str_of(arena_printf(&r->work, "https://" STR_FMT "/ui/#code=%s",
                                         STR_ARG(r->host), json_path_cstr(response, "code"))));
    return r->work.failed ? -E_NOMEM : 0;
}

static void create_code(struct api_request *r);

static void code_stored(struct api_request *r, const struct store_result *result)
{
    if (result->rc == -E_CONFLICT && ++r->attempts < WRITE_RETRIES)
        create_code(r);
    else
        respond(r, result);
}

/* A step (request.h). */
static int find_room(struct api_request *r, const struct console_record *record,
                     struct console_room *ret_room)
{
    const int rc = console_record_find_room(r->api->store, record, ret_room);
    if (rc == -E_LIMIT)
        fail_status(r, 429, "TooManyRequests", NULL,
                    "the web console has reached its limit of %d %s", CONSOLE_RECORDS_PER_POOL,
                    record->label ? "remembered browsers"
                                  : "sessions: log in with a token instead");
    else if (rc < 0)
        fail_memory(r);
    else if (ret_room->holds_most)
        client_pool_report(&r->api->pools[API_POOL_CONSOLE_SESSIONS], r->holder.text);
    return rc;
}

static void create_code(struct api_request *r)
{
    const struct console_record record = record_for(r, (int64_t)CONSOLE_CODE_MINUTES * 60);
    const bool is_challenge = r->console_login->presented == PRESENTED_BROWSER;
    struct console_room room;
    if (is_challenge)
        json_set_str(&r->arena, r->console_login->credential, "browser", r->console_login->key);
    if (find_room(r, &record, &room) != 0)
        return;
    struct store_op ops[2] = {[1] = {.is_delete = true, .key = room.evict}};
    if (r->arena.failed || issue(r, &record, CONSOLE_CODE_PREFIX, "code", &ops[0]) < 0 ||
        (!is_challenge && add_link(r) < 0))
        fail_memory(r);
    else
        request_txn(r, &room.unchanged, 1, ops, room.evict.n ? 2 : 1, code_stored);
}

static bool is_fresh_from_link(struct api *api, const struct json *credential)
{
    const int64_t age_s = now_s(api) - json_path_i64(credential, "loginTime", 0);
    return !json_get(credential, "publicKey") && age_s <= (int64_t)CONSOLE_REMEMBER_MINUTES * 60;
}

static struct console_record browser_record(struct api_request *r)
{
    struct console_record record = record_for(r, (int64_t)CONSOLE_BROWSER_DAYS * 24 * 3600);
    record.pool =
        r->certificate.user ? CONSOLE_POOL_CERTIFICATE_BROWSERS : CONSOLE_POOL_TOKEN_BROWSERS;
    return record;
}

static void create_browser(struct api_request *r);

static void browser_stored(struct api_request *r, const struct store_result *result)
{
    if (result->rc != -E_CONFLICT || ++r->attempts >= WRITE_RETRIES)
        respond(r, result);
    else if (console_login_check(r) == 0)
        create_browser(r);
}

/* The session ends, so that revoking the browser leaves none, and a link yields one browser. */
static void create_browser(struct api_request *r)
{
    struct console_login *login = r->console_login;
    const struct str key = url_param(&r->url, "key");
    const char *refusal = NULL;
    if (!format_allows(store_format(r->api->store), GATE_REMEMBERED_BROWSERS))
        refusal = "remembering a browser requires that all control plane nodes are confirmed on "
                  "this release";
    else if (!is_fresh_from_link(r->api, login->credential))
        refusal = "a browser can be remembered only in the first minutes after a login link was "
                  "opened: get a new link";
    if (refusal) {
        fail_status(r, 403, "Forbidden", NULL, "%s", refusal);
        return;
    }
    const int rc = console_browser_verify(key, STR(""), STR(""));
    if (rc == -E_UNAUTHORIZED) {
        fail_bad_request(r, "key must be an uncompressed P-256 point in base64url");
        return;
    }
    struct console_record record = browser_record(r);
    struct json *content = json_clone(&r->arena, login->credential);
    struct console_room room;
    json_set_str(&r->arena, content, "publicKey", key);
    record.content = content;
    record.label = console_browser_label(r);
    if (find_room(r, &record, &room) != 0)
        return;
    const struct store_compare compares[] = {room.unchanged,
                                             {.kind = STORE_COMPARE_EXISTS, .key = login->key}};
    struct store_op ops[3] = {
        [1] = {.is_delete = true, .key = login->key}, [2] = {.is_delete = true, .key = room.evict}};
    if (rc < 0 || r->arena.failed || issue(r, &record, BROWSER_PREFIX, "secret", &ops[0]) < 0 ||
        !json_set_str(&r->work, login->response, "id", console_record_id(ops[0].key)))
        fail_memory(r);
    else
        request_txn(r, compares, 2, ops, room.evict.n ? 3 : 2, browser_stored);
}

/* A step (request.h). */
static int check_signature(struct api_request *r)
{
    const struct console_login *login = r->console_login;
    const struct str key = json_path_str(login->credential, "publicKey");
    if (!key.n)
        return 0;
    ASSERT(login->code_text.n);
    const int rc = console_browser_verify(key, login->code_text, url_param(&r->url, "signature"));
    if (rc == -E_UNAUTHORIZED)
        fail_status(r, 401, "Unauthorized", NULL,
                    "Unauthorized: this code needs the signature of the browser's key");
    else if (rc < 0)
        fail_memory(r);
    return rc;
}

/* Only if that would outlast the session. -E_NOMEM. */
static int offer_to_remember(struct api_request *r, const struct console_record *session)
{
    const int64_t until_s = browser_record(r).expires_s;
    char text[TIME_TEXT];
    time_format(until_s * 1000000, text);
    if (until_s > session->expires_s && is_fresh_from_link(r->api, session->content) &&
        format_allows(store_format(r->api->store), GATE_REMEMBERED_BROWSERS))
        json_set_cstr(&r->work, r->console_login->response, "rememberUntil", text);
    return r->work.failed ? -E_NOMEM : 0;
}

static void session_stored(struct api_request *r, const struct store_result *result)
{
    if (result->rc == -E_CONFLICT)
        fail_ended(r, PRESENTED_CODE);
    else
        respond(r, result);
}

static void create_session(struct api_request *r)
{
    const struct console_record record = record_for(r, (int64_t)CONSOLE_SESSION_HOURS * 3600);
    const struct signed_code *code = &r->console_login->code;
    /* Of no user, so that no login evicts it. */
    const struct console_record used = {
        .pool = CONSOLE_POOL_CERTIFICATES, .expires_s = code->expires_s, .user = "", .holder = ""};
    const struct store_compare unused = {.kind = code->id.n ? STORE_COMPARE_MOD_REVISION
                                                            : STORE_COMPARE_EXISTS,
                                         .key = r->console_login->key};
    struct store_op ops[2] = {{.is_delete = true, .key = unused.key}};
    if (check_signature(r) != 0)
        return;
    json_set_i64(&r->arena, r->console_login->credential, "loginTime", now_s(r->api));
    if (r->arena.failed || issue(r, &record, SESSION_PREFIX, "token", &ops[1]) < 0 ||
        offer_to_remember(r, &record) < 0 ||
        (code->id.n && console_record_put(&r->work, code->id, &used, &ops[0]) < 0))
        fail_memory(r);
    else
        request_txn(r, &unused, 1, ops, 2, session_stored);
}

static void delete_session(struct api_request *r)
{
    const struct store_op op = {.is_delete = true, .key = r->console_login->key};
    request_txn(r, NULL, 0, &op, 1, respond);
}

static const struct route {
    const char *method, *path;
    void (*handle)(struct api_request *r);
    enum presented needs;
    const char *otherwise;
} routes[] = {
    {"POST", CONSOLE_CODE_PATH, create_code, PRESENTED_CREDENTIAL,
     "a session cannot create login links"},
    {"POST", CONSOLE_SESSION_PATH, create_session, PRESENTED_CODE,
     "the bearer token must be a login code"},
    {"DELETE", CONSOLE_SESSION_PATH, delete_session, PRESENTED_SESSION,
     "the bearer token must be that of a session"},
    {"POST", CONSOLE_BROWSERS_PATH, create_browser, PRESENTED_SESSION,
     "the bearer token must be that of a session"},
    {"POST", CONSOLE_CHALLENGE_PATH, create_code, PRESENTED_BROWSER,
     "the bearer token must be a browser's secret"},
};

bool console_login_handle(struct api_request *r)
{
    if (str_is(r->url.path, OIDC_LOGIN_PATH)) {
        oidc_login_serve(r);
        return true;
    }
    if (is_request(r, "GET", CONSOLE_BROWSERS_PATH) ||
        is_request(r, "DELETE", CONSOLE_BROWSERS_PATH)) {
        console_browsers_serve(r);
        return true;
    }
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        const struct route *route = &routes[i];
        if (!is_request(r, route->method, route->path))
            continue;
        if (!r->api->web_console)
            fail_disabled(r);
        else if (r->as)
            fail_status(r, 403, "Forbidden", NULL,
                        "an impersonated user cannot log in to the web console: use that user's "
                        "own credentials");
        else if (route->needs == PRESENTED_CREDENTIAL && r->origin.p) /* as behind kubectl proxy */
            fail_status(r, 403, "Forbidden", NULL,
                        "a web page cannot create login links: run `keelson ui`");
        else if (!r->console_login || r->console_login->presented != route->needs)
            fail_status(r, 403, "Forbidden", NULL, "%s", route->otherwise);
        else
            route->handle(r);
        return true;
    }
    return false;
}

/* ---- long-running requests ---- */

/* Any other request ends by its deadline. */
static bool is_stream_of_session(const struct api_request *r)
{
    return r->console_login && r->console_login->presented == PRESENTED_SESSION &&
           (r->guarded || r->head_sent || !r->timeout_ms);
}

static struct api_request *find_stream(struct api *api,
                                       bool (*matches)(struct api_request *r, const void *arg),
                                       const void *arg)
{
    struct api_request *r;
    LIST_EACH (r, &api->requests, link)
        if (is_stream_of_session(r) && matches(r, arg))
            return r;
    LIST_EACH (r, &api->guarded, link)
        if (is_stream_of_session(r) && matches(r, arg))
            return r;
    return NULL;
}

/* Visits all streams, since it matches none. */
static bool share_token_state(struct api_request *r, const void *arg)
{
    const struct console_login *checked = arg;
    if (str_eq(r->console_login->key, checked->key)) {
        r->console_login->verified_ms = checked->verified_ms;
        r->console_login->token_refused |= checked->token_refused;
    }
    return false;
}

/* `check` is a request of the server's own, because a token may have to wait for its issuer. */
static void verify_token(struct api_request *check)
{
    struct console_login *login = check->state;
    const int rc = restore_user(check, login->credential, verify_token);
    if (rc == REQUEST_WAITS)
        return;
    login->verified_ms = loop_now_ms(check->api->loop);
    login->token_refused = rc == -E_UNAUTHORIZED;
    if (login->token_refused)
        find_stream(check->api, share_token_state, login);
    request_end(check);
}

static bool has_token_to_verify(struct api_request *r, const void *unused)
{
    (void)unused;
    return !r->certificate.user &&
           loop_now_ms(r->api->loop) - r->console_login->verified_ms >= VERIFY_INTERVAL_MS;
}

/* Once for all streams of r's session. Without memory, the next interval tries again. */
static void begin_to_verify_token(struct api_request *r)
{
    r->console_login->verified_ms = loop_now_ms(r->api->loop);
    find_stream(r->api, share_token_state, r->console_login);
    struct api_request *check = request_new_internal(r->api);
    if (!check)
        return;
    struct console_login *login = check->state = arena_alloc(&check->arena, sizeof *login);
    if (login)
        *login = (struct console_login){
            .key = arena_str(&check->arena, r->console_login->key),
            .credential = json_clone(&check->arena, r->console_login->credential)};
    check->holder = r->holder;
    if (check->arena.failed)
        request_end(check);
    else
        verify_token(check);
    request_leave(check);
}

static bool must_close(struct api_request *r, const void *unused)
{
    (void)unused;
    return r->console_login->token_refused || has_ended(r);
}

void console_login_tick(struct api *api)
{
    for (struct api_request *r; (r = find_stream(api, has_token_to_verify, NULL));)
        begin_to_verify_token(r);
    /* From the start each time: ending one request can end others. */
    for (struct api_request *r; (r = find_stream(api, must_close, NULL));) {
        request_enter(r);
        if (r->watching && r->head_sent)
            request_end(r);
        else
            request_abort(r);
        request_leave(r);
    }
    if (loop_now_ms(api->loop) - api->console_swept_ms >= SWEEP_INTERVAL_MS &&
        store_leading(api->store)) {
        api->console_swept_ms = loop_now_ms(api->loop);
        console_record_sweep(api->store, now_s(api));
    }
}
