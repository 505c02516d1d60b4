/*
 * Objects against structural schemas, with the messages of upstream's validator
 * (kube-openapi/pkg/validation) as the API server shows them. A schema within allOf, anyOf, oneOf
 * or not is tried with errors of its own.
 */
#include "controlplane/api/crd/node.h"

#include <float.h>
#include <math.h>

#include "controlplane/api/crd/format.h"
#include "controlplane/api/crd/list_index.h"
#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/codec/json_index.h"

enum { DEPTH = 200, REGEX_STEPS = 20 * 1000 * 1000 };
/* Only the first errors list all values of a long enum. */
enum { FULL_ENUM_ERRORS = 8, SHORT_ENUM_BYTES = 256 };

/* Returns a score that grows with the checks made. Of alternatives that all fail, the first with the
 * highest score is reported, so the weights are upstream's. */
static size_t check(struct field_errors *e, const struct crd_node *n, const struct field *path,
                    const struct json *value, const struct json *old, unsigned depth);

/* "spec.x in body ..." */
static const char *worded(struct field_errors *e, const struct field *path, const char *rest)
{
    const char *name = field_text(e->arena, path);
    return arena_printf(e->arena, "%s in body %s", name, rest);
}

static void fail(struct field_errors *e, const struct field *path, const struct json *value,
                 const char *rest)
{
    const char *text = rest ? worded(e, path, rest) : NULL;
    field_invalid(e, path, value, text ? text : "");
}

/* ---- types ---- */

static const char *type_name(const struct json *value)
{
    static const char *const names[] = {
        [JSON_NULL] = "null",     [JSON_BOOL] = "boolean",  [JSON_INT] = "integer",
        [JSON_DOUBLE] = "number", [JSON_STRING] = "string", [JSON_ARRAY] = "array",
        [JSON_OBJECT] = "object"};
    return names[value->type];
}

/* Apart from rounding errors. */
static bool is_integer(double x)
{
    return fabs(x) < 0x1p53 && fabs(x - floor(x + 0.5)) <= 1e-9 * fabs(x);
}

static bool is_whole(const struct json *value)
{
    return value->type == JSON_INT ||
           (value->type == JSON_DOUBLE && value->number == floor(value->number) && is_integer(value->number));
}

static bool has_type(const struct crd_node *n, const struct json *value)
{
    switch (n->type) {
    case CRD_OBJECT: return value->type == JSON_OBJECT;
    case CRD_ARRAY: return value->type == JSON_ARRAY;
    case CRD_STRING: return value->type == JSON_STRING;
    case CRD_INTEGER: return is_whole(value);
    case CRD_NUMBER: return value->type == JSON_INT || value->type == JSON_DOUBLE;
    case CRD_BOOLEAN: return value->type == JSON_BOOL;
    case CRD_INT_OR_STRING: return is_whole(value) || value->type == JSON_STRING;
    case CRD_ANY: break;
    }
    return true;
}

static void fail_type(struct field_errors *e, const struct crd_node *n, const struct field *path,
                      const struct json *value)
{
    static const char *const names[] = {"",       "object",  "array",          "string", "integer",
                                        "number", "boolean", "integer,string"};
    const char *have = type_name(value);
    const char *name = field_text(e->arena, path);
    field_add(e, path, "FieldValueTypeInvalid",
              arena_printf(e->arena, "Invalid value: \"%s\": %s in body must be of type %s: \"%s\"",
                           have, name, names[n->type], have));
}

/* ---- one value ---- */

static const char *number_text(struct arena *a, const struct json *limit)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, 64);
    json_write(&text, limit);
    return arena_strdup(a, buf_cstr(&text));
}

static double number_of(const struct json *j)
{
    return json_is(j, JSON_INT) ? (double)j->i64 : json_is(j, JSON_DOUBLE) ? j->number : 0;
}

/* Below, at or above the limit. */
static int compare(const struct json *value, const struct json *limit)
{
    if (value->type == JSON_INT && limit->type == JSON_INT)
        return value->i64 < limit->i64 ? -1 : value->i64 > limit->i64;
    double a = number_of(value), b = number_of(limit);
    return a < b ? -1 : a > b;
}

