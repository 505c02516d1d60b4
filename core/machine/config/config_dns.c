/* The rules for `dns:`. See config_check.h. */
#include "lib/codec/names.h"
#include "machine/config/config_check.h"

bool config_server_ok(struct str text)
{
    struct net_addr a;
    return net_addr_parse(text, false, &a) == 0 || (net_addr_parse(text, true, &a) == 0 && a.port);
}

static bool name_ok(struct str text)
{
    struct str rest = text, label;
    while (str_split(&rest, '.', &label))
        if (label.n > 63)
            return false;
    return !names_dns1123_subdomain(text);
}

bool config_forwarded_domain_ok(struct str text)
{
    return str_is(text, ".") || name_ok(text);
}

bool config_name_pattern_ok(struct str text)
{
    return name_ok(str_starts(text, STR("*.")) ? str_make(text.p + 2, text.n - 2) : text);
}

const char *config_check_forward(struct config_value *v)
{
    return config_repeats(v, "domain") ? "each domain only once" : NULL;
}

const char *config_check_rewrite(struct config_value *v)
{
    if (*json_path_cstr(v->json, "to") == '*' && *json_path_cstr(v->json, "from") != '*')
        return config_blame(v, "to", "a name without '*', since `from` has none");
    return NULL;
}
