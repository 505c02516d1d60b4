/*
 * Who asks: a client certificate, a bearer token, or nobody; and whom they ask to act as. Without
 * credentials only health, version, the trust bundle and cluster-info may be asked for; what is left of that is decided by
 * roles (system:public-info-viewer, keelson:cluster-info), as for everybody.
 */
#include "api/auth/auth.h"
#include "api/auth/console_login.h"
#include "api/auth/recovery.h"
#include "api/auth/revocations.h"
#include "api/auth/tokens.h"
#include "api/server.h"
#include "api/status.h"
#include "base/identities.h"
#include "client/node_certificates.h"
#include "codec/percent.h"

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
    r->certificate = (struct request_certificate){.user = r->user.name, .issued_s = peer->cert_issued_s};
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
    bool open = auth_path_open(r) || asks_cluster_info(r) || str_is(r->url.path, TRUST_BUNDLE_PATH) ||
                access_recovery_requested(r);
    if (peer->cert_problem)
        request_warn(r, "the client certificate is refused: %s", peer->cert_problem);
    if (peer->cert_problem || header.n || !open)
        return fail_unauthorized(r);
    u->name = "system:anonymous";
    u->uid = "";
    user_add_group(&r->arena, u, "system:unauthenticated");
    return r->arena.failed ? fail_memory(r) : 0;
}

/* ---- impersonation ---- */

static int may_act_as(struct api_request *r, const char *group, const char *resource,
                      const char *subresource, const char *ns, const char *name)
{
    struct auth_ask ask = {.user = &r->user,
                           .verb = "impersonate",
                           .is_resource = true,
                           .group = group,
                           .version = "v1",
                           .resource = resource,
                           .subresource = subresource,
                           .ns = ns,
                           .name = name,
                           .path = ""};
    return auth_require(r, &ask);
}

/* "system:serviceaccount:NS:NAME" */
static bool split_account(struct arena *a, const char *user, const char **ret_ns,
                          const char **ret_name)
{
    static const char start[] = "system:serviceaccount:";
    struct str rest = str_of(user), ns;
    if (!str_starts(rest, str_of(start)))
        return false;
    rest = str_make(user + sizeof start - 1, rest.n - (sizeof start - 1));
    if (!str_split(&rest, ':', &ns) || !rest.n || !ns.n || str_find_byte(rest, ':') >= 0)
        return false;
    *ret_ns = arena_strndup(a, ns.p, ns.n);
    *ret_name = arena_strndup(a, rest.p, rest.n);
    return *ret_ns && *ret_name;
}

static int check_extra(struct api_request *r)
{
    int rc = 0;
    for (const struct json *m = json_first(r->as->extra); m && rc == 0; m = m->next)
        for (const struct json *v = json_first(m); v && rc == 0; v = v->next)
            rc = may_act_as(r, "authentication.k8s.io", "userextras", m->key.p, "", json_cstr(v));
    return rc;
}

static bool complete_groups(struct arena *a, struct user *u, const char *account_ns)
{
    bool fits = true;
    if (!u->group_count && account_ns) {
        fits = user_add_group(a, u, "system:serviceaccounts");
        fits = user_add_group(a, u, arena_printf(a, "system:serviceaccounts:%s", account_ns)) && fits;
    }
    if (cstr_eq(u->name, "system:anonymous"))
        return user_add_group(a, u, "system:unauthenticated") && fits;
    return user_in(u, "system:unauthenticated") ||
           (user_add_group(a, u, "system:authenticated") && fits);
}

int auth_impersonate(struct api_request *r)
{
    const char *ns = NULL, *name = NULL;
    const struct user *as = r->as;
    int rc;
    if (!as) /* never as oneself for want of memory */
        return r->arena.failed ? fail_memory(r) : 0;
    if (!as->name[0])
        return fail_bad_request(r, "requested groups, uid or extra without impersonating a user");
    if (split_account(&r->arena, as->name, &ns, &name))
        rc = may_act_as(r, "", "serviceaccounts", "", ns, name);
    else
        rc = may_act_as(r, "", "users", "", "", as->name);
    for (size_t i = 0; i < as->group_count && rc == 0; i++)
        rc = may_act_as(r, "", "groups", "", "", as->groups[i]);
    if (rc == 0 && as->uid[0])
        rc = may_act_as(r, "authentication.k8s.io", "uids", "", "", as->uid);
    if (rc == 0)
        rc = check_extra(r);
    if (rc != 0)
        return rc;
    if (!complete_groups(&r->arena, r->as, ns) || r->arena.failed)
        return fail_memory(r);
    r->user = *r->as;
    return 0;
}

/* The key of an extra is percent-encoded; a malformed one is taken as it stands. */
static void read_extra(struct arena *a, struct user *as, struct str encoded, const char *value)
{
    struct str key;
    if (percent_decode(a, encoded, false, &key) < 0)
        key = arena_str(a, encoded);
    if (!key.n)
        return;
    if (!as->extra)
        as->extra = json_new(a, JSON_OBJECT);
    json_append(a, json_array_at(a, as->extra, key.p), json_new_cstr(a, value));
}

/* Names are in lower case. Without memory the request ends when it is authorized. */
void auth_read_impersonation(struct api_request *r, const struct api_header *h)
{
    struct arena *a = &r->arena;
    const char *value = arena_strndup(a, h->value.p, h->value.n);
    static const char extra[] = "impersonate-extra-", unset[] = "";
    if (!r->as && (r->as = arena_zalloc(a, sizeof *r->as)))
        r->as->name = r->as->uid = unset;
    struct user *as = r->as;
    if (!value || !as)
        return;
    if (str_is(h->name, "impersonate-user")) /* the first one counts */
        as->name = as->name == unset ? value : as->name;
    else if (str_is(h->name, "impersonate-uid"))
        as->uid = as->uid == unset ? value : as->uid;
    else if (str_is(h->name, "impersonate-group"))
        user_add_group(a, as, value);
    else if (str_starts(h->name, str_of(extra)))
        read_extra(a, as, str_make(h->name.p + sizeof extra - 1, h->name.n - (sizeof extra - 1)),
                   value);
}
