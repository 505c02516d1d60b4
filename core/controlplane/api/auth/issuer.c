/* See issuer.h. The key set (RFC 7517) has the trusted keys of all members, newest first. */
#include "controlplane/api/auth/issuer.h"

#include "controlplane/api/auth/signing/key_registry.h"
#include "controlplane/api/auth/signing/supplied_keys.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"

#define JWKS_PATH            "/openid/v1/jwks"
#define DEFAULT_ISSUER_CLAIM "keelson.dev/default-issuer"

const struct issuer *issuer_new(struct arena *a, const struct api *api)
{
    const struct json *config = json_get(api->settings, "service_account");
    const struct json *listed = json_get(config, "audiences");
    struct json *audiences = listed ? json_clone(a, listed) : json_new(a, JSON_ARRAY);
    char name[CLUSTER_API_NAME_BYTES];
    struct issuer *i = arena_alloc(a, sizeof *i);
    const struct json *supplied = api->envtest ? api->envtest->issuers : NULL;
    const char *default_url = supplied ? json_cstr(json_first(supplied))
                                       : arena_printf(a, "https://%s", cluster_net_api_name(&api->cluster, name));
    if (!i || !default_url)
        return NULL;
    *i = (struct issuer){.url = json_path_cstr(config, "issuer"),
                         .default_url = default_url,
                         .jwks_uri = json_path_cstr(config, "jwks_uri"),
                         .audiences = audiences,
                         .audiences_configured = listed != NULL,
                         .supplied = supplied};
    if (!i->url[0])
        i->url = default_url;
    if (!i->jwks_uri[0])
        i->jwks_uri = arena_printf(a, strchr(api->node_addr, ':') ? "https://[%s]:%u%s" : "https://%s:%u%s",
                                   api->node_addr, (unsigned)api->port, JWKS_PATH);
    if (!listed)
        json_append(a, audiences, json_new_cstr(a, i->url));
    if (!supplied && !issuer_is_api_audience(i, str_of(default_url)))
        json_append(a, audiences, json_new_cstr(a, default_url));
    return a->failed ? NULL : i;
}

bool issuer_is_api_audience(const struct issuer *i, struct str audience)
{
    for (const struct json *own = json_first(i->audiences); own; own = own->next)
        if (str_eq(json_str(own), audience))
            return true;
    return false;
}

void issuer_add_claims(const struct issuer *i, struct arena *a, struct json *claims)
{
    json_set_cstr(a, claims, "iss", i->url);
    if (!cstr_eq(i->url, i->default_url))
        json_set_cstr(a, claims, DEFAULT_ISSUER_CLAIM, i->default_url);
}

bool issuer_matches(const struct issuer *i, const struct json *claims)
{
    for (const struct json *url = json_first(i->supplied); url; url = url->next)
        if (str_eq(json_path_str(claims, "iss"), json_str(url)))
            return true;
    return str_is(json_path_str(claims, "iss"), i->default_url) ||
           str_is(json_str(json_get(claims, DEFAULT_ISSUER_CLAIM)), i->default_url);
}

/* ---- discovery ---- */

static void add_key(struct arena *a, struct json *list, const struct signing_key *k)
{
    char x[48], y[48];
    struct json *j = json_new(a, JSON_OBJECT);
    x[base64url_encode(x, k->point, SIGNING_KEY_COORDINATE)] = 0;
    y[base64url_encode(y, k->point + SIGNING_KEY_COORDINATE, SIGNING_KEY_COORDINATE)] = 0;
    json_set_cstr(a, j, "use", "sig");
    json_set_cstr(a, j, "kty", "EC");
    json_set_cstr(a, j, "kid", k->id);
    json_set_cstr(a, j, "crv", "P-256");
    json_set_cstr(a, j, "alg", "ES256");
    json_set_cstr(a, j, "x", x);
    json_set_cstr(a, j, "y", y);
    json_append(a, list, j);
}

static void add_word(struct arena *a, struct json *doc, const char *name, const char *word)
{
    json_append(a, json_array_at(a, doc, name), json_new_cstr(a, word));
}

static struct json *discovery_document(struct api *api, struct arena *a)
{
    struct json *d = json_new(a, JSON_OBJECT);
    json_set_cstr(a, d, "issuer", api->issuer->url);
    json_set_cstr(a, d, "jwks_uri", api->issuer->jwks_uri);
    add_word(a, d, "response_types_supported", "id_token");
    add_word(a, d, "subject_types_supported", "public");
    if (api->envtest)
        supplied_keys_list_algorithms(api->envtest, a, json_array_at(a, d, "id_token_signing_alg_values_supported"));
    else
        add_word(a, d, "id_token_signing_alg_values_supported", "ES256");
    return d;
}

static void reply(struct api_request *r, const struct json *document, const char *type)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_BODY_BYTES);
    json_write(&text, document);
    if (r->arena.failed || text.failed)
        fail_memory(r);
    else
        reply_bytes(r, 200, type, buf_str(&text));
}

static void reply_keys(struct api_request *r)
{
    struct key_set *set;
    int rc = key_registry_get(r->api->signing_keys, &set);
    if (rc < 0) {
        fail_code(r, rc, "cannot load the service account keys");
        return;
    }
    struct json *document = json_new(&r->arena, JSON_OBJECT);
    struct json *list = json_array_at(&r->arena, document, "keys");
    if (r->api->envtest)
        supplied_keys_list(r->api->envtest, &r->arena, list);
    for (size_t i = set->count; i-- > 0;)
        if (set->keys[i].state == SIGNING_KEY_TRUSTED)
            add_key(&r->arena, list, &set->keys[i]);
    reply(r, document, "application/jwk-set+json");
}

bool issuer_serves(struct str path)
{
    return str_is(path, JWKS_PATH) || str_is(path, "/.well-known/openid-configuration");
}

bool issuer_handle(struct api_request *r)
{
    struct api *api = r->api;
    bool keys = str_is(r->url.path, JWKS_PATH);
    if (!issuer_serves(r->url.path))
        return false;
    if (!cstr_eq(r->url.verb, "get")) {
        fail_method(r);
        return true;
    }
    if (!keys) {
        reply(r, discovery_document(api, &r->arena), "application/json");
        return true;
    }
    if (request_catch_up(r, reply_keys) == 0)
        reply_keys(r);
    return true;
}
