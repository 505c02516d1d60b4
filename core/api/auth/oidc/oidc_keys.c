/*
 * See oidc_keys.h.
 *
 *   discovery: resolve -> GET ISSUER/.well-known/openid-configuration
 *   keys:      resolve -> GET jwks_uri -> the API
 *
 * Each step begins from the timer, so that no transport is freed from within its own callback.
 */
#include "api/auth/oidc/oidc_keys.h"

#include <stdio.h>

#include "base/log.h"
#include "client/https.h"
#include "port/tls.h"
#include "wire/http/http_url.h"
#include "wire/resolve.h"

enum {
    REFRESH_MS = 10 * 60 * 1000,
    RETRY_LEAST_MS = 2000,
    RETRY_MOST_MS = 5 * 60 * 1000,
    DOCUMENT_BYTES = 256 * 1024,
};

enum step { STEP_DISCOVERY, STEP_KEYS };

struct oidc_keys {
    struct loop *loop;
    struct net net;
    const struct machine_net *own;
    struct api *api;
    char issuer[HTTP_URL_BYTES];
    struct tls_context *tls;
    enum step step;
    struct http_url url; /* of the step */
    struct client client;
    struct client_call *call;
    bool has_client;
    struct resolve *resolve; /* under way, or NULL */
    struct loop_timer timer;
    int64_t retry_ms;
};

bool oidc_settings(const struct json *j, struct api_oidc *ret, struct str *ret_ca)
{
    if (!j)
        return false;
    *ret = (struct api_oidc){.issuer = json_path_cstr(j, "issuer_url"),
                             .client_id = json_path_cstr(j, "client_id"),
                             .username_claim = json_path_cstr(j, "username_claim"),
                             .username_prefix = json_path_cstr(j, "username_prefix"),
                             .groups_claim = json_path_cstr(j, "groups_claim"),
                             .groups_prefix = json_path_cstr(j, "groups_prefix")};
    *ret_ca = json_path_str(j, "ca");
    return true;
}

/* ---- ends of a step ---- */

static void drop(struct oidc_keys *k)
{
    resolve_cancel(k->resolve);
    k->resolve = NULL;
    if (k->call)
        client_cancel(&k->client, k->call);
    k->call = NULL;
    if (k->has_client)
        client_https_free(&k->client);
    k->has_client = false;
}

static void again(struct oidc_keys *k, const char *why)
{
    log_warn("keys of %s: %s", k->issuer, why);
    k->step = STEP_DISCOVERY;
    loop_timer_set(k->loop, &k->timer, k->retry_ms);
    k->retry_ms = k->retry_ms * 2 < RETRY_MOST_MS ? k->retry_ms * 2 : RETRY_MOST_MS;
}

static void take_discovery(struct oidc_keys *k, struct str body)
{
    struct arena a CLEANUP_ARENA;
    struct json *doc;
    struct err err = {0};
    arena_init(&a, 4 * DOCUMENT_BYTES);
    if (json_parse(&a, body, NULL, &doc, &err) < 0) {
        again(k, err.text);
    } else if (!str_is(json_path_str(doc, "issuer"), k->issuer)) {
        again(k, "its discovery document names a different issuer");
    } else if (http_url_parse(json_path_str(doc, "jwks_uri"), &k->url, &err) < 0 || !k->url.https) {
        again(k, "its discovery document has no https jwks_uri");
    } else {
        k->step = STEP_KEYS;
        loop_timer_set(k->loop, &k->timer, 0);
    }
}

static void answered(void *ctx, const struct client_reply *reply)
{
    struct oidc_keys *k = ctx;
    struct err err = {0};
    k->call = NULL;
    if (reply->rc < 0 || reply->body.n > DOCUMENT_BYTES) {
        again(k, reply->rc < 0 ? reply->message : "its response is too large");
    } else if (k->step == STEP_DISCOVERY) {
        take_discovery(k, reply->body);
    } else if (api_oidc_keys(k->api, reply->body, &err) < 0) {
        again(k, err.text);
    } else {
        k->retry_ms = RETRY_LEAST_MS;
        k->step = STEP_DISCOVERY;
        loop_timer_set(k->loop, &k->timer, REFRESH_MS);
    }
}

/* ---- a step ---- */

static void fetch(struct oidc_keys *k, struct net_addr server)
{
    struct client_https_options o = {.loop = k->loop,
                                     .net = k->net,
                                     .tls = k->tls,
                                     .server = server,
                                     .server_name = k->url.host,
                                     .user_agent = "keelson"};
    struct client_request r = {.method = "GET", .path = k->url.target, .accept = "application/json"};
    int rc = client_https_new(&o, &k->client);
    k->has_client = rc == 0;
    if (rc == 0)
        rc = client_do(&k->client, &r, answered, k, &k->call);
    if (rc < 0)
        again(k, err_text(rc));
}

static void resolved(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    struct oidc_keys *k = ctx;
    (void)count;
    k->resolve = NULL;
    if (rc < 0)
        again(k, rc == -E_NOT_FOUND ? "its host has no address" : "its host name cannot be resolved");
    else
        fetch(k, addrs[0]);
}

static void begin(void *ctx)
{
    struct oidc_keys *k = ctx;
    struct resolve_options o = {.loop = k->loop, .net = k->net, .done = resolved, .ctx = k};
    struct err err = {0};
    char text[HTTP_URL_BYTES + 40];
    drop(k);
    if (k->step == STEP_DISCOVERY) {
        snprintf(text, sizeof text, "%s/.well-known/openid-configuration", k->issuer);
        if (http_url_parse(str_of(text), &k->url, &err) < 0) {
            again(k, err.text);
            return;
        }
    }
    for (; o.resolver_count < k->own->resolver_count && o.resolver_count < RESOLVE_RESOLVERS; o.resolver_count++)
        o.resolvers[o.resolver_count] = k->own->resolvers[o.resolver_count];
    int rc = resolve_start(&o, k->url.host, k->url.port, &k->resolve);
    if (rc < 0)
        again(k, err_text(rc));
}

int oidc_keys_new(const struct oidc_keys_options *o, struct oidc_keys **ret_keys, struct err *err)
{
    struct tls_config config = {.trust_pem = o->ca_pem, .peer = TLS_PEER_REQUIRED};
    struct oidc_keys *k = mem_zalloc(sizeof *k);
    if (!k)
        return err_set(err, E_NOMEM, "out of memory");
    k->loop = o->loop;
    k->net = o->net;
    k->own = o->own;
    k->api = o->api;
    k->retry_ms = RETRY_LEAST_MS;
    str_copy(k->issuer, sizeof k->issuer, str_of(o->issuer));
    loop_timer_init(&k->timer, begin, k);
    int rc = tls_context_new(&config, &k->tls, err);
    if (rc < 0) {
        oidc_keys_free(k);
        return err_wrap(err, rc, "the CA of the OIDC issuer");
    }
    loop_timer_set(o->loop, &k->timer, 0);
    *ret_keys = k;
    return 0;
}

void oidc_keys_free(struct oidc_keys *k)
{
    if (!k)
        return;
    drop(k);
    loop_timer_cancel(k->loop, &k->timer);
    if (k->tls)
        tls_context_free(k->tls);
    mem_free(k);
}