static void check_number(struct field_errors *e, const struct crd_node *n,
                         const struct field *path, const struct json *value)
{
    const struct json *s = n->schema, *most = json_get(s, "maximum"),
                      *least = json_get(s, "minimum"), *step = json_get(s, "multipleOf");
    bool below = json_path_bool(s, "exclusiveMaximum", false),
         above = json_path_bool(s, "exclusiveMinimum", false);
    struct arena *a = e->arena;
    if (most && compare(value, most) > (below ? -1 : 0))
        fail(e, path, value,
             arena_printf(a, "should be less than %s%s", below ? "" : "or equal to ",
                          number_text(a, most)));
    if (least && compare(value, least) < (above ? 1 : 0))
        fail(e, path, value,
             arena_printf(a, "should be greater than %s%s", above ? "" : "or equal to ",
                          number_text(a, least)));
    double parts = step && number_of(step) > 0 ? number_of(value) / number_of(step) : 0;
    const bool exact = value->type == JSON_INT && json_is(step, JSON_INT) && step->i64 > 0;
    const struct str format = json_path_str(s, "format");
    const double x = number_of(value);
    if ((n->type == CRD_INTEGER && str_is(format, "int32") && (x < INT32_MIN || x > INT32_MAX)) ||
        (n->type == CRD_NUMBER && str_is(format, "float") && fabs(x) > FLT_MAX))
        fail(e, path, value, arena_printf(a, "must be of type " STR_FMT, STR_ARG(format)));
    if (exact ? value->i64 % step->i64 != 0 : !is_integer(parts))
        fail(e, path, value,
             arena_printf(a, "should be a multiple of %s", number_text(a, step)));
}

static size_t points(struct str s)
{
    size_t n = 0;
    for (size_t i = 0; i < s.n; i++)
        n += ((unsigned char)s.p[i] & 0xc0) != 0x80;
    return n;
}

static void check_string(struct field_errors *e, const struct crd_node *n,
                         const struct field *path, const struct json *value)
{
    const struct json *s = n->schema;
    struct regex_match match;
    int64_t length = (int64_t)points(json_str(value)), least = json_path_i64(s, "minLength", 0),
            most = json_path_i64(s, "maxLength", -1);
    if (most >= 0 && length > most)
        field_too_long(e, path, (size_t)most);
    else if (length < least)
        fail(e, path, value,
             arena_printf(e->arena, "should be at least %lld chars long", (long long)least));
    else if (n->pattern && regex_find(n->pattern, json_str(value), 0, true, REGEX_STEPS, &match) < 0)
        fail(e, path, value, "is too long to be matched against its pattern");
    else if (n->pattern && !match.found)
        fail(e, path, value,
             arena_printf(e->arena, "should match '" STR_FMT "'",
                          STR_ARG(json_path_str(s, "pattern"))));
}

static void check_format(struct field_errors *e, const struct crd_node *n,
                         const struct field *path, const struct json *value)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = LIMIT_REQUEST_ARENA};
    const bool fits = value->type == JSON_STRING ? crd_format_fits(&scratch, n->format, value->string)
                                                 : n->type != CRD_ANY || value->type == JSON_ARRAY;
    e->arena->failed |= scratch.failed;
    if (fits)
        return;
    struct str format = json_path_str(n->schema, "format");
    struct buf shown CLEANUP_BUF;
    buf_init(&shown, LIMIT_OBJECT_BYTES);
    json_write(&shown, value);
    const char *name = field_text(e->arena, path);
    field_add(e, path, "FieldValueTypeInvalid",
              arena_printf(e->arena, "Invalid value: %s: %s in body must be of type " STR_FMT ": %s",
                           buf_cstr(&shown), name, STR_ARG(format), buf_cstr(&shown)));
}

static void check_enum(struct field_errors *e, const struct crd_node *n, const struct field *path,
                       const struct json *value)
{
    const struct json *allowed = json_get(n->schema, "enum");
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    if (!allowed || list_index_find(n->allowed, value))
        return;
    buf_puts(&text, "Unsupported value: ");
    json_write(&text, value);
    buf_puts(&text, ": supported values: ");
    for (const struct json *m = json_first(allowed); m; m = m->next) {
        buf_puts(&text, m == json_first(allowed) ? "" : ", ");
        if (e->count >= FULL_ENUM_ERRORS && buf_len(&text) > SHORT_ENUM_BYTES) {
            buf_puts(&text, "...");
            break;
        }
        struct buf one CLEANUP_BUF;
        buf_init(&one, LIMIT_OBJECT_BYTES);
        json_write(&one, m);
        if (m->type == JSON_STRING)
            buf_append_str(&text, buf_str(&one));
        else
            json_write_string(&text, buf_str(&one));
    }
    field_add(e, path, "FieldValueNotSupported", arena_strdup(e->arena, buf_cstr(&text)));
}

/* ---- lists ---- */

