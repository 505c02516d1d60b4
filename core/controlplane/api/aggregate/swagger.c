/* See swagger.h. */
#include "controlplane/api/aggregate/swagger.h"

#include "lib/base/limits.h"
#include "lib/codec/json_index.h"

#define DEFINITIONS "#/definitions/"
#define PARAMETERS  "#/parameters/"

static struct str after(struct str text, struct str prefix)
{
    return str_starts(text, prefix) ? str_make(text.p + prefix.n, text.n - prefix.n) : STR("");
}

static bool is_reference(const struct json *j)
{
    return json_is(j, JSON_STRING) && str_is(j->key, "$ref");
}

/* ---- reduction ---- */

struct reduction {
    struct arena *arena;
    struct json_index definitions, parameters, kept;
    struct err *err;
};

static void inline_parameters(struct reduction *x, const struct json *owner)
{
    for (struct json *p = json_first(json_get(owner, "parameters")); p && !x->arena->failed;
         p = p->next) {
        const struct json *shared =
            json_index_get(&x->parameters, after(json_path_str(p, "$ref"), STR(PARAMETERS)));
        if (json_is(shared, JSON_OBJECT) && json_remove(p, "$ref"))
            json_set_members(x->arena, p, shared);
    }
}

static int keep_referenced(struct reduction *x, const struct json *j)
{
    int rc = 0;
    for (const struct json *m = json_first(j); m && rc == 0; m = m->next)
        rc = keep_referenced(x, m);
    if (!is_reference(j))
        return rc;
    const struct str name = after(j->string, STR(DEFINITIONS));
    const struct json *definition = json_index_get(&x->definitions, name);
    if (!name.n || name.p[0] == '/' || strlen(name.p) != name.n || !definition)
        return err_set(x->err, E_SYNTAX, "the reference %s has no definition", j->string.p);
    if (!json_index_get(&x->kept, name))
        json_index_set(&x->kept, x->arena, name, json_clone(x->arena, definition));
    return x->arena->failed ? err_set(x->err, E_NOMEM, "out of memory") : 0;
}

/* By the rules with which kubectl reads definitions. */
static bool is_valid_schema(const struct json *schema)
{
    static const char *const types[] = {"object", "array",   "string",
                                        "number", "integer", "boolean"};
    const struct json *type = json_get(schema, "type"),
                      *properties = json_get(schema, "properties");
    const struct json *values = json_get(schema, "additionalProperties");
    bool valid = !type;
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        valid |= str_is(json_str(type), types[i]);
    if (str_is(json_str(type), "array"))
        valid = is_valid_schema(json_get(schema, "items"));
    for (const struct json *m = json_first(properties); m && valid; m = m->next)
        valid = is_valid_schema(m);
    return valid && json_is(schema, JSON_OBJECT) &&
           !(json_get(schema, "$ref") && (type || properties)) &&
           (!json_is(values, JSON_OBJECT) || is_valid_schema(values));
}

static int reduce(struct reduction *x, const struct json *all, struct str prefix,
                  struct json *paths)
{
    for (struct json *item = json_first(all), *next; item; item = next) {
        next = item->next;
        if (!str_starts(item->key, prefix) || !json_is(item, JSON_OBJECT))
            continue;
        inline_parameters(x, item);
        for (const struct json *operation = json_first(item); operation;
             operation = operation->next)
            inline_parameters(x, operation);
        item->next = NULL;
        json_append_member(paths, item);
    }
    int rc = keep_referenced(x, paths);
    /* The list grows meanwhile. */
    for (const struct json *d = json_first(x->kept.object); d && rc == 0; d = d->next)
        rc = is_valid_schema(d)
                 ? keep_referenced(x, d)
                 : err_set(x->err, E_SYNTAX, "the definition %s is invalid", d->key.p);
    return rc;
}

static int encode(const struct json *reduced, struct swagger **ret, struct err *err)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, SWAGGER_BYTES);
    const int rc = json_check_limits(reduced, err);
    if (rc < 0)
        return rc;
    json_write(&text, reduced);
    struct swagger *s = text.failed ? NULL : mem_alloc(sizeof *s + buf_len(&text));
    if (!s)
        return err_set(err, E_NOMEM, "it does not fit in memory");
    *s = (struct swagger){.refs = 1, .size = buf_len(&text)};
    sha256_of(buf_str(&text), s->digest);
    memcpy(s->text, buf_str(&text).p, s->size);
    *ret = s;
    return 0;
}

/* A part that the writer refuses would abort the document of the whole cluster. */
static bool can_be_written(const struct swagger *s)
{
    CLEANUP_BUF struct buf out;
    struct openapi_writer w = {.document = OPENAPI_V2_PROTOBUF, .out = &out};
    buf_init(&out, SWAGGER_BYTES);
    return swagger_put_paths(s, &w) == 0 && swagger_put_definitions(s, &w) == 0;
}

