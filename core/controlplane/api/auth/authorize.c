/*
 * May they. In upstream's order: the administrators (system:masters) may do anything; nodes what
 * the node authorizer says; then roles and bindings decide. An AuthorizationConfiguration sets another
 * order, with webhooks.
 */
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/secret_resources.h"
#include "controlplane/api/auth/webhook/access_review.h"
#include "controlplane/api/auth/webhook/review.h"
#include "controlplane/api/envtest.h"
#include "controlplane/api/local.h"
#include "controlplane/api/metrics/usage.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"
#include "lib/base/identities.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/codec/selector.h"
#include "lib/port/credentials.h"

enum { REASON_BYTES = 8192 };

/* Quoted, and without what a browser would take for markup. */
static const char *quoted(struct arena *a, const char *text)
{
    struct buf b CLEANUP_BUF;
    buf_init(&b, REASON_BYTES);
    buf_putc(&b, '"');
    for (; *text; text++)
        if (*text == '&')
            buf_puts(&b, "&amp;");
        else if (*text == '<')
            buf_puts(&b, "&lt;");
        else if (*text == '>')
            buf_puts(&b, "&gt;");
        else if (*text == '"' || *text == '\\')
            buf_printf(&b, "\\%c", *text);
        else if ((unsigned char)*text < 0x20)
            buf_printf(&b, "\\x%02x", (unsigned)*text);
        else
            buf_putc(&b, *text);
    buf_putc(&b, '"');
    const char *kept = b.failed ? NULL : arena_strdup(a, buf_cstr(&b));
    return kept ? kept : "\"\"";
}

/* What the Node and RBAC authorizers grant them no webhook can deny or delay: it may run in this
 * cluster, and its configuration is changed through this API. */
static bool is_essential(const struct api_request *r, const struct user *u)
{
    static const char *const groups[] = {ADMIN_GROUP, "system:nodes", IDENTITY_DNS_GROUP, EXPIRED_NODES_GROUP,
                                         "system:bootstrappers"};
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++)
        if (user_in(u, groups[i]))
            return true;
    /* Metrics servers check the autoscaler's forwarded requests with an access review. */
    if (u != &r->user && r->resource && reviews_owns(r->resource) && cstr_eq(u->name, USAGE_SAMPLER))
        return true;
    if (u != &r->user || r->as)
        return identity_is_api_server(u->name);
    return auth_path_open(r) || auth_path_bootstraps(r) || cstr_eq(r->certificate.user, "system:coredns") ||
           cstr_eq(r->certificate.user, USAGE_SAMPLER);
}

enum secret_access auth_secret_access(struct api_request *r, const struct auth_ask *ask)
{
    struct auth_ask creation;
    const enum secret_access access = secret_resource_access(r->api->rbac, ask, &creation);
    return access == SECRET_ACCESS_FULL || auth_allows(r, &creation, NULL) ? SECRET_ACCESS_FULL : access;
}

static bool hides_secrets(struct api_request *r, const struct auth_ask *ask, struct buf *reason)
{
    struct auth_ask creation;
    if (secret_resource_access(r->api->rbac, ask, &creation) != SECRET_ACCESS_NONE || auth_allows(r, &creation, NULL))
        return false;
    if (reason) {
        buf_clear(reason);
        buf_printf(reason, "it reveals the cluster's secrets, so a read-only role must name %s/%s", ask->resource,
                   ask->subresource);
    }
    return true;
}

/* Upstream's roles let these two users write each Lease in kube-system, the maintenance lock included.
 * The built-in scheduler and controllers follow the store's leader, and need none. */
static bool is_needless_election(const struct api_request *r, const struct auth_ask *ask)
{
    return api_local_sent(r) && ask->user == &r->user && ask->is_resource && cstr_eq(ask->group, "coordination.k8s.io") &&
           !cstr_eq(ask->verb, "list") && !cstr_eq(ask->verb, "watch") && !cstr_eq(ask->verb, "get") &&
           (cstr_eq(r->user.name, "system:kube-scheduler") || cstr_eq(r->user.name, "system:kube-controller-manager"));
}

/* A POST to a path of this server has the verb `create`, which released versions documented. A role may
 * also name it `post`, as upstream does. */
static bool role_allows_post(struct api_request *r, const struct auth_ask *ask, struct buf *reason)
{
    if (ask->is_resource || r->url.is_resource || !cstr_eq(ask->verb, "create"))
        return false;
    struct auth_ask post = *ask;
    post.verb = "post";
    return rbac_allows(r->api->rbac, &post, NULL) && rbac_allows(r->api->rbac, &post, reason); /* a missing role is named once */
}

