/* See config_layers.h. */
#include "machine/config/config_layers.h"

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "machine/config/config_kernel.h"

enum { VALUE_MAX_BYTES = 512 };

/* ---- leaves ---- */

/* The part of row's path below `parent`, or NULL. The table lists a key's parts right after it. */
static const char *below(const struct config_key *parent, const struct config_key *row)
{
    size_t n = strlen(parent->path);
    if (!row->path || strncmp(row->path, parent->path, n) != 0)
        return NULL;
    return !n || row->path[n] == '.' || row->path[n] == '[' ? row->path + n + (n > 0) : NULL;
}

static bool is_leaf(const struct config_key *k)
{
    const char *name;
    if (k->type != CONFIG_OBJECT)
        return true;
    for (const struct config_key *row = k + 1; (name = below(k, row)); row++)
        if (row->required && !strpbrk(name, ".["))
            return true;
    return false;
}

/* Returns the first row after k and its parts. */
static const struct config_key *collect(struct config_leaves *leaves, const struct config_key *k,
                                        struct config_leaf leaf)
{
    const struct config_key *row = k + 1;
    leaf.key = k;
    leaf.restarts |= k->restarts;
    leaf.fixed |= k->fixed;
    leaf.cluster_wide |= k->cluster_wide;
    leaf.addressing |= k->addressing;
    leaf.hidden |= k->secret || k->sensitive;
    if (!is_leaf(k)) {
        while (below(k, row))
            row = collect(leaves, row, leaf);
        return row;
    }
    for (; below(k, row); row++)
        leaf.hidden |= row->secret || row->sensitive;
    ASSERT(leaves->count < CONFIG_LEAVES_MAX);
    leaves->at[leaves->count++] = leaf;
    return row;
}

void config_leaves_init(struct config_leaves *leaves)
{
    leaves->count = 0;
    collect(leaves, config_keys, (struct config_leaf){0});
}

bool config_key_is_fixed(const struct config_key *k)
{
    for (const struct config_key *row = config_keys; row < k; row++)
        if (row->fixed && below(row, k))
            return true;
    return k->fixed;
}

/* ---- merging ---- */

int config_layer_read(struct arena *a, struct json *layer, struct config *c,
                      struct configuration_fault *fault)
{
    struct config_leaves leaves;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        if (!l->fixed || json_absent(json_path(layer, l->key->path)))
            continue;
        str_shorten(fault->field, sizeof fault->field, str_of(l->key->path));
        if (str_starts(str_of(l->key->path), STR("cluster")))
            return err_set(&fault->problem, E_FORBIDDEN,
                           "cannot change: other values need a new cluster, with them in the "
                           "keelson.yaml of its first node");
        return err_set(&fault->problem, E_FORBIDDEN,
                       "cannot change on a running node; set it in keelson.yaml");
    }
    return config_read_tree(a, layer, c, fault);
}

/* network.interfaces and the keys for a single interface exclude each other, so a layer that uses
 * one form takes the other away from the layers below. */
static void drop_other_network_form(struct config_merge *m, const struct config_leaves *leaves,
                                    const struct config_leaf *set)
{
    static const char list[] = "network.interfaces";
    for (const struct config_leaf *l = leaves->at; l < leaves->at + leaves->count; l++) {
        const char *path = l->key->path;
        if (!l->addressing || cstr_eq(path, list) == cstr_eq(set->key->path, list) ||
            json_absent(json_path(m->tree, path)))
            continue;
        json_set_path(m->arena, m->tree, path, json_new(m->arena, JSON_NULL));
        json_remove(m->sources, path);
    }
}

void config_merge_add(struct config_merge *m, const struct json *tree, const char *source)
{
    struct config_leaves leaves;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        const struct json *value = json_path(tree, l->key->path);
        if (json_absent(value))
            continue;
        if (l->addressing && (json_count(value) || !json_is(value, JSON_ARRAY)))
            drop_other_network_form(m, &leaves, l);
        json_set_path(m->arena, m->tree, l->key->path, json_clone(m->arena, value));
        json_set_cstr(m->arena, m->sources, l->key->path, source);
    }
}

void config_merge_init(struct config_merge *m, struct arena *a, const struct json *file)
{
    /* A copy, because an empty object can matter: `join: {}`. */
    *m = (struct config_merge){.arena = a,
                               .tree = json_absent(file) ? json_new(a, JSON_OBJECT)
                                                         : json_clone(a, file),
                               .sources = json_new(a, JSON_OBJECT)};
    config_merge_add(m, file, "file");
}

