/* Writes and updates kubeconfig files. See access.h. */
#include <stdlib.h>
#include <sys/stat.h>

#include "cmd/cli/access.h"
#include "cmd/cli/input.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/port/file.h"
#include "lib/port/workstation.h"

static bool is_regular_file(const char *path)
{
    struct stat st;
    return !cstr_eq(path, "-") && stat(path, &st) == 0 && S_ISREG(st.st_mode);
}

int access_check_new_file(const char *path, struct err *err)
{
    return is_regular_file(path) && !cstr_eq(path, "/dev/stdout")
               ? err_set(err, E_EXISTS, "%s already exists: choose another file", path)
               : 0;
}

int access_write_file(const char *path, struct str text, struct err *err)
{
    struct workstation_output out;
    int rc = workstation_output_open(&out, path, err);
    if (rc < 0)
        return rc;
    if ((rc = workstation_output_write(&out, text, err)) == 0)
        rc = workstation_output_commit(&out, err);
    workstation_output_close(&out);
    return rc;
}

static int write_yaml(struct arena *a, const char *path, const struct json *root, struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    buf_init(&text, (size_t)2 * KUBECONFIG_MAX_BYTES);
    yaml_write(&text, root);
    return a->failed || text.failed ? err_set(err, E_NOMEM, "out of memory")
                                    : access_write_file(path, buf_str(&text), err);
}

/* Sets FIELD-data, in place of the file that FIELD may name. */
static void embed(struct arena *a, struct json *entry, const char *field, struct str pem)
{
    char *encoded = arena_alloc(a, base64_encoded_size(pem.n));
    const char *key = arena_printf(a, "%s-data", field);
    if (!encoded || !key)
        return;
    json_remove(entry, field);
    json_set_str(a, entry, key, str_make(encoded, base64_encode(encoded, pem.p, pem.n)));
}

static void embed_user(struct arena *a, struct json *user, const struct access_credential *c)
{
    embed(a, user, "client-certificate", c->certificate);
    embed(a, user, "client-key", c->key);
}

static struct json *add_entry(struct arena *a, struct json *root, const char *list,
                              const char *member, const char *name)
{
    struct json *entry = json_append(a, json_array_at(a, root, list), json_new(a, JSON_OBJECT));
    json_set_str(a, entry, "name", str_of(name));
    return json_object_at(a, entry, member);
}

int access_write_kubeconfig(struct session *s, const char *path, const char *user,
                            const struct access_credential *credential, struct err *err)
{
    struct arena *a = s->arena;
    const struct kubeconfig *c = &s->config;
    const char *cluster_name = c->cluster.name[0] ? c->cluster.name : "keelson";
    const char *context_name = arena_printf(a, "%s@%s", user, cluster_name);
    struct json *root = json_new(a, JSON_OBJECT);
    json_set_cstr(a, root, "apiVersion", "v1");
    json_set_cstr(a, root, "kind", "Config");
    struct json *cluster = add_entry(a, root, "clusters", "cluster", cluster_name);
    json_set_cstr(a, cluster, "server", c->server);
    if (c->tls_server_name[0])
        json_set_cstr(a, cluster, "tls-server-name", c->tls_server_name);
    if (credential->ca.n)
        embed(a, cluster, "certificate-authority", credential->ca);
    embed_user(a, add_entry(a, root, "users", "user", user), credential);
    struct json *context = add_entry(a, root, "contexts", "context", context_name);
    json_set_cstr(a, context, "cluster", cluster_name);
    json_set_cstr(a, context, "user", user);
    json_set_str(a, root, "current-context", str_of(context_name));
    return write_yaml(a, path, root, err);
}

static bool same_name(const struct json *entry, const struct kubeconfig_origin *origin)
{
    const struct json *name = json_get(entry, "name");
    return entry && (!json_is(name, JSON_STRING) || cstr_eq(json_cstr(name), origin->name));
}

/* *ret_root is NULL for a file without a document. */
static int read_for_update(struct arena *a, const char *path, struct json **ret_root,
                           struct err *err)
{
    struct json *root;
    struct str text;
    if (!is_regular_file(path))
        return err_set(err, E_INVALID, "'%s' is not a file that can be updated", path);
    int rc = input_read(a, path, KUBECONFIG_MAX_BYTES, &text, err);
    if (rc < 0 || (rc = kubeconfig_merge(a, json_new(a, JSON_OBJECT), path, text, err)) < 0 ||
        (rc = yaml_parse_first(a, text, &kubeconfig_yaml_options, &root, NULL, err)) < 0)
        return rc;
    if (yaml_parse(a, text, &kubeconfig_yaml_options, &root, NULL, NULL) < 0)
        return err_set(err, E_INVALID,
                       "%s has a second YAML document, which an update would lose: move it to "
                       "another file",
                       path);
    *ret_root = json_absent(root) ? NULL : root;
    return 0;
}

/* Reads the file again, because an approval can take a while. */
static int update_entry(struct arena *a, const struct kubeconfig_origin *origin, bool is_user,
                        const struct access_credential *credential, struct err *err)
{
    struct json *root = NULL;
    const int rc = read_for_update(a, origin->file, &root, err);
    if (rc < 0)
        return rc;
    struct json *entry = json_at(json_get(root, is_user ? "users" : "clusters"), origin->index);
    if (!same_name(entry, origin))
        return err_set(err, E_CONFLICT, "%s has changed meanwhile: try again", origin->file);
    if (is_user)
        embed_user(a, json_object_at(a, entry, "user"), credential);
    else
        embed(a, json_object_at(a, entry, "cluster"), "certificate-authority", credential->ca);
    return write_yaml(a, origin->file, root, err);
}