static size_t check_array(struct field_errors *e, const struct crd_node *n, const struct field *path,
                        const struct json *value, const struct json *old, unsigned depth)
{
    int64_t count = json_count(value), least = json_path_i64(n->schema, "minItems", 0),
            most = json_path_i64(n->schema, "maxItems", -1), i = 0;
    if (most >= 0 && count > most)
        field_too_many(e, path, count, most);
    if (count < least)
        fail(e, path, value,
             arena_printf(e->arena, "should have at least %lld items", (long long)least));
    CLEANUP_LIST_INDEX struct list_index before = list_index_of(n->list_keys ? old : NULL, n->list_keys);
    size_t score = 2;
    for (const struct json *m = json_first(value); m && n->items; m = m->next, i++)
        score += check(e, n->items, FIELD_AT(path, i), m, list_index_find(&before, m), depth + 1);
    return score;
}

/* ---- objects ---- */

static bool in_frame(const struct crd_node *n, struct str key)
{
    return (n->root || n->embedded) &&
           (str_is(key, "apiVersion") || str_is(key, "kind") || str_is(key, "metadata"));
}

static size_t check_members(struct field_errors *e, const struct crd_node *n,
                          const struct field *path, const struct json *value, const struct json *old, unsigned depth)
{
    CLEANUP_JSON_INDEX struct json_index before = json_index_of(old);
    size_t score = 1;
    for (const struct json *m = json_first(value); m; m = m->next) {
        const struct crd_node *child = crd_node_property(n, m->key);
        if (!child && !in_frame(n, m->key)) {
            child = n->additional;
            if (n->closed)
                field_add(e, path, "FieldValueInvalid",
                          arena_printf(e->arena,
                                       "Invalid value: \"\": %s in body is a forbidden property",
                                       field_text(e->arena, FIELD(path, m->key.p))));
        }
        if (child)
            score += check(e, child, FIELD(path, m->key.p), m, json_index_get(&before, m->key), depth + 1);
    }
    return score;
}

static size_t check_object(struct field_errors *e, const struct crd_node *n,
                         const struct field *path, const struct json *value, const struct json *old, unsigned depth)
{
    int64_t count = json_count(value), least = json_path_i64(n->schema, "minProperties", 0),
            most = json_path_i64(n->schema, "maxProperties", -1);
    if (most >= 0 && count > most)
        field_too_many(e, path, count, most);
    if (count < least)
        fail(e, path, value,
             arena_printf(e->arena, "should have at least %lld properties", (long long)least));
    const struct json *required = json_get(n->schema, "required");
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(value);
    for (const struct json *m = json_first(required); m; m = m->next)
        if (!json_index_get(&members, json_str(m)))
            field_required(e, FIELD(path, json_cstr(m)), NULL);
    return check_members(e, n, path, value, old, depth);
}

/* ---- combinations ---- */

struct attempt {
    struct field_errors errors;
    size_t score;
};

/* Without the old value: an unchanged field would satisfy every alternative. */
static struct attempt try(struct field_errors *e, const struct crd_node *n, const struct field *path,
                          const struct json *value, unsigned depth)
{
    struct attempt own = {.errors.arena = e->arena};
    own.score = check(&own.errors, n, path, value, NULL, depth + 1);
    return own;
}

/* Upstream's validator does not say where: the message does. */
static void fail_combined(struct field_errors *e, const struct field *path, const char *rest)
{
    field_add(e, FIELD(NULL, "<nil>"), "FieldValueInvalid",
              arena_printf(e->arena, "Invalid value: \"\": \"%s\" %s", field_text(e->arena, path),
                           rest));
}

void crd_errors_add(struct field_errors *e, const struct field_errors *from)
{
    for (const struct field_error *f = from->first; f; f = f->next)
        field_add(e, FIELD(NULL, f->field), f->reason, arena_strdup(e->arena, f->message));
}

static size_t check_all(struct field_errors *e, const struct crd_node *n, const struct field *path,
                        const struct json *value, unsigned depth)
{
    size_t good = 0, score = 0;
    for (size_t i = 0; i < n->all_count; i++) {
        struct attempt own = try(e, n->all[i], path, value, depth);
        good += own.errors.count == 0;
        score += own.score;
        crd_errors_add(e, &own.errors);
    }
    if (good < n->all_count)
        fail_combined(e, path,
                      good ? "must validate all the schemas (allOf)"
                           : "must validate all the schemas (allOf). None validated");
    return score;
}