int config_merge_layers(struct config_merge *m, const struct json *layers, struct config *c,
                        struct err *err)
{
    struct configuration_fault fault = {0};
    for (const struct json *layer = json_first(layers); layer; layer = layer->next) {
        const char *source =
            arena_printf(m->arena, "NodeConfiguration/%.253s", json_path_cstr(layer, "name"));
        struct json *tree = json_clone(m->arena, json_get(layer, "config"));
        if (!source || m->arena->failed)
            return err_set(err, E_NOMEM, "out of memory");
        if (config_layer_read(m->arena, tree, c, &fault) < 0)
            return err_set(err, E_INVALID, "%s: %s: %s", source, fault.field, fault.problem.text);
        config_merge_add(m, tree, source);
    }
    int rc = config_read_tree(m->arena, m->tree, c, &fault);
    if (m->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return err_set(err, E_INVALID, "with keelson.yaml and all layers combined: %s%s%s",
                       fault.field, fault.field[0] ? ": " : "", fault.problem.text);
    return 0;
}

/* ---- comparing ---- */

static const struct json *value_or_preset(struct arena *a, const struct json *tree,
                                          const struct config_key *k)
{
    struct json *value = json_path(tree, k->path);
    if (!json_absent(value))
        return value;
    return k->preset && json_parse(a, str_of(k->preset), NULL, &value, NULL) == 0 ? value : NULL;
}

struct config_change config_compare(struct arena *a, const struct json *before,
                                    const struct json *after)
{
    struct config_change change = {.addressing = config_kernel_affects_network(before, after)};
    struct config_leaves leaves;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        const struct json *old = value_or_preset(a, before, l->key);
        const struct json *new = value_or_preset(a, after, l->key);
        if (old && new ? json_equal(old, new) : old == new)
            continue;
        change.restarts |= l->restarts;
        change.addressing |= l->addressing;
    }
    return change;
}

/* ---- showing ---- */

struct str config_value_text(struct arena *a, const struct json *value)
{
    CLEANUP_BUF struct buf json;
    buf_init(&json, 8 * CONFIG_FILE_MOST);
    json_write(&json, value);
    struct str text = json_is(value, JSON_STRING) ? json_str(value) : buf_str(&json);
    if (text.n <= VALUE_MAX_BYTES && !json.failed)
        return arena_str(a, text);
    if (text.n > VALUE_MAX_BYTES)
        for (text.n = VALUE_MAX_BYTES; text.n && (text.p[text.n] & 0xc0) == 0x80;)
            text.n--;
    return arena_join(a, (struct str[]){text, STR("...")}, 2);
}

/* The table has it in Markdown. */
static const char *default_in_words(struct arena *a, const struct config_key *k)
{
    char *text = arena_strdup(a, k->default_text ? k->default_text : "none"), *to = text;
    if (!text)
        return "";
    for (const char *from = text; *from; from++)
        if (*from != '`')
            *to++ = *from;
    *to = 0;
    return text;
}

struct json *config_merge_effective(const struct config_merge *m)
{
    struct arena *a = m->arena;
    struct json *list = json_new(a, JSON_ARRAY);
    struct config_leaves leaves;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        const struct json *value = value_or_preset(a, m->tree, l->key);
        const struct json *source = json_get(m->sources, l->key->path);
        struct json *entry = json_append(a, list, json_new(a, JSON_OBJECT));
        json_set_cstr(a, entry, "key", l->key->path);
        json_set_str(a, entry, "value",
                     !value      ? str_of(default_in_words(a, l->key))
                     : l->hidden ? STR(CONFIG_REDACTED)
                                 : config_value_text(a, value));
        json_set_cstr(a, entry, "source", source ? json_cstr(source) : "default");
    }
    return list;
}

static const char *type_in_forms(enum config_type type)
{
    switch (type) {
    case CONFIG_TEXT:
    case CONFIG_IP:
    case CONFIG_IP_PORT:
        return "text";
    case CONFIG_BOOL:
        return "boolean";
    case CONFIG_INTEGER:
    case CONFIG_NUMBER:
        return "number";
    case CONFIG_BYTES:
        return "size";
    default:
        return "yaml";
    }
}

static struct json *describe_row(struct arena *a, struct json *list, const struct config_key *k)
{
    struct json *entry = json_append(a, list, json_new(a, JSON_OBJECT));
    json_set_cstr(a, entry, "key", k->path);
    json_set_cstr(a, entry, "description", k->description ?: "");
    return entry;
}

struct json *config_leaves_describe(struct arena *a)
{
    struct json *list = json_new(a, JSON_ARRAY);
    struct config_leaves leaves;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        const struct config_key *k = l->key;
        if (l->fixed)
            continue;
        struct json *entry = describe_row(a, list, k);
        json_set_cstr(a, entry, "type", type_in_forms(k->type));
        json_set_cstr(a, entry, "default", k->preset ?: default_in_words(a, k));
        json_set_bool(a, entry, "clusterWide", l->cluster_wide);
        json_set_bool(a, entry, "secret", l->hidden);
        for (const char *const *choice = k->choices; choice && *choice; choice++)
            json_append(a, json_array_at(a, entry, "choices"), json_new_cstr(a, *choice));
        for (const struct config_key *part = k + 1; below(k, part); part++)
            if (part->description)
                describe_row(a, json_array_at(a, entry, "parts"), part);
    }
    return list;
}

void config_redact(struct json *tree)
{
    struct config_leaves leaves;
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        struct json *value = json_path(tree, l->key->path);
        if (!l->hidden || json_absent(value))
            continue;
        value->type = JSON_STRING; /* in place, which cannot fail */
        value->string = STR(CONFIG_REDACTED);
    }
}