static bool role_allows(struct api_request *r, const struct auth_ask *ask, struct buf *reason)
{
    return r->api->rbac && !is_needless_election(r, ask) &&
           (rbac_allows(r->api->rbac, ask, reason) || role_allows_post(r, ask, reason)) && !hides_secrets(r, ask, reason);
}

static enum auth_decision consult(const struct authorizer *z, struct api_request *r, const struct auth_ask *ask,
                                  struct buf *reason, struct err *failure)
{
    if (z->type == AUTHORIZER_NODE)
        return node_authorizer_allows(r->api, ask, reason) ? AUTH_ALLOW : AUTH_NO_OPINION;
    if (z->type == AUTHORIZER_RBAC)
        return role_allows(r, ask, reason) ? AUTH_ALLOW : AUTH_NO_OPINION;
    const enum auth_decision decision = access_review_decide(z, r, ask, reason, failure);
    return decision == AUTH_ALLOW && hides_secrets(r, ask, reason) ? AUTH_NO_OPINION : decision;
}

/* The reason is that of the deciding authorizer, or else has a line from each. */
static enum auth_decision consult_in_order(const struct authorizer *z, struct api_request *r, const struct auth_ask *ask,
                                           struct buf *reason, struct err *failure)
{
    enum auth_decision decision = AUTH_NO_OPINION;
    for (; z && decision == AUTH_NO_OPINION; z = z->next) {
        struct buf one CLEANUP_BUF;
        struct err err = {0};
        buf_init(&one, REASON_BYTES);
        decision = consult(z, r, ask, &one, &err);
        if (err.code || decision != AUTH_NO_OPINION)
            *failure = err;
        if (reason && decision != AUTH_NO_OPINION)
            buf_clear(reason);
        if (reason && buf_len(&one))
            buf_printf(reason, "%s%s", buf_len(reason) ? "\n" : "", buf_cstr(&one));
    }
    return decision;
}

enum auth_decision auth_decide(struct api_request *r, const struct auth_ask *ask, struct buf *reason, struct err *failure)
{
    const struct auth_webhooks *webhooks = r->api->auth_webhooks;
    const struct api_envtest *envtest = r->api->envtest;
    if (user_in(ask->user, "system:masters"))
        return AUTH_ALLOW;
    if (envtest)
        return envtest->always_allow || (envtest->node_authorizer && node_authorizer_allows(r->api, ask, reason)) ||
                       role_allows(r, ask, reason)
                   ? AUTH_ALLOW
                   : AUTH_NO_OPINION;
    if (!webhooks || !webhooks->authorizers || (api_local_sent(r) && ask->user == &r->user))
        return node_authorizer_allows(r->api, ask, reason) || role_allows(r, ask, reason) ? AUTH_ALLOW : AUTH_NO_OPINION;
    if (is_essential(r, ask->user) && (node_authorizer_allows(r->api, ask, reason) || role_allows(r, ask, reason)))
        return AUTH_ALLOW;
    if (reason)
        buf_clear(reason);
    return consult_in_order(webhooks->authorizers, r, ask, reason, failure);
}

bool auth_allows(struct api_request *r, const struct auth_ask *ask, struct buf *reason)
{
    struct err failure = {0};
    return auth_decide(r, ask, reason, &failure) == AUTH_ALLOW;
}

int auth_wait(struct api_request *r, void (*resume)(struct api_request *r))
{
    const int rc = auth_reviews_pending(r) ? auth_reviews_wait(r, resume) : 0;
    if (rc == -E_TOO_MANY)
        return api_pool_refuse(r, API_POOL_OIDC_BYTES);
    if (rc == -E_LIMIT)
        return fail_status(r, 403, "Forbidden", NULL, "the request needs more than %d calls of authorization webhooks",
                           MAX_REVIEWS);
    return rc < 0 ? fail_memory(r) : rc;
}

const char *auth_denial(struct arena *a, const struct auth_ask *ask, const char *reason)
{
    const char *user = quoted(a, ask->user->name), *colon = reason[0] ? ": " : "";
    if (!ask->is_resource)
        return arena_printf(a, "forbidden: User %s cannot %s path %s%s%s", user, ask->verb, quoted(a, ask->path), colon, reason);
    const char *scope = ask->ns[0] ? arena_printf(a, " in the namespace \"%s\"", ask->ns)
                                   : " at the cluster scope";
    const char *name = ask->name[0] ? arena_printf(a, " \"%s\"", ask->name) : "";
    if (!scope || !name)
        return NULL;
    return arena_printf(a, "%s%s%s%s is forbidden: User %s cannot %s resource \"%s%s%s\" in API group "
                "\"%s\"%s%s%s",
                ask->resource, ask->group[0] ? "." : "", ask->group, name, user, ask->verb,
                ask->resource, ask->subresource[0] ? "/" : "", ask->subresource, ask->group, scope,
                colon, reason);
}