/* The CA comes first: the new bundle works with either certificate. */
int access_update_kubeconfig(struct session *s, const struct access_credential *credential,
                             bool with_ca, struct err *err)
{
    const int rc = with_ca ? update_entry(s->arena, &s->config.cluster, false, credential, err) : 0;
    return rc < 0 ? rc : update_entry(s->arena, &s->config.user, true, credential, err);
}

/* ---- the entries of an access_context ---- */

static const char *const lists[] = {"clusters", "users", "contexts", NULL};

/* ret_index may be NULL. */
static struct json *find_entry(const struct json *root, const char *list, const char *name,
                               uint32_t *ret_index)
{
    uint32_t index = 0;
    struct json *e = json_first(json_get(root, list));
    for (; e && !cstr_eq(json_path_cstr(e, "name"), name); e = e->next)
        index++;
    if (ret_index)
        *ret_index = index;
    return e;
}

static bool has_entries(const struct json *root, const char *name)
{
    const char *const *list = lists;
    while (*list && !find_entry(root, *list, name, NULL))
        list++;
    return *list;
}

static bool has_own_entries(const struct json *root, const struct access_context *c)
{
    const struct json *cluster = find_entry(root, "clusters", c->name, NULL);
    const struct str server = json_path_str(cluster, "cluster.server");
    const struct str local = STR("https://127.0.0.1:");
    const long port = str_starts(server, local) ? strtol(server.p + local.n, NULL, 10) : -1;
    const struct json *own = json_first(c->ports);
    while (own && json_i64(own, 0) != port)
        own = own->next;
    return own;
}

static void replace_name(struct arena *a, struct json *object, const char *key, const char *from,
                         const char *to)
{
    if (cstr_eq(json_cstr(json_get(object, key)), from))
        json_set_cstr(a, object, key, to);
}

/* Returns the new name, which is free. */
static const char *rename_entries(struct arena *a, struct json *root, const char *name)
{
    const char *other = name;
    for (unsigned n = 1; other && has_entries(root, other); n++)
        other = arena_printf(a, "%s.%u", name, n);
    for (const char *const *list = lists; *list; list++)
        for (struct json *e = json_first(json_get(root, *list)); e; e = e->next) {
            replace_name(a, e, "name", name, other);
            replace_name(a, json_get(e, "context"), "cluster", name, other);
            replace_name(a, json_get(e, "context"), "user", name, other);
        }
    return other;
}

/* An existing one keeps what its owner has added. */
static struct json *entry_at(struct arena *a, struct json *root, const char *list,
                             const char *member, const char *name)
{
    struct json *entry = find_entry(root, list, name, NULL);
    return entry ? json_object_at(a, entry, member) : add_entry(a, root, list, member, name);
}

int access_add_context(struct arena *a, const char *path, const struct access_context *context,
                       const char *server, const struct access_credential *credential,
                       struct err *err)
{
    const char *name = context->name, *renamed = NULL;
    struct json *root = NULL;
    const bool exists = !cstr_eq(path, "-") && file_exists(FILE_HERE, path);
    int rc = exists ? read_for_update(a, path, &root, err) : 0;
    if (rc < 0)
        return rc;
    root = root ? root : json_new(a, JSON_OBJECT);
    json_set_cstr(a, root, "apiVersion", "v1");
    json_set_cstr(a, root, "kind", "Config");
    if (has_entries(root, name) && !has_own_entries(root, context))
        renamed = rename_entries(a, root, name);
    struct json *cluster = entry_at(a, root, "clusters", "cluster", name);
    json_set_cstr(a, cluster, "server", server);
    embed(a, cluster, "certificate-authority", credential->ca);
    embed_user(a, entry_at(a, root, "users", "user", name), credential);
    struct json *entry = entry_at(a, root, "contexts", "context", name);
    json_set_cstr(a, entry, "cluster", name);
    json_set_cstr(a, entry, "user", name);
    json_set_cstr(a, root, "current-context", name);
    if ((rc = write_yaml(a, path, root, err)) == 0 && renamed)
        terminal_line(stderr, "Warning: %s had entries %s for another cluster. They are now %s.",
                      path, name, renamed);
    return rc;
}

int access_remove_context(struct arena *a, const char *path, const struct access_context *context,
                          struct err *err)
{
    struct json *root = NULL;
    uint32_t index;
    const int rc = is_regular_file(path) ? read_for_update(a, path, &root, err) : 0;
    if (rc < 0 || !has_entries(root, context->name))
        return rc;
    if (!has_own_entries(root, context)) {
        terminal_line(stderr, "Warning: %s keeps its entries %s, which are for another cluster.",
                      path, context->name);
        return 0;
    }
    if (cstr_eq(json_path_cstr(root, "current-context"), context->name))
        json_remove(root, "current-context");
    for (const char *const *list = lists; *list; list++)
        if (find_entry(root, *list, context->name, &index))
            json_remove_at(json_get(root, *list), index);
    return write_yaml(a, path, root, err);
}
