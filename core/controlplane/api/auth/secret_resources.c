/* See secret_resources.h. */
#include "controlplane/api/auth/secret_resources.h"

#define GROUP "machine.keelson.dev"

static const struct secret_resource {
    const char *name; /* in rules */
    const char *resource, *subresource;
    enum secret_access by_wildcard;
    const char *created; /* the subresource whose creators see everything */
} secret_resources[] = {
    {"backups/content", "backups", "content", SECRET_ACCESS_NONE, "content"},
    {"nodemachines/layers", "nodemachines", "layers", SECRET_ACCESS_NONE, "layers"},
    {"nodeconfigurations", "nodeconfigurations", "", SECRET_ACCESS_REDACTED, ""},
    {"nodeconfigurations/status", "nodeconfigurations", "status", SECRET_ACCESS_REDACTED, ""},
};
enum { SECRET_RESOURCES = sizeof secret_resources / sizeof secret_resources[0] };

static bool names(const struct rule *rule, const struct secret_resource *s)
{
    return strs_have(&rule->resources, str_of(s->name)) &&
           (strs_have(&rule->groups, STR(GROUP)) || strs_have(&rule->groups, STR("*")));
}

static struct auth_ask creation_of(const struct secret_resource *s, const struct user *user)
{
    return (struct auth_ask){.user = user,
                             .verb = "create",
                             .is_resource = true,
                             .group = GROUP,
                             .version = "",
                             .resource = s->resource,
                             .subresource = s->created,
                             .ns = "",
                             .name = "",
                             .path = ""};
}

struct search {
    const struct secret_resource *secret;
    const struct auth_ask *ask;
    bool revealed;
};

static void examine(void *ctx, const struct rule *rule)
{
    struct search *s = ctx;
    s->revealed = s->revealed || (names(rule, s->secret) && rule_allows(rule, s->ask));
}

enum secret_access secret_resource_access(struct rbac *rbac, const struct auth_ask *ask,
                                          struct auth_ask *ret_creation)
{
    if (!ask->is_resource || !cstr_eq(ask->group, GROUP))
        return SECRET_ACCESS_FULL;
    for (size_t i = 0; i < SECRET_RESOURCES; i++) {
        const struct secret_resource *s = &secret_resources[i];
        if (!cstr_eq(ask->resource, s->resource) || !cstr_eq(ask->subresource, s->subresource))
            continue;
        /* Other verbs are not served there, but constrained impersonation is authorized by them. */
        if (s->by_wildcard == SECRET_ACCESS_NONE && !cstr_eq(ask->verb, "get"))
            break;
        struct search search = {.secret = s, .ask = ask};
        *ret_creation = creation_of(s, ask->user);
        rbac_rules_for(rbac, ask->user, "", examine, &search);
        return search.revealed ? SECRET_ACCESS_FULL : s->by_wildcard;
    }
    return SECRET_ACCESS_FULL;
}

/* The rules that name s, narrowed to it. */
static int select_naming(struct arena *a, const struct rules *from, const struct secret_resource *s,
                         struct rules *to)
{
    struct str *texts = arena_alloc(a, 2 * sizeof *texts);
    if (!texts)
        return -E_NOMEM;
    texts[0] = STR(GROUP);
    texts[1] = str_of(s->name);
    int rc = 0;
    for (size_t i = 0; i < from->count && rc == 0; i++) {
        const struct rule narrowed = {.verbs = from->at[i].verbs,
                                      .groups = {&texts[0], 1},
                                      .resources = {&texts[1], 1},
                                      .names = from->at[i].names};
        if (names(&from->at[i], s))
            rc = rules_add(a, to, &narrowed);
    }
    return rc;
}

static bool may_create(const struct rules *rules, const struct secret_resource *s)
{
    const struct auth_ask creation = creation_of(s, NULL);
    for (size_t i = 0; i < rules->count; i++)
        if (rule_allows(&rules->at[i], &creation))
            return true;
    return false;
}

int secret_resources_cover(struct arena *a, const struct rules *have, const struct rules *wanted,
                           struct rules *missing)
{
    int rc = 1;
    for (size_t i = 0; i < SECRET_RESOURCES && rc >= 0; i++) {
        const struct secret_resource *s = &secret_resources[i];
        struct rules held = {0}, granted = {0};
        if (may_create(have, s))
            continue;
        if (select_naming(a, have, s, &held) < 0 || select_naming(a, wanted, s, &granted) < 0)
            return -E_NOMEM;
        rc = rules_cover(a, &held, &granted, missing);
    }
    return rc;
}