int swagger_new(struct str document, struct schema_group_version gv, struct swagger **ret,
                struct err *err)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct json *all, *reduced = json_new(&a, JSON_OBJECT),
                      *paths = json_object_at(&a, reduced, "paths");
    const struct str prefix = str_of(arena_printf(&a, "/apis/%s/%s/", gv.group, gv.version));
    struct swagger *s = NULL;
    int rc = a.failed ? -E_NOMEM : json_parse(&a, document, NULL, &all, err);
    if (rc < 0)
        return a.failed ? err_set(err, E_NOMEM, "out of memory") : rc;
    struct reduction x = {&a, json_index_of(json_get(all, "definitions")),
                          json_index_of(json_get(all, "parameters")),
                          json_index_of(json_object_at(&a, reduced, "definitions")), err};
    rc = reduce(&x, json_get(all, "paths"), prefix, paths);
    json_index_done(&x.definitions);
    json_index_done(&x.parameters);
    json_index_done(&x.kept);
    if (a.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc < 0 || (json_count(paths) && (rc = encode(reduced, &s, err)) < 0))
        return rc;
    if (s && !can_be_written(s)) {
        swagger_unref(s);
        return err_set(err, E_TOO_LARGE, "a path or definition is too large");
    }
    *ret = s;
    return 0;
}

struct swagger *swagger_ref(struct swagger *s)
{
    s->refs++;
    return s;
}

void swagger_unref(struct swagger *s)
{
    if (s && --s->refs == 0)
        mem_free(s);
}

/* ---- conversion to v3 ---- */

static void convert_references(struct arena *a, struct json *j)
{
    for (struct json *m = json_first(j); m; m = m->next)
        convert_references(a, m);
    if (is_reference(j))
        j->string = str_of(
            arena_printf(a, "#/components/schemas/%s", after(j->string, STR(DEFINITIONS)).p));
}

static void set_content(struct arena *a, struct json *to, const struct json *media_types,
                        const struct json *schema)
{
    CLEANUP_JSON_INDEX struct json_index content = json_index_of(json_object_at(a, to, "content"));
    const struct json *type = json_first(media_types);
    do {
        struct json *media = json_index_set(
            &content, a, type ? json_str(type) : STR("application/json"), json_new(a, JSON_OBJECT));
        json_set(a, media, "schema", json_clone(a, schema));
    } while (type && (type = type->next) && !a->failed);
}

static void convert_parameters(struct arena *a, struct json *owner)
{
    static const char *const of_schema[] = {"type",        "format", "items",
                                            "uniqueItems", "enum",   "default"};
    struct json *converted = json_new(a, JSON_ARRAY);
    const struct json *body = NULL;
    for (const struct json *p = json_first(json_get(owner, "parameters")); p; p = p->next) {
        if (str_is(json_path_str(p, "in"), "body")) {
            body = json_get(p, "schema");
            continue;
        }
        struct json *copy = json_append(a, converted, json_clone(a, p));
        for (size_t i = 0; i < sizeof of_schema / sizeof of_schema[0]; i++)
            if (json_remove(copy, of_schema[i]))
                json_set(a, json_object_at(a, copy, "schema"), of_schema[i],
                         json_clone(a, json_get(p, of_schema[i])));
    }
    if (json_get(owner, "parameters"))
        json_set(a, owner, "parameters", converted);
    if (body)
        set_content(a, json_object_at(a, owner, "requestBody"), json_get(owner, "consumes"), body);
}

static void convert_path(struct arena *a, struct json *item)
{
    convert_parameters(a, item);
    for (struct json *operation = json_first(item); operation; operation = operation->next) {
        const struct json *produces = json_get(operation, "produces");
        convert_parameters(a, operation);
        for (struct json *r = json_first(json_get(operation, "responses")); r; r = r->next) {
            if (json_get(r, "schema"))
                set_content(a, r, produces, json_get(r, "schema"));
            json_remove(r, "schema");
        }
        json_remove(operation, "consumes");
        json_remove(operation, "produces");
        json_remove(operation, "schemes");
    }
}

/* ---- output ---- */

static int put_members(const struct swagger *s, struct openapi_writer *w, bool paths)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct json *root = NULL;
    int rc = json_parse(&a, str_make(s->text, s->size), NULL, &root, NULL);
    for (struct json *m = json_first(json_get(root, paths ? "paths" : "definitions")); m && rc == 0;
         m = m->next) {
        if (w->document == OPENAPI_V3_JSON)
            convert_references(&a, m);
        if (w->document == OPENAPI_V3_JSON && paths)
            convert_path(&a, m);
        rc = a.failed ? -E_NOMEM
                      : (paths ? openapi_put_path : openapi_put_definition)(w, m->key.p, m);
    }
    return rc;
}

int swagger_put_paths(const struct swagger *s, struct openapi_writer *w)
{
    return put_members(s, w, true);
}

int swagger_put_definitions(const struct swagger *s, struct openapi_writer *w)
{
    return put_members(s, w, false);
}