static void forbid(struct api_request *r, const struct auth_ask *ask, const char *reason)
{
    struct arena *a = &r->arena;
    struct json *d = json_new(a, JSON_OBJECT);
    const char *message = auth_denial(a, ask, reason);
    if (ask->is_resource) {
        if (ask->name[0])
            json_set_cstr(a, d, "name", ask->name);
        if (ask->group[0])
            json_set_cstr(a, d, "group", ask->group);
        json_set_cstr(a, d, "kind", ask->resource);
    }
    if (!message || a->failed)
        fail_memory(r);
    else
        fail_status(r, 403, "Forbidden", d, "%s", message);
}

/* s is a terminated text of the request, or a part of one. */
static const char *text_of(struct arena *a, struct str s)
{
    if (!s.n)
        return "";
    const char *t = s.p[s.n] ? arena_strndup(a, s.p, s.n) : s.p;
    return t ? t : "";
}

/* Read by the parser that the list itself uses: an escaped comma begins no term. */
struct str auth_selected(struct arena *a, struct str selector, const char *field)
{
    struct selector_fields f;
    if (!selector.n || selector_fields_parse(a, selector, &f, NULL) < 0)
        return STR("");
    for (uint32_t i = 0; i < f.count; i++)
        if (f.terms[i].equal && str_is(f.terms[i].field, field))
            return f.terms[i].value;
    return STR("");
}

int auth_ask_of(struct api_request *r, struct auth_ask *ret)
{
    const struct url *u = &r->url;
    struct arena *a = &r->arena;
    /* Selectors count only where they narrow what the request does. */
    bool reads_many = !u->name.n && !u->verb_in_path && (cstr_eq(u->verb, "list") || cstr_eq(u->verb, "watch"));
    bool selects = reads_many || cstr_eq(u->verb, "deletecollection");
    struct str selector = selects ? url_param(u, "fieldSelector") : STR("");
    bool namespace = str_is(u->resource, "namespaces") && !u->group.n;
    *ret = (struct auth_ask){
        .user = &r->user,
        .verb = u->verb,
        .is_resource = u->is_resource,
        .group = text_of(a, u->group),
        .version = text_of(a, u->version),
        .resource = text_of(a, u->resource),
        .subresource = text_of(a, u->subresource),
        /* A namespace lies in itself: who may read in it may read it. */
        .ns = text_of(a, namespace ? u->name : u->ns),
        /* A list of one name is a question about that object. */
        .name = text_of(a, reads_many ? auth_selected(a, selector, "metadata.name") : u->name),
        .path = text_of(a, u->path),
        .field_selector = selector,
        .label_selector = selects ? url_param(u, "labelSelector") : STR(""),
    };
    return r->arena.failed ? fail_memory(r) : 0;
}

int auth_require(struct api_request *r, const struct auth_ask *ask, void (*resume)(struct api_request *r))
{
    struct err failure = {0};
    struct buf reason CLEANUP_BUF;
    buf_init(&reason, REASON_BYTES);
    bool allowed = auth_decide(r, ask, &reason, &failure) == AUTH_ALLOW;
    const int rc = auth_wait(r, resume);
    if (rc != 0)
        return rc;
    if (!allowed && failure.code) {
        audit_annotate(r, "authorization.k8s.io/reason", "internal error");
        return fail_status(r, 500, "InternalError", NULL, "Internal error occurred: %s", failure.text);
    }
    audit_annotate(r, "authorization.k8s.io/decision", allowed ? "allow" : "forbid");
    audit_annotate(r, "authorization.k8s.io/reason", buf_cstr(&reason));
    if (allowed)
        return 0;
    forbid(r, ask, buf_len(&reason) ? buf_cstr(&reason) : "");
    return -E_FORBIDDEN;
}

int auth_require_verb(struct api_request *r, const char *verb)
{
    struct auth_ask ask;
    int rc = auth_ask_of(r, &ask);
    ask.verb = verb;
    return rc ? rc : auth_require(r, &ask, r->write->again);
}

int auth_authorize(struct api_request *r, void (*resume)(struct api_request *r))
{
    struct auth_ask ask;
    const bool authorizes_itself = str_is(r->url.path, HEALTH_REPORT_PATH) && user_in(&r->user, "system:authenticated");
    if (authorizes_itself || user_in(&r->user, "system:masters") || (!r->api->ready && auth_path_open(r))) {
        audit_annotate(r, "authorization.k8s.io/decision", "allow");
        audit_annotate(r, "authorization.k8s.io/reason", "");
        return 0;
    }
    int rc = auth_ask_of(r, &ask);
    return rc ? rc : auth_require(r, &ask, resume);
}
