/*
 * Reads one kubeconfig, checks the types of the fields that are used, and adds it to those before.
 * The merged form is {"current-context": NAME, "clusters": {NAME: cluster}, "users": ...,
 * "contexts": ...}, in which paths no longer depend on their file. See kubeconfig.h.
 */
#include "cmd/cli/kubeconfig.h"
#include "lib/codec/json_index.h"
#include "lib/codec/yaml/yaml.h"

enum field_type { TEXT, PATH, COMMAND, BASE64, BOOLEAN, TEXT_LIST, EXTRA, VARIABLES, EXEC };

struct field_rule {
    const char *name;
    enum field_type type;
};

static const struct field_rule cluster_fields[] = {{"server", TEXT},
                                                   {"tls-server-name", TEXT},
                                                   {"proxy-url", TEXT},
                                                   {"insecure-skip-tls-verify", BOOLEAN},
                                                   {"certificate-authority", PATH},
                                                   {"certificate-authority-data", BASE64},
                                                   {0}};
static const struct field_rule user_fields[] = {{"client-certificate", PATH},
                                                {"client-certificate-data", BASE64},
                                                {"client-key", PATH},
                                                {"client-key-data", BASE64},
                                                {"token", TEXT},
                                                {"tokenFile", PATH},
                                                {"username", TEXT},
                                                {"password", TEXT},
                                                {"as", TEXT},
                                                {"as-uid", TEXT},
                                                {"as-groups", TEXT_LIST},
                                                {"as-user-extra", EXTRA},
                                                {"exec", EXEC},
                                                {0}};
static const struct field_rule exec_fields[] = {{"command", COMMAND},
                                                {"args", TEXT_LIST},
                                                {"env", VARIABLES},
                                                {"apiVersion", TEXT},
                                                {"installHint", TEXT},
                                                {"interactiveMode", TEXT},
                                                {"provideClusterInfo", BOOLEAN},
                                                {0}};
static const struct field_rule variable_fields[] = {{"name", TEXT}, {"value", TEXT}, {0}};
static const struct field_rule context_fields[] = {
    {"cluster", TEXT}, {"user", TEXT}, {"namespace", TEXT}, {0}};
static const struct field_rule entry_fields[] = {{"name", TEXT}, {0}};
static const struct field_rule file_fields[] = {{"kind", TEXT}, {"current-context", TEXT}, {0}};

static const struct section {
    const char *list, *member;
    const struct field_rule *fields;
} sections[] = {{"clusters", "cluster", cluster_fields},
                {"users", "user", user_fields},
                {"contexts", "context", context_fields}};

struct reader {
    struct arena *arena;
    const char *path;
    struct str directory; /* with its final slash; empty: the working directory */
    struct yaml_marks marks;
    struct err *err;
};

static int expected(struct reader *r, const struct json *at, const char *name, const char *what)
{
    const struct yaml_mark *mark = yaml_mark_of(&r->marks, at);
    const int rc = err_set(r->err, E_INVALID, "%s: expected %s", name, what);
    return mark ? err_wrap(r->err, rc, "line %u", mark->line) : rc;
}

static int set_text(struct reader *r, struct json *value, const char *text)
{
    value->type = JSON_STRING;
    value->string = text ? str_of(text) : STR("");
    return text ? 0 : err_set(r->err, E_NOMEM, "out of memory");
}

/* A name such as 2024 or `no` is a number or a boolean in YAML. */
static int take_text(struct reader *r, struct json *value, const char *name)
{
    if (json_is(value, JSON_INT))
        return set_text(r, value, arena_printf(r->arena, "%lld", (long long)value->i64));
    if (json_is(value, JSON_BOOL))
        return set_text(r, value, value->boolean ? "true" : "false");
    if (!json_is(value, JSON_STRING) || strlen(value->string.p) != value->string.n)
        return expected(r, value, name, "a string");
    return 0;
}

static int take_path(struct reader *r, struct json *value, const struct field_rule *rule)
{
    const int rc = take_text(r, value, rule->name);
    const char *path = json_cstr(value);
    if (rc < 0 || !path[0] || path[0] == '/' || (rule->type == COMMAND && !strchr(path, '/')))
        return rc;
    return set_text(r, value, arena_printf(r->arena, STR_FMT "%s", STR_ARG(r->directory), path));
}

/* Decodes in place. Line breaks of a wrapped value are spaces or line feeds by now. */
static int take_base64(struct reader *r, struct json *value, const char *name)
{
    const struct str text = json_str(value);
    char *packed = arena_alloc(r->arena, text.n + 1), *bytes = arena_zalloc(r->arena, text.n + 4);
    size_t n = 0;
    if (!packed || !bytes)
        return err_set(r->err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < text.n; i++)
        if (str_trim(str_make(text.p + i, 1)).n)
            packed[n++] = text.p[i];
    if (!json_is(value, JSON_STRING) || base64_decode(bytes, &n, str_make(packed, n)) < 0)
        return expected(r, value, name, "base64");
    value->string = str_make(bytes, n);
    return 0;
}

static int take_texts(struct reader *r, struct json *list, const char *name)
{
    int rc = json_is(list, JSON_ARRAY) ? 0 : expected(r, list, name, "a list");
    for (struct json *e = json_first(list); e && rc == 0; e = e->next)
        rc = take_text(r, e, name);
    return rc;
}

