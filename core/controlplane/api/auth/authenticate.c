/*
 * Who asks: a client certificate, a bearer token, or nobody. Anonymous requests are limited to some
 * paths, and then authorized like any other.
 */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/console_login.h"
#include "controlplane/api/auth/issuer.h"
#include "controlplane/api/auth/oidc/oidc_login.h"
#include "controlplane/api/auth/recovery.h"
#include "controlplane/api/auth/revocations.h"
#include "controlplane/api/auth/tokens.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/base/identities.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/codec/names.h"
#include "lib/port/credentials.h"

static const char *const open_paths[] = {"/healthz", "/livez", "/readyz", "/version"};

bool user_in(const struct user *u, const char *group)
{
    for (size_t i = 0; i < u->group_count; i++)
        if (cstr_eq(u->groups[i], group))
            return true;
    return false;
}

bool user_add_group(struct arena *a, struct user *u, const char *group)
{
    return (group && user_in(u, group)) || user_append_group(a, u, group);
}

bool user_append_group(struct arena *a, struct user *u, const char *group)
{
    if (u->group_count == u->group_room) {
        size_t room = u->group_room ? u->group_room * 2 : 4;
        const char **groups = arena_alloc(a, room * sizeof *groups);
        if (!groups)
            return false;
        if (u->group_count)
            memcpy(groups, u->groups, u->group_count * sizeof *groups);
        u->groups = groups;
        u->group_room = room;
    }
    if (!group)
        return false;
    u->groups[u->group_count++] = group;
    return true;
}

void user_add_authenticated(struct arena *a, struct user *u)
{
    if (!cstr_eq(u->name, "system:anonymous") && !user_in(u, "system:unauthenticated"))
        user_add_group(a, u, "system:authenticated");
}

bool user_extra_key_ok(struct str key)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyz0123456789/-._~%!$&'()*+,;=:";
    struct str domain;
    if (!str_split(&key, '/', &domain) || names_dns1123_subdomain(domain))
        return false;
    for (size_t i = 0; i < key.n; i++)
        if (!memchr(allowed, key.p[i], sizeof allowed - 1))
            return false;
    return key.n > 0;
}

bool auth_path_open(const struct api_request *r)
{
    for (size_t i = 0; i < sizeof open_paths / sizeof open_paths[0] && !r->url.is_resource; i++) {
        struct str p = str_of(open_paths[i]);
        if (str_starts(r->url.path, p) && (r->url.path.n == p.n || r->url.path.p[p.n] == '/'))
            return true;
    }
    return false;
}

/* A machine that joins knows no CA yet: if it showed its token to whoever answers, he could sign any CA
 * with it. */
static bool asks_cluster_info(const struct api_request *r)
{
    const struct url *u = &r->url;
    return u->is_resource && cstr_eq(u->verb, "get") && !u->group.n && str_is(u->ns, "kube-public") &&
           str_is(u->resource, "configmaps") && str_is(u->name, "cluster-info") && !u->subresource.n;
}

bool auth_path_bootstraps(const struct api_request *r)
{
    return asks_cluster_info(r) || str_is(r->url.path, TRUST_BUNDLE_PATH) || access_recovery_requested(r);
}

static bool allows_anonymous(const struct api_request *r)
{
    const struct json *config = json_path(r->api->settings, "authentication.anonymous");
    const struct json *conditions = json_get(config, "conditions");
    if (auth_path_bootstraps(r) && !r->api->envtest)
        return true;
    if (str_is(r->url.path, OIDC_LOGIN_PATH) && json_path_bool(r->api->settings, "oidc.console_login", false))
        return true;
    if (json_absent(config))
        return auth_path_open(r) || issuer_serves(r->url.path);
    for (const struct json *c = json_first(conditions); c; c = c->next)
        if (str_eq(json_path_str(c, "path"), r->url.path))
            return true;
    return json_path_bool(config, "enabled", false) && !json_count(conditions);
}

static int fail_unauthorized(struct api_request *r)
{
    fail_status(r, 401, "Unauthorized", NULL, "Unauthorized");
    return -E_UNAUTHORIZED;
}

/* Names and groups are copied: the peer's memory ends with api_handle. */
static int take_peer(struct api_request *r, const char *name, const char *const *groups)
{
    struct user *u = &r->user;
    u->name = arena_strdup(&r->arena, name ? name : "");
    u->uid = "";
    for (size_t i = 0; groups && groups[i]; i++)
        user_add_group(&r->arena, u, arena_strdup(&r->arena, groups[i]));
    user_add_group(&r->arena, u, "system:authenticated");
    return r->arena.failed ? fail_memory(r) : 0;
}

