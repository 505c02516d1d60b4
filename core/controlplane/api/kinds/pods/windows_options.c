/* Rules for securityContext.windowsOptions. See pod_rules.h. */
#include "controlplane/api/kinds/pods/pod_rules_int.h"
#include "lib/codec/names.h"

enum { CREDENTIAL_MAX_BYTES = 64 * 1024, NETBIOS_MAX = 15, DOMAIN_MAX = 255, USER_MAX = 104 };

#define OPTIONS      "securityContext.windowsOptions"
#define HOST_PROCESS OPTIONS ".hostProcess"

static size_t count_any(struct str s, const char *characters)
{
    size_t count = 0;
    for (size_t i = 0; i < s.n; i++)
        count += str_find_byte(str_of(characters), s.p[i]) >= 0;
    return count;
}

static bool is_domain(struct str s)
{
    char lower[DOMAIN_MAX];
    if (s.n > DOMAIN_MAX)
        return false;
    if (s.n && s.n <= NETBIOS_MAX && s.p[0] != '.' && !count_any(s, "/:*?\"<>|"))
        return true;
    for (size_t i = 0; i < s.n; i++)
        lower[i] = (char)(s.p[i] >= 'A' && s.p[i] <= 'Z' ? s.p[i] | 0x20 : s.p[i]);
    return !names_dns1123_subdomain(str_make(lower, s.n));
}

/* USER or DOMAIN\USER */
static const char *user_name_rule(struct str name)
{
    struct str domain;
    for (size_t i = 0; i < name.n; i++)
        if ((unsigned char)name.p[i] < ' ' || name.p[i] == 0x7f)
            return "must not contain control characters";
    if (count_any(name, "\\") && str_split(&name, '\\', &domain) && !is_domain(domain))
        return "the domain must be a NetBIOS or DNS name";
    if (name.n > USER_MAX || count_any(name, ". ") == name.n)
        return "the user must have 1 to 104 characters, and not only periods and spaces";
    if (count_any(name, "\"/\\:;|=,+*?<>@[]"))
        return "the user must not contain any of \"/\\:;|=,+*?<>@[]";
    return NULL;
}

static void check_values(struct field_errors *e, const struct field *up, const struct json *holder)
{
    const struct field *f = FIELD(up, OPTIONS);
    const struct json *options = json_path(holder, OPTIONS);
    const struct json *name = json_get(options, "gmsaCredentialSpecName");
    const struct json *credential = json_get(options, "gmsaCredentialSpec");
    const struct json *user = json_get(options, "runAsUserName");
    if (name)
        field_check_name(e, FIELD(f, name->key.p), json_str(name), names_dns1123_subdomain);
    if (credential && (!json_str(credential).n || json_str(credential).n > CREDENTIAL_MAX_BYTES))
        field_invalid(e, FIELD(f, credential->key.p), credential, "must have 1 byte to 64 KiB");
    if (user)
        field_check_name(e, FIELD(f, user->key.p), json_str(user), user_name_rule);
}

void container_check_windows_options(struct pod_check *p, const struct container_at *c)
{
    const struct json *own = json_path(c->json, HOST_PROCESS);
    check_values(p->errors, c->field, c->json);
    if (own && json_path(p->spec, HOST_PROCESS) &&
        !json_equal(own, json_path(p->spec, HOST_PROCESS)))
        field_invalid(p->errors, FIELD(c->field, HOST_PROCESS), own,
                      "must be the same as the pod's hostProcess");
}

void pod_check_windows_options(struct pod_check *p)
{
    const bool of_pod = json_path_bool(p->spec, HOST_PROCESS, false);
    bool any = false, all = true;
    check_values(p->errors, p->spec_field, p->spec);
    for (const char *const *list = pod_container_lists; *list; list++)
        for (const struct json *c = json_first(json_get(p->spec, *list)); c; c = c->next) {
            const bool host_process = json_path_bool(c, HOST_PROCESS, of_pod);
            any |= host_process;
            all &= host_process;
        }
    if (any && !all)
        field_invalid_str(p->errors, p->spec_field, STR(""),
                          "either all containers or none must set hostProcess");
    if (any && !json_path_bool(p->spec, "hostNetwork", false))
        field_invalid(p->errors, FIELD(p->spec_field, "hostNetwork"),
                      &(struct json){.type = JSON_BOOL}, "must be true with hostProcess");
}
