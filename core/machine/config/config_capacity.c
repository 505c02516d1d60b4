/* See config_capacity.h. */
#include "machine/config/config_capacity.h"

/* source: as in config_merge. */
static const struct json *find_layer(const struct json *layers, struct str source)
{
    struct str kind;
    str_split(&source, '/', &kind);
    const struct json *layer = source.n ? json_first(layers) : NULL;
    while (layer && !str_eq(json_path_str(layer, "name"), source))
        layer = layer->next;
    return layer;
}

static bool differs(const struct json *old, const struct json *new)
{
    return new && (!old || !json_equal(old, new));
}

static unsigned edited_keys(const struct config_transition *t)
{
    unsigned keys = 0;
    for (enum health_key k = 0; k < HEALTH_KEYS; k++) {
        const char *path = health_keys[k];
        const struct str source = json_str(json_get(t->merged->sources, path));
        if (differs(find_layer(t->old_layers, source), find_layer(t->new_layers, source)) &&
            differs(json_path(t->old_tree, path), json_path(t->merged->tree, path)))
            keys |= 1u << k;
    }
    return keys;
}

int config_capacity_check(const struct config_transition *t, struct err *err)
{
    struct arena *a = t->merged->arena;
    const unsigned edited = edited_keys(t);
    struct health_fault fault;
    if (!edited)
        return 0;
    struct json *before = json_clone(a, t->old_tree), *after = json_clone(a, t->merged->tree);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    while (health_settings_take_fault(after, &t->capacity, &fault))
        if (fault.involved & edited)
            return err_set(err, E_INVALID, "%s (from %s): %s", fault.key,
                           json_cstr(json_get(t->merged->sources, fault.key)), fault.problem.text);
    while (health_settings_take_fault(before, &t->capacity, &fault))
        continue;
    return t->usage ? health_settings_check_usage(before, after, t->usage, t->huge_bytes, err) : 0;
}
