/* See config_format.h. */
#include "machine/config/config_format.h"

/* A new key gets a row such as {"storage.encrypt", GATE_NAME, NULL}; a new enumerated
 * value one such as {"disable[]", GATE_NAME, "forced-detach"}. */
const struct config_addition config_additions[] = {
    {"storage.existing_disks", GATE_EXISTING_DISKS, NULL},
    {"node_failure", GATE_NODE_FAILURE_KEYS, NULL},
    {"api.default_toleration_seconds", GATE_NODE_FAILURE_KEYS, NULL},
    {"kernel.watchdog", GATE_SHUTDOWN_KEYS, NULL},
    {"node.power_loss", GATE_SHUTDOWN_KEYS, NULL},
    {"storage.data_disks.*.mirror", GATE_MIRRORS, NULL},
    {"storage.data_disks.*.mirror_wipe", GATE_MIRRORS, NULL},
    {"storage.data_disks.*.use_half", GATE_MIRRORS, NULL},
    {"api.oidc.console_login", GATE_OIDC_LOGIN_KEYS, NULL},
    {"api.oidc.console_scope", GATE_OIDC_LOGIN_KEYS, NULL},
    {0},
};

static const struct json *find(const struct config_addition *added, const struct json *at,
                               struct str path)
{
    struct str name;
    if (!at || !path.n || !str_split(&path, '.', &name))
        return at && (!added->value || str_is(json_str(at), added->value)) ? at : NULL;
    const bool any = str_is(name, "*");
    if (!any && !str_ends(name, STR("[]")))
        return find(added, json_get_str(at, name), path);
    const struct json *found = NULL,
                      *list = any ? at : json_get_str(at, str_make(name.p, name.n - 2));
    for (const struct json *element = json_first(list); element && !found; element = element->next)
        found = find(added, element, path);
    return found;
}

const struct config_addition *config_format_find_refused(const struct config_addition *additions,
                                                         const struct json *layer, uint32_t format,
                                                         const struct json **ret_value)
{
    for (const struct config_addition *added = additions; added->path; added++) {
        const struct json *value = find(added, layer, str_of(added->path));
        if (value && !format_allows(format, added->gate)) {
            *ret_value = value;
            return added;
        }
    }
    return NULL;
}
