/* See config_import.h. */
#include "machine/config/config_import.h"

#include "lib/codec/yaml/yaml.h"
#include "machine/config/config_layers.h"

#define IMPORTED "boot_partition.imported"

static int read_tree(struct arena *a, struct str text, struct json **ret_root, struct err *err)
{
    struct config *scratch = arena_alloc(a, sizeof *scratch);
    struct json *root = NULL;
    int rc = scratch ? config_read_text(a, "keelson.yaml", text, scratch, &root, err)
                     : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        *ret_root = json_absent(root) ? json_new(a, JSON_OBJECT) : root;
    return rc;
}

static void remove_path(struct arena *a, struct json *root, const char *path)
{
    const char *dot = strrchr(path, '.');
    const char *parent = dot ? arena_strndup(a, path, (size_t)(dot - path)) : NULL;
    json_remove(parent ? json_path(root, parent) : root, dot ? dot + 1 : path);
}

int config_import_join(struct arena *a, struct str file, struct str secrets, struct str *ret_file,
                       struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct json *root = NULL, *values = NULL;
    buf_init(&text, CONFIG_FILE_MOST - 1);
    int rc = read_tree(a, file, &root, err);
    if (rc < 0)
        return rc;
    const struct json *listed = json_first(json_path(root, IMPORTED));
    /* The parser's message could quote a secret. */
    if (listed && secrets.n && json_parse(a, secrets, NULL, &values, NULL) < 0)
        return err_set(err, E_CORRUPT, "the imported secrets are malformed");
    for (const struct json *key = listed; key; key = key->next) {
        const struct json *value = json_get(values, json_cstr(key));
        if (!json_absent(json_path(root, json_cstr(key))))
            continue;
        if (!value)
            return err_set(err, E_NOT_FOUND,
                           IMPORTED " lists %.100s, which the state partition lacks",
                           json_cstr(key));
        json_set_path(a, root, json_cstr(key), json_clone(a, value));
    }
    if (listed) {
        yaml_write(&text, root);
        file = arena_str(a, buf_str(&text));
    }
    if (text.failed || a->failed)
        return err_set(err, E_TOO_LARGE, "keelson.yaml is too large with its imported secrets");
    *ret_file = file;
    return 0;
}

/* An object that is a secret as a whole, such as `ca`, is not valid without its members. */
static const char *outermost_secret(const char *leaf)
{
    for (const struct config_key *k = config_keys; k->path; k++)
        if (k->secret && str_starts(str_of(leaf), str_of(k->path)) && leaf[strlen(k->path)] == '.')
            return k->path;
    return leaf;
}

static int verify(struct arena *a, const struct json *original, struct str rest, struct str secrets,
                  struct err *err)
{
    struct json *joined = NULL;
    struct str text;
    int rc = config_import_join(a, rest, secrets, &text, err);
    if (rc < 0 || (rc = read_tree(a, text, &joined, err)) < 0)
        return err_wrap(err, rc, "keelson.yaml is not valid without its secrets");
    if (config_compare(a, original, joined).restarts)
        return err_set(err, E_INTERNAL, "keelson.yaml changes when its secrets are imported");
    return 0;
}

int config_import_split(struct arena *a, struct str file, struct buf *rest, struct buf *secrets,
                        struct err *err)
{
    struct config_leaves leaves;
    struct json *original = NULL;
    int rc = read_tree(a, file, &original, err);
    if (rc < 0)
        return rc;
    struct json *root = json_clone(a, original);
    struct json *values = json_new(a, JSON_OBJECT), *listed = json_new(a, JSON_ARRAY);
    config_leaves_init(&leaves);
    for (const struct config_leaf *l = leaves.at; l < leaves.at + leaves.count; l++) {
        const char *path = outermost_secret(l->key->path);
        if (!l->hidden || json_absent(json_path(root, path)))
            continue;
        json_set(a, values, path, json_clone(a, json_path(root, path)));
        json_append(a, listed, json_new_cstr(a, path));
        remove_path(a, root, path);
    }
    const int count = (int)json_count(listed);
    if (count)
        json_set_path(a, root, IMPORTED, listed);
    yaml_write(rest, root);
    json_write(secrets, values);
    if (a->failed || rest->failed || secrets->failed)
        return err_set(err, E_TOO_LARGE, "keelson.yaml is too large to import");
    rc = verify(a, original, buf_str(rest), buf_str(secrets), err);
    return rc < 0 ? rc : count;
}