static int take_fields(struct reader *r, struct json *object, const char *name,
                       const struct field_rule *rules);

static int take_field(struct reader *r, struct json *value, const struct field_rule *rule)
{
    int rc = 0;
    switch (rule->type) {
    case TEXT:
        return take_text(r, value, rule->name);
    case PATH:
    case COMMAND:
        return take_path(r, value, rule);
    case BASE64:
        return take_base64(r, value, rule->name);
    case BOOLEAN:
        return json_is(value, JSON_BOOL) ? 0 : expected(r, value, rule->name, "true or false");
    case TEXT_LIST:
        return take_texts(r, value, rule->name);
    case EXTRA:
        rc = json_is(value, JSON_OBJECT) ? 0 : expected(r, value, rule->name, "a mapping");
        for (struct json *m = json_first(value); m && rc == 0; m = m->next)
            rc = take_texts(r, m, rule->name);
        return rc;
    case VARIABLES:
        rc = json_is(value, JSON_ARRAY) ? 0 : expected(r, value, rule->name, "a list");
        for (struct json *e = json_first(value); e && rc == 0; e = e->next)
            rc = take_fields(r, e, rule->name, variable_fields);
        return rc;
    case EXEC:
        break;
    }
    return take_fields(r, value, rule->name, exec_fields);
}

static int take_fields(struct reader *r, struct json *object, const char *name,
                       const struct field_rule *rules)
{
    int rc = json_is(object, JSON_OBJECT) ? 0 : expected(r, object, name, "a mapping");
    for (; rules->name && rc == 0; rules++) {
        struct json *value = json_get(object, rules->name);
        if (json_absent(value))
            json_remove(object, rules->name);
        else
            rc = take_field(r, value, rules);
    }
    return rc;
}

static int take_section(struct reader *r, struct json *merged, const struct json *list,
                        const struct section *s)
{
    struct arena *a = r->arena;
    struct json *all = json_object_at(a, merged, s->list), *seen = json_new(a, JSON_OBJECT);
    if (!json_absent(list) && !json_is(list, JSON_ARRAY))
        return expected(r, list, s->list, "a list");
    CLEANUP_JSON_INDEX struct json_index in_all = json_index_of(all);
    CLEANUP_JSON_INDEX struct json_index in_file = json_index_of(seen);
    for (struct json *entry = json_first(list); entry; entry = entry->next) {
        struct json *body = json_get(entry, s->member);
        int rc = take_fields(r, entry, s->list, entry_fields);
        if (rc < 0 || (!json_absent(body) && (rc = take_fields(r, body, s->member, s->fields)) < 0))
            return rc;
        const char *name = json_path_cstr(entry, "name");
        if (json_index_get(&in_file, str_of(name)))
            return err_set(r->err, E_INVALID, "two %s have the name '%s'", s->list, name);
        json_index_set(&in_file, a, str_of(name), json_new_bool(a, true));
        if (json_index_get(&in_all, str_of(name)))
            continue;
        body = json_index_set(&in_all, a, str_of(name),
                              json_absent(body) ? json_new(a, JSON_OBJECT) : json_clone(a, body));
        struct json *origin = json_set(a, body, KUBECONFIG_ORIGIN, json_new(a, JSON_OBJECT));
        json_set_cstr(a, origin, "file", r->path);
        json_set_i64(a, origin, "index", (int64_t)json_count(seen) - 1);
    }
    return 0;
}

/* kubectl takes the last of two equal keys. */
static void allow_duplicate(void *ctx, const char *path)
{
    (void)ctx;
    (void)path;
}

const struct json_options kubeconfig_yaml_options = {.duplicate = allow_duplicate};

static int take_file(struct reader *r, struct json *merged, struct str text)
{
    struct json *root;
    int rc = yaml_parse_first(r->arena, text, &kubeconfig_yaml_options, &root, &r->marks, r->err);
    if (rc < 0 || json_absent(root) || (rc = take_fields(r, root, "the file", file_fields)) < 0)
        return rc;
    const char *kind = json_path_cstr(root, "kind");
    if (kind[0] && !cstr_eq(kind, "Config"))
        return expected(r, json_get(root, "kind"), "kind", "Config");
    for (size_t i = 0; i < sizeof sections / sizeof sections[0] && rc == 0; i++)
        rc = take_section(r, merged, json_get(root, sections[i].list), &sections[i]);
    if (!json_path_str(merged, "current-context").n)
        json_set_str(r->arena, merged, "current-context", json_path_str(root, "current-context"));
    return rc == 0 && r->arena->failed ? err_set(r->err, E_NOMEM, "out of memory") : rc;
}

int kubeconfig_merge(struct arena *a, struct json *merged, const char *path, struct str text,
                     struct err *err)
{
    const char *slash = strrchr(path, '/');
    struct reader r = {.arena = a,
                       .path = path,
                       .directory = str_make(path, slash ? (size_t)(slash - path) + 1 : 0),
                       .err = err};
    const int rc = take_file(&r, merged, text);
    return rc < 0 ? err_wrap(err, rc, "kubeconfig %s", path) : 0;
}
