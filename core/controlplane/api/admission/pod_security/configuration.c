/* See configuration.h. Each check returns NULL, or what it expected at *at. */
#include "controlplane/api/admission/pod_security/configuration.h"

#include "controlplane/api/admission/pod_security/pod_security.h"
#include "lib/codec/names.h"

#define GROUP "pod-security.admission.config.k8s.io"
/* `keys` is a literal, separated by commas. */
#define CHECK_KEYS(object, keys, at) check_keys(object, keys, "one of " keys, at)

static bool is_listed(struct str text, const char *choices)
{
    for (struct str rest = str_of(choices), choice; str_split(&rest, ',', &choice);)
        if (str_eq(str_trim(choice), text))
            return true;
    return false;
}

static const char *check_keys(const struct json *object, const char *keys, const char *expected,
                              const struct json **at)
{
    *at = object;
    if (!json_absent(object) && !json_is(object, JSON_OBJECT))
        return "a mapping";
    for (*at = json_first(object); *at; *at = (*at)->next)
        if (!is_listed((*at)->key, keys))
            return expected;
    return NULL;
}

static bool member_is(const struct json *object, const char *key, const char *choices,
                      const struct json **at)
{
    const struct json *member = json_get(object, key);
    *at = member ? member : object;
    return is_listed(json_str(member), choices);
}

static bool is_unset(const struct json *value)
{
    return json_absent(value) || (json_is(value, JSON_STRING) && !json_str(value).n);
}

static const char *check_defaults(const struct json *defaults, const struct json **at)
{
    const char *expected = CHECK_KEYS(
        defaults, "enforce, enforce-version, audit, audit-version, warn, warn-version", at);
    for (const struct json *m = json_first(defaults); m && !expected; m = m->next) {
        const bool is_version = str_ends(m->key, STR("-version"));
        enum pod_security_level level;
        unsigned minor;
        *at = m;
        if (is_unset(m))
            continue;
        if (is_version && !pod_security_version_of(json_str(m), &minor))
            return "latest, or a version like v1.33";
        if (!is_version && !pod_security_level_of(json_str(m), &level))
            return "privileged, baseline or restricted";
    }
    return expected;
}

static const char *check_names(const struct json *list, const struct json **at)
{
    *at = list;
    if (!json_absent(list) && !json_is(list, JSON_ARRAY))
        return "a list";
    for (*at = json_first(list); *at; *at = (*at)->next) {
        const struct str name = json_str(*at);
        if (str_is(list->key, "namespaces") && names_dns1123_label(name))
            return "the name of a namespace, without wildcards";
        if (str_is(list->key, "runtimeClasses") && names_dns1123_subdomain(name))
            return "the name of a RuntimeClass";
        if (!name.n)
            return "a user name";
    }
    return NULL;
}

static const char *check_configuration(const struct json *c, const struct json **at)
{
    const struct json *exemptions = json_get(c, "exemptions");
    if (!member_is(c, "kind", "PodSecurityConfiguration", at))
        return "kind: PodSecurityConfiguration, which may be inside an AdmissionConfiguration";
    if (!member_is(c, "apiVersion", GROUP "/v1," GROUP "/v1beta1," GROUP "/v1alpha1", at))
        return "apiVersion: " GROUP "/v1";
    const char *expected = CHECK_KEYS(c, "apiVersion, kind, defaults, exemptions", at);
    if (!expected)
        expected = check_defaults(json_get(c, "defaults"), at);
    if (!expected)
        expected = CHECK_KEYS(exemptions, "usernames, runtimeClasses, namespaces", at);
    for (const struct json *list = json_first(exemptions); list && !expected; list = list->next)
        expected = check_names(list, at);
    return expected;
}

static const char *check_plugin(const struct json *plugin, const struct json **at)
{
    const char *expected = CHECK_KEYS(plugin, "name, configuration, path", at);
    if (expected)
        return expected;
    if (!member_is(plugin, "name", "PodSecurity", at))
        return "name: PodSecurity; no other admission plugin can be configured";
    if (!is_unset(*at = json_get(plugin, "path")))
        return "the content of this file under the key 'configuration'";
    *at = plugin;
    return json_get(plugin, "configuration") ? NULL : "the key 'configuration'";
}

static const char *check_wrapper(const struct json *wrapper, const struct json **at)
{
    const struct json *plugins = json_get(wrapper, "plugins");
    if (!member_is(wrapper, "apiVersion", "apiserver.config.k8s.io/v1,apiserver.k8s.io/v1alpha1",
                   at))
        return "apiVersion: apiserver.config.k8s.io/v1";
    const char *expected = CHECK_KEYS(wrapper, "apiVersion, kind, plugins", at);
    for (const struct json *p = json_at(plugins, 0); p && !expected; p = p->next)
        expected = check_plugin(p, at);
    if (expected || (json_is(plugins, JSON_ARRAY) && json_count(plugins) == 1))
        return expected;
    *at = plugins ? plugins : wrapper;
    return "a list 'plugins' with one entry, for PodSecurity";
}

static bool is_wrapper(const struct json *document)
{
    return str_is(json_path_str(document, "kind"), "AdmissionConfiguration");
}

const char *pod_security_configuration_check(const struct json *document,
                                             const struct json **ret_culprit)
{
    const struct json *at = NULL;
    const char *expected = is_wrapper(document) ? check_wrapper(document, &at) : NULL;
    if (!expected)
        expected = check_configuration(pod_security_configuration(document), &at);
    if (expected)
        *ret_culprit = at;
    return expected;
}

const struct json *pod_security_configuration(const struct json *document)
{
    return is_wrapper(document)
               ? json_get(json_first(json_get(document, "plugins")), "configuration")
               : document;
}

bool pod_security_exempts(const struct json *configuration, const char *list, struct str name)
{
    const struct json *m = json_first(json_get(json_get(configuration, "exemptions"), list));
    while (m && !str_eq(json_str(m), name))
        m = m->next;
    return m != NULL;
}
