/*
 * Impersonation. The verb `impersonate` on an identity allows any request under it. Constrained
 * impersonation (KEP-5284) needs two grants of one mode: `impersonate:MODE` on the identity, and
 * `impersonate-on:MODE:VERB` on what the request addresses.
 */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/codec/names.h"
#include "lib/codec/percent.h"

#define GROUP "authentication.k8s.io"

enum mode { ASSOCIATED_NODE, ARBITRARY_NODE, SERVICE_ACCOUNT, USER_INFO, UNCONSTRAINED };

static const char *const verbs[] = {
    [ASSOCIATED_NODE] = "impersonate:associated-node",
    [ARBITRARY_NODE] = "impersonate:arbitrary-node",
    [SERVICE_ACCOUNT] = "impersonate:serviceaccount",
    [USER_INFO] = "impersonate:user-info",
    [UNCONSTRAINED] = "impersonate",
};

struct attempt {
    struct api_request *r;
    const char *node;                 /* that the requested user is; or NULL */
    const char *account_ns, *account; /* likewise */
    enum mode mode;
    struct auth_ask last; /* after a refusal, the missing permission */
};

/* NULL: the name has another prefix. */
static const char *after(const char *name, const char *prefix)
{
    return str_starts(str_of(name), str_of(prefix)) ? name + strlen(prefix) : NULL;
}

static void classify(struct attempt *t, const char *user)
{
    const char *node = after(user, "system:node:");
    struct str name = str_of(after(user, "system:serviceaccount:")), ns;
    if (node && !names_dns1123_subdomain(str_of(node)))
        t->node = node;
    if (str_split(&name, ':', &ns) && ns.n && name.n && str_find_byte(name, ':') < 0) {
        t->account_ns = arena_str(&t->r->arena, ns).p;
        t->account = name.p;
    }
}

static bool runs_on(const struct user *u, const char *node)
{
    const struct json *names = json_get(u->extra, "authentication.kubernetes.io/node-name");
    return after(u->name, "system:serviceaccount:") && json_count(names) == 1 &&
           str_is(json_str(json_first(names)), node);
}

static bool extra_is_valid(const struct json *extra)
{
    for (const struct json *m = json_first(extra); m; m = m->next) {
        if (!user_extra_key_ok(m->key))
            return false;
        for (const struct json *v = json_first(m); v; v = v->next)
            if (!json_str(v).n)
                return false;
    }
    return true;
}

static bool mode_applies(const struct attempt *t)
{
    const struct user *as = t->r->as;
    if (t->mode == USER_INFO)
        return !t->node && !t->account && !user_in(as, "system:masters") && !user_in(as, "") &&
               extra_is_valid(as->extra);
    if (as->uid[0] || as->group_count || as->extra)
        return false;
    if (t->mode == SERVICE_ACCOUNT)
        return t->account != NULL;
    return t->node && (t->mode == ARBITRARY_NODE || runs_on(&t->r->user, t->node));
}

static bool allows(struct attempt *t, const char *group, const char *resource,
                   const char *subresource, const char *ns, const char *name)
{
    t->last = (struct auth_ask){.user = &t->r->user,
                                .verb = verbs[t->mode],
                                .is_resource = true,
                                .group = group,
                                .version = "v1",
                                .resource = resource,
                                .subresource = subresource,
                                .ns = ns,
                                .name = name,
                                .path = ""};
    return auth_allows(t->r, &t->last, NULL);
}

static bool allows_identity(struct attempt *t)
{
    const struct user *as = t->r->as;
    const char *group = t->mode == UNCONSTRAINED ? "" : GROUP;
    if (t->mode == ASSOCIATED_NODE || t->mode == ARBITRARY_NODE)
        return allows(t, group, "nodes", "", "", t->mode == ARBITRARY_NODE ? t->node : "*");
    bool ok = t->account ? allows(t, group, "serviceaccounts", "", t->account_ns, t->account)
                         : allows(t, group, "users", "", "", as->name);
    for (size_t i = 0; i < as->group_count && ok; i++)
        ok = allows(t, group, "groups", "", "", as->groups[i]);
    if (ok && as->uid[0])
        ok = allows(t, GROUP, "uids", "", "", as->uid);
    for (const struct json *m = json_first(as->extra); m && ok; m = m->next)
        for (const struct json *v = json_first(m); v && ok; v = v->next)
            ok = allows(t, GROUP, "userextras", m->key.p, "", json_cstr(v));
    return ok;
}

/* Sets t->mode. A refusal names a constrained verb only to a user who has the other of the two. */
static int authorize(struct attempt *t, void (*resume)(struct api_request *r))
{
    struct api_request *r = t->r;
    struct auth_ask action, missing = {0};
    const int rc = auth_ask_of(r, &action);
    if (rc != 0)
        return rc;
    for (t->mode = ASSOCIATED_NODE; t->mode < UNCONSTRAINED; t->mode++) {
        if (!mode_applies(t))
            continue;
        action.verb = arena_printf(&r->arena, "impersonate-on%s:%s", strchr(verbs[t->mode], ':'),
                                   r->url.verb);
        if (!action.verb)
            return fail_memory(r);
        const bool may_act = auth_allows(r, &action, NULL), may_be = allows_identity(t);
        if (may_act && may_be)
            return auth_wait(r, resume);
        if (may_act || may_be)
            missing = may_act ? t->last : action;
    }
    return allows_identity(t) ? auth_wait(r, resume)
                              : auth_require(r, missing.verb ? &missing : &t->last, resume);
}

static void add_implied_groups(const struct attempt *t, struct arena *a, struct user *u)
{
    if (t->node && t->mode != UNCONSTRAINED)
        user_add_group(a, u, "system:nodes");
    if (t->account && !u->group_count) {
        user_add_group(a, u, "system:serviceaccounts");
        user_add_group(a, u, arena_printf(a, "system:serviceaccounts:%s", t->account_ns));
    }
    if (cstr_eq(u->name, "system:anonymous"))
        user_add_group(a, u, "system:unauthenticated");
    user_add_authenticated(a, u);
}

int auth_impersonate(struct api_request *r, void (*resume)(struct api_request *r))
{
    struct attempt t = {.r = r};
    if (!r->as) /* the headers may have been lost for lack of memory */
        return r->arena.failed ? fail_memory(r) : 0;
    if (!r->as->name[0])
        return fail_bad_request(r, "requested groups, uid or extra without impersonating a user");
    classify(&t, r->as->name);
    const int rc = authorize(&t, resume);
    if (rc != 0)
        return rc;
    add_implied_groups(&t, &r->arena, r->as);
    if (r->arena.failed)
        return fail_memory(r);
    r->impersonation_constraint = t.mode == UNCONSTRAINED ? NULL : verbs[t.mode];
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
