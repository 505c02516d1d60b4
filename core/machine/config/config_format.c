/* See config_format.h. */
#include "machine/config/config_format.h"

#include "lib/ipc/disable.h"
#include "machine/config/config_keys.h"

enum { CASELESS_FORMAT = 4 };

struct addition {
    const char *path; /* as in the table of keys */
    uint32_t format;
    const char *value; /* NULL: any */
    bool upper_case;   /* only values with an upper-case letter */
};

static const struct addition additions[] = {
    {"api.auth_webhooks", .format = 4},
    {"api.owner_change_requires_delete", .format = 4},
    {"disable[]", .format = 4, .value = PART_FORCED_DETACH},
    {"encryption.previous_passphrase", .format = 4},
    {"firewall", .format = 4},
    {"storage.encrypt", .format = 4},
};

static bool matches(const struct addition *added, struct str text)
{
    if (!added->upper_case)
        return !added->value || str_is(text, added->value);
    for (size_t i = 0; i < text.n; i++)
        if (text.p[i] >= 'A' && text.p[i] <= 'Z')
            return true;
    return false;
}

static const struct json *find(const struct addition *added, const struct json *at, struct str path)
{
    struct str name;
    if (!at || !path.n || !str_split(&path, '.', &name))
        return at && matches(added, json_str(at)) ? at : NULL;
    if (!str_ends(name, STR("[]")))
        return find(added, json_get_str(at, name), path);
    const struct json *found = NULL, *list = json_get_str(at, str_make(name.p, name.n - 2));
    for (const struct json *element = json_first(list); element && !found; element = element->next)
        found = find(added, element, path);
    return found;
}

static void consider(struct config_format_need *need, const struct addition *added,
                     const struct json *layer, const char *what)
{
    const struct json *value = find(added, layer, str_of(added->path));
    if (value && added->format > need->format)
        *need = (struct config_format_need){added->format, value, what};
}

struct config_format_need config_format_needed(const struct json *layer)
{
    struct config_format_need need = {0};
    for (size_t i = 0; i < sizeof additions / sizeof additions[0]; i++)
        consider(&need, &additions[i], layer, additions[i].value ? "this value" : "this key");
    for (const struct config_key *k = config_keys; k->path; k++)
        if (k->caseless)
            consider(&need, &(struct addition){k->path, CASELESS_FORMAT, .upper_case = true}, layer,
                     "upper-case letters here");
    return need;
}
