/* See oidc_login.h. */
#include "controlplane/api/auth/oidc/oidc_login.h"

#include "controlplane/api/auth/oidc/oidc_auth.h"
#include "controlplane/api/auth/oidc/oidc_keys.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/net/url.h"

enum { REQUEST_MAX_BYTES = 16 * 1024 };

static void describe(struct api_request *r, const struct json *keys, const char *endpoint)
{
    struct arena *a = &r->arena;
    struct json *o = json_new(a, JSON_OBJECT);
    const struct str scope = json_path_str(keys, "console_scope");
    json_set_str(a, o, "issuer", json_path_str(keys, "issuer_url"));
    json_set_cstr(a, o, "authorizationEndpoint", endpoint);
    json_set_str(a, o, "clientID", json_path_str(keys, "client_id"));
    json_set_str(a, o, "scope", scope.n ? scope : STR("openid email profile"));
    if (a->failed)
        fail_memory(r);
    else
        reply_tree(r, 200, o);
}

/* Only the ID token is passed on, not the access token or a refresh token. */
static void redeemed(struct api_request *r, const struct url_result *result)
{
    struct arena *a = &r->arena;
    struct json *body = NULL, *response = json_new(a, JSON_OBJECT);
    if (json_parse(a, arena_str(a, result->body), NULL, &body, NULL) < 0)
        body = NULL;
    const struct str token = json_path_str(body, "id_token");
    const char *error = json_path_cstr(body, "error");
    json_set_str(a, response, "token", token);
    if (a->failed)
        fail_memory(r);
    else if (result->status == 200 && token.n)
        reply_tree(r, 200, response);
    else
        fail_status(r, 502, "BadGateway", NULL, "the OIDC issuer has given no ID token: %s%s%.64s",
                    result->message, error[0] ? ": " : "", error);
}

static void redeem(struct api_request *r, const struct json *keys)
{
    static const char *const members[][2] = {
        {"code", "code"}, {"verifier", "code_verifier"}, {"redirectURI", "redirect_uri"}};
    CLEANUP_BUF struct buf form;
    struct json *body = NULL;
    buf_init(&form, LIMIT_OBJECT_BYTES);
    if (r->body.n > REQUEST_MAX_BYTES || json_parse(&r->arena, r->body, NULL, &body, NULL) < 0)
        body = NULL;
    buf_puts(&form, "grant_type=authorization_code&client_id=");
    url_encode(&form, json_path_str(keys, "client_id"));
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        const struct str value = json_path_str(body, members[i][0]);
        if (!value.n) {
            fail_bad_request(r, "the body must be JSON with code, verifier and redirectURI");
            return;
        }
        buf_printf(&form, "&%s=", members[i][1]);
        url_encode(&form, value);
    }
    if (form.failed)
        fail_memory(r);
    else
        oidc_auth_request_tokens(r, json_path_str(keys, "issuer_url"), buf_str(&form), redeemed);
}

void oidc_login_serve(struct api_request *r)
{
    const struct json *keys = json_get(r->api->settings, "oidc");
    if (!r->api->web_console || !json_path_bool(keys, "console_login", false)) {
        fail_status(r, 404, "NotFound", NULL, "api.oidc.console_login is off");
        return;
    }
    const struct oidc_keys_status *status =
        oidc_auth_status(r->api->oidc, json_path_str(keys, "issuer_url"));
    if (!status || !status->authorization_endpoint[0] || !status->token_endpoint[0])
        fail_status(r, 503, "ServiceUnavailable", NULL,
                    "the OIDC issuer cannot be reached, or has no https endpoints for logins: see "
                    "`keelson health`");
    else if (cstr_eq(r->method, "POST"))
        redeem(r, keys);
    else
        describe(r, keys, status->authorization_endpoint);
}