/* How many of them fit; *ret_best: the first that does, or else the one that was nearest. */
static size_t count_fits(struct field_errors *e, struct crd_node *const *nodes, size_t count,
                         const struct field *path, const struct json *value, unsigned depth,
                         struct attempt *ret_best)
{
    size_t good = 0;
    for (size_t i = 0; i < count; i++) {
        struct attempt own = try(e, nodes[i], path, value, depth);
        if (!i || (!good && (!own.errors.count || own.score > ret_best->score)))
            *ret_best = own;
        good += own.errors.count == 0;
    }
    return good;
}

/* The anyOf of an int-or-string. */
static bool has_any_type(const struct crd_node *n, const struct json *value)
{
    for (size_t i = 0; i < n->any_count; i++)
        if (n->any[i]->only_type && has_type(n->any[i], value))
            return true;
    return false;
}

static size_t check_combined(struct field_errors *e, const struct crd_node *n,
                             const struct field *path, const struct json *value, unsigned depth)
{
    struct attempt any = {0}, one = {0};
    const size_t score = check_all(e, n, path, value, depth);
    if (n->any_count && !has_any_type(n, value) &&
        !count_fits(e, n->any, n->any_count, path, value, depth, &any)) {
        fail_combined(e, path, "must validate at least one schema (anyOf)");
        crd_errors_add(e, &any.errors);
    }
    size_t fits = count_fits(e, n->one, n->one_count, path, value, depth, &one);
    if (n->one_count && !fits) {
        fail_combined(e, path, "must validate one and only one schema (oneOf). Found none valid");
        crd_errors_add(e, &one.errors);
    } else if (fits > 1) {
        fail_combined(
            e, path,
            arena_printf(e->arena,
                         "must validate one and only one schema (oneOf). Found %zu valid "
                         "alternatives",
                         fits));
    }
    if (n->not && try(e, n->not, path, value, depth).errors.count == 0)
        fail_combined(e, path, "must not validate the schema (not)");
    return score + any.score + (fits > 1 ? 0 : one.score);
}

static size_t check(struct field_errors *e, const struct crd_node *n, const struct field *path,
                  const struct json *value, const struct json *old, unsigned depth)
{
    /* What did not change may stay as it is, even if the schema would not have it any more. */
    if (depth > DEPTH || (value->type == JSON_NULL && n->nullable) || crd_unchanged(n, value, old))
        return 0;
    if (!has_type(n, value))
        fail_type(e, n, path, value);
    if (n->only_type)
        return 0;
    check_enum(e, n, path, value);
    if (value->type == JSON_NULL)
        return 1;
    size_t score = n->format ? 7 : 4;
    if (n->format)
        check_format(e, n, path, value);
    if (value->type == JSON_OBJECT) {
        score += check_object(e, n, path, value, old, depth);
    } else if (value->type == JSON_ARRAY) {
        score += check_array(e, n, path, value, old, depth);
    } else if (value->type == JSON_STRING) {
        check_string(e, n, path, value);
        score += 1;
    } else if (value->type != JSON_BOOL) {
        check_number(e, n, path, value);
        score += 2;
    }
    if (!n->all_count && !n->any_count && !n->one_count && !n->not)
        return score;
    /* A valid value has errors too: those of the alternatives that it does not match. */
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct field_errors combined = {.arena = &scratch};
    score += check_combined(&combined, n, path, value, depth);
    crd_errors_add(e, &combined);
    e->arena->failed |= scratch.failed;
    return score;
}

void crd_validate(struct field_errors *e, const struct crd_node *n, const struct field *path,
                  const struct json *value, const struct json *old)
{
    if (value)
        check(e, n, path, value, old, 0);
}

bool crd_unchanged(const struct crd_node *n, const struct json *value, const struct json *old)
{
    if (!old)
        return false;
    const bool object = value->type == JSON_OBJECT;
    if (!n || !(object ? n->has_keyed_lists : value->type == JSON_ARRAY && n->list_keys))
        return json_equal(value, old);
    if (value->type != old->type || json_count(value) != json_count(old))
        return false;
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(object ? old : NULL);
    CLEANUP_LIST_INDEX struct list_index elements = list_index_of(old, n->list_keys);
    const struct json *twin = json_first(old); /* at the same position, for duplicate keys */
    for (const struct json *m = json_first(value); m && twin; m = m->next, twin = twin->next) {
        const struct crd_node *child = object ? crd_node_property(n, m->key) : n->items;
        const struct json *was = object ? json_index_get(&members, m->key) : list_index_find(&elements, m);
        if (!object && was == list_index_find(&elements, twin))
            was = twin;
        if (!crd_unchanged(child ? child : n->additional, m, was))
            return false;
    }
    return true;
}
