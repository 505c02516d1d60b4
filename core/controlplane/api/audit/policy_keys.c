/* See policy_keys.h. */
#include "controlplane/api/audit/policy_keys.h"

#include "lib/base/str_buffer.h"

static const char policy_keys[] = "apiVersion kind metadata rules omitStages omitManagedFields";
static const char rule_keys[] = "level users userGroups verbs resources namespaces "
                                "nonResourceURLs omitStages omitManagedFields";
static const char resource_keys[] = "group resources resourceNames";

static bool is_listed(const char *keys, struct str key)
{
    for (struct str rest = str_of(keys), word; str_split(&rest, ' ', &word);)
        if (str_eq(word, key))
            return true;
    return false;
}

static int check_object(const struct json *j, const char *keys, const char *place, struct err *err)
{
    if (!json_is(j, JSON_OBJECT))
        return err_set(err, E_INVALID, "expected an object in %s; valid keys: %s", place, keys);
    for (const struct json *m = json_first(j); m; m = m->next)
        if (!is_listed(keys, m->key))
            return err_set(err, E_INVALID, "unknown key '%.*s' in %s; valid keys: %s",
                           STR_ARG(m->key), place, keys);
    return 0;
}

static int check_rule(const struct json *rule, size_t index, struct err *err)
{
    const struct json *resources = json_get(rule, "resources");
    char place[64];
    STR_MUST_FORMAT(place, sizeof place, "rules[%zu]", index);
    int rc = check_object(rule, rule_keys, place, err);
    STR_MUST_FORMAT(place, sizeof place, "rules[%zu].resources", index);
    if (rc == 0 && !json_absent(resources) && !json_is(resources, JSON_ARRAY))
        return err_set(err, E_INVALID, "expected a list in %s", place);
    for (const struct json *g = json_first(resources); g && rc == 0; g = g->next)
        rc = check_object(g, resource_keys, place, err);
    return rc;
}

int audit_policy_check_keys(const struct json *policy, struct err *err)
{
    size_t index = 0;
    if (json_absent(policy))
        return 0;
    int rc = check_object(policy, policy_keys, "the policy", err);
    for (const struct json *r = json_first(json_get(policy, "rules")); r && rc == 0; r = r->next)
        rc = check_rule(r, index++, err);
    return rc;
}
