/* See config_public.h. */
#include "machine/config/config_public.h"

#include "machine/config/config_layers.h"

static void redact_member(struct arena *a, struct json *list, const char *member)
{
    for (struct json *element = json_first(list); element; element = element->next)
        if (json_get(element, member))
            json_set_cstr(a, element, member, CONFIG_REDACTED);
}

/* Of a hidden key. NULL: nothing. */
static struct json *public_part(struct arena *a, const struct json *file, const char *path)
{
    struct json *value = json_clone(a, json_path(file, path));
    if (cstr_eq(path, "registries")) {
        redact_member(a, value, "username");
        redact_member(a, value, "password");
        return value;
    }
    if (cstr_eq(path, "bgp")) {
        redact_member(a, json_get(value, "peers"), "password");
        return value;
    }
    if (cstr_eq(path, "outbound.http_proxy") || cstr_eq(path, "outbound.https_proxy"))
        return str_find_byte(json_str(value), '@') < 0 ? value : NULL;
    return cstr_eq(path, "outbound.no_proxy") || cstr_eq(path, "outbound.ca") ? value : NULL;
}

struct str config_public_text(struct arena *a, const struct json *file)
{
    CLEANUP_BUF struct buf text;
    struct config_leaves leaves;
    struct json *tree = json_new(a, JSON_OBJECT);
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        const char *path = l->key->path;
        if (json_absent(json_path(file, path)))
            continue;
        struct json *value =
            l->hidden ? public_part(a, file, path) : json_clone(a, json_path(file, path));
        json_set_path(a, tree, path, value ? value : json_new_cstr(a, CONFIG_REDACTED));
    }
    buf_init(&text, CONFIG_FILE_MOST);
    json_write(&text, tree);
    a->failed |= text.failed;
    return arena_str(a, buf_str(&text));
}