static int take_certificate(struct api_request *r, const struct api_peer *peer)
{
    struct arena *a = &r->arena;
    if (peer->cert_fingerprint) {
        r->user.extra = json_new(a, JSON_OBJECT);
        json_append(a,
                    json_array_at(a, r->user.extra, "authentication.kubernetes.io/credential-id"),
                    json_new_str(a, arena_join(a, (struct str[]){STR("X509SHA256="), str_of(peer->cert_fingerprint)}, 2)));
    }
    int rc = take_peer(r, peer->cert_user, peer->cert_groups);
    if (rc != 0)
        return rc;
    if (peer->cert_uid && !(r->user.uid = arena_strdup(a, peer->cert_uid)))
        return fail_memory(r);
    r->certificate = (struct request_certificate){.user = r->user.name, .issued_s = peer->cert_issued_s};
    r->certificate.of_worker = identity_is_node(r->user.name) &&
                               certificate_was_requested(peer->cert_not_before_s, peer->cert_issued_s);
    if (peer->cert_public_hash)
        memcpy(r->certificate.public_hash, peer->cert_public_hash, SHA256_BYTES);
    rc = revocations_check(r);
    return rc == 0 ? console_login_keep_certificate(r, peer->cert_not_after_s) : rc;
}

/* A node whose certificate has expired, and has not been revoked, may only request a new one. */
static int take_expired_node(struct api_request *r)
{
    static const char node[] = "system:node:";
    static const char *const groups[] = {EXPIRED_NODES_GROUP, NULL};
    const struct url *u = &r->url;
    if (!str_starts(str_of(r->user.name), str_of(node)) || !u->is_resource || !str_is(u->group, "certificates.k8s.io") ||
        !str_is(u->resource, "certificatesigningrequests") || u->subresource.n ||
        !(cstr_eq(u->verb, "create") || cstr_eq(u->verb, "get")))
        return fail_unauthorized(r);
    r->user.group_count = 0;
    return take_peer(r, arena_printf(&r->arena, EXPIRED_NODE_PREFIX "%s", r->user.name + strlen(node)), groups);
}

static int authenticate_token(struct api_request *r, struct str token,
                              void (*resume)(struct api_request *r))
{
    struct err err = {0};
    const struct token_query q = {.token = token, .arena = &r->arena, .resume = resume};
    int rc = tokens_verify(r, &q, &r->user, &err);
    if (rc == -E_NOMEM)
        return fail_memory(r);
    if (rc == -E_TOO_MANY)
        return api_pool_refuse(r, API_POOL_OIDC_BYTES);
    if (rc == 0)
        return console_login_keep_token(r, token);
    return rc < 0 ? fail_unauthorized(r) : rc;
}

int auth_authenticate(struct api_request *r, const struct api_peer *peer,
                      void (*resume)(struct api_request *r))
{
    struct user *u = &r->user;
    struct str header = str_of(peer->authorization ? peer->authorization : "");
    bool bearer = header.n > 7 && str_eq_nocase(str_make(header.p, 7), STR("Bearer "));
    struct str token = bearer ? str_trim(str_make(header.p + 7, header.n - 7)) : STR("");
    if (peer->local_user)
        return take_peer(r, peer->local_user, peer->cert_groups);
    if (peer->has_cert && peer->cert_user && identity_is_api_server(peer->cert_user))
        return fail_unauthorized(r);
    if (console_login_owns(token)) /* before a certificate, which a browser sends by itself */
        return console_login_authenticate(r, token, resume);
    if (!peer->cert_problem && peer->has_cert && peer->cert_user && peer->cert_user[0]) {
        int rc = take_certificate(r, peer);
        return rc == 0 && user_in(&r->user, EXPIRED_NODES_GROUP) ? take_expired_node(r) : rc;
    }
    /* A certificate that says nothing here leaves the word to the token. */
    if (bearer)
        return authenticate_token(r, token, resume);
    if (peer->cert_problem)
        request_warn(r, "the client certificate is refused: %s", peer->cert_problem);
    if (peer->cert_problem || header.n || !allows_anonymous(r))
        return fail_unauthorized(r);
    u->name = "system:anonymous";
    u->uid = "";
    user_add_group(&r->arena, u, "system:unauthenticated");
    return r->arena.failed ? fail_memory(r) : 0;
}
