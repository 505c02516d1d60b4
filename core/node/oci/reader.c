/* See reader.h. */
#include "node/oci/reader.h"

#include <ctype.h>

static size_t token_end(struct str text, size_t at)
{
    size_t end = at + 1;
    if (text.p[at] == '"') {
        while (end < text.n && text.p[end] != '"')
            end += text.p[end] == '\\' ? 2 : 1;
        return end < text.n ? end + 1 : text.n;
    }
    if (text.p[at] == '-' || isdigit((unsigned char)text.p[at]))
        while (end < text.n && strchr("0123456789.eE+-", text.p[end]))
            end++;
    return end;
}

/* The JSON reader would round such numbers, and a filter compares every bit of them. */
static void spell_signed(struct str text, struct buf *out)
{
    size_t copied = 0;
    for (size_t at = 0, end; at < text.n; at = end) {
        uint64_t value;
        end = token_end(text, at);
        if (end - at < 19 || str_to_u64(str_make(text.p + at, end - at), &value) < 0 ||
            value <= INT64_MAX)
            continue;
        buf_append(out, text.p + copied, at - copied);
        buf_put_i64(out, (int64_t)value);
        copied = end;
    }
    if (copied)
        buf_append(out, text.p + copied, text.n - copied);
}

struct json *oci_read_document(struct oci_reader *r, struct str text)
{
    struct buf respelled CLEANUP_BUF;
    struct json *root = NULL;
    buf_init(&respelled, 2 * text.n + 64);
    if (r->rc < 0)
        return NULL;
    spell_signed(text, &respelled);
    if (respelled.failed)
        r->rc = err_set(r->err, E_NOMEM, "out of memory");
    else
        r->rc =
            json_parse(r->a, buf_len(&respelled) ? buf_str(&respelled) : text, NULL, &root, r->err);
    if (r->rc == 0 && !json_is(root, JSON_OBJECT))
        r->rc = err_set(r->err, E_INVALID, "the configuration must be an object");
    return r->rc == 0 ? root : NULL;
}

void oci_wrong(struct oci_reader *r, const char *where, const char *name, const char *expected)
{
    if (r->rc == 0)
        r->rc = err_set(r->err, E_INVALID, "%s%s%s: must be %s", where, where[0] ? "." : "", name,
                        expected);
}

void oci_refuse(struct oci_reader *r, const struct json *o, const char *where, const char *name,
                const char *why)
{
    const struct json *j = json_get(o, name);
    if (r->rc == 0 && (json_count(j) || json_str(j).n || json_i64(j, 0) || json_bool(j, false)))
        r->rc = err_set(r->err, E_UNSUPPORTED, "%s.%s: %s; remove it", where, name, why);
}

void *oci_room(struct oci_reader *r, size_t count, size_t size)
{
    void *p = arena_zalloc(r->a, (count + 1) * size);
    if (!p && r->rc == 0)
        r->rc = err_set(r->err, E_NOMEM, "out of memory");
    return p;
}

static const struct json *typed(struct oci_reader *r, const struct json *j, const char *where,
                                const char *name, enum json_type type)
{
    static const char *const expected[] = {[JSON_BOOL] = "true or false",
                                           [JSON_INT] = "an integer",
                                           [JSON_STRING] = "a string without NUL",
                                           [JSON_ARRAY] = "a list",
                                           [JSON_OBJECT] = "an object"};
    if (json_absent(j))
        return NULL;
    if (!json_is(j, type) || str_find_byte(json_str(j), 0) >= 0)
        oci_wrong(r, where, name, expected[type]);
    return r->rc == 0 ? j : NULL;
}

const char *oci_text(struct oci_reader *r, const struct json *o, const char *where,
                     const char *name)
{
    return json_cstr(typed(r, json_get(o, name), where, name, JSON_STRING));
}

int64_t oci_number(struct oci_reader *r, const struct json *o, const char *where, const char *name,
                   int64_t otherwise)
{
    return json_i64(typed(r, json_get(o, name), where, name, JSON_INT), otherwise);
}

int64_t oci_number_in(struct oci_reader *r, const struct json *o, const char *where,
                      const char *name, int64_t least, int64_t most, int64_t otherwise)
{
    int64_t value = oci_number(r, o, where, name, otherwise);
    if (value == otherwise || (value >= least && value <= most))
        return value;
    r->rc = err_set(r->err, E_INVALID, "%s.%s: must be between %lld and %lld", where, name,
                    (long long)least, (long long)most);
    return otherwise;
}

bool oci_boolean(struct oci_reader *r, const struct json *o, const char *where, const char *name)
{
    return json_bool(typed(r, json_get(o, name), where, name, JSON_BOOL), false);
}

const struct json *oci_array(struct oci_reader *r, const struct json *o, const char *where,
                             const char *name)
{
    return typed(r, json_get(o, name), where, name, JSON_ARRAY);
}

const struct json *oci_object(struct oci_reader *r, const struct json *o, const char *where,
                              const char *name)
{
    return typed(r, json_get(o, name), where, name, JSON_OBJECT);
}

const char *const *oci_texts(struct oci_reader *r, const struct json *o, const char *where,
                             const char *name)
{
    static const char *const none[] = {NULL};
    const struct json *array = oci_array(r, o, where, name);
    const char **out = oci_room(r, json_count(array), sizeof *out);
    size_t n = 0;
    for (const struct json *j = json_first(array); out && j; j = j->next)
        out[n++] = json_cstr(typed(r, j, where, name, JSON_STRING));
    return out ? out : none;
}

const struct container_pair *oci_pairs(struct oci_reader *r, const struct json *o,
                                       const char *where, const char *name, size_t *ret_count)
{
    const struct json *object = oci_object(r, o, where, name);
    struct container_pair *out = oci_room(r, json_count(object), sizeof *out);
    size_t n = 0;
    for (const struct json *j = json_first(object); out && j; j = j->next) {
        if (!j->key.n || str_find_byte(j->key, 0) >= 0)
            oci_wrong(r, where, name, "an object whose keys are not empty and have no NUL");
        out[n].name = j->key.p;
        out[n++].value = json_cstr(typed(r, j, where, name, JSON_STRING));
    }
    *ret_count = n;
    return out;
}

static unsigned find(struct oci_reader *r, const char *word, const char *where, const char *name,
                     const char *const *known)
{
    struct buf all CLEANUP_BUF;
    buf_init(&all, 4096);
    for (unsigned i = 0; known[i]; i++)
        if (cstr_eq(known[i], word))
            return i;
    for (unsigned i = 0; known[i]; i++)
        buf_printf(&all, "%s%s", i ? ", " : "", known[i]);
    if (r->rc == 0)
        r->rc = err_set(r->err, E_INVALID, "%s.%s: \"%s\" is not one of %s", where, name, word,
                        buf_cstr(&all));
    return 0;
}

unsigned oci_choice(struct oci_reader *r, const struct json *o, const char *where, const char *name,
                    const char *const *known)
{
    return find(r, oci_text(r, o, where, name), where, name, known);
}

unsigned oci_choices(struct oci_reader *r, const struct json *o, const char *where,
                     const char *name, const char *const *known)
{
    unsigned bits = 0;
    for (const char *const *p = oci_texts(r, o, where, name); *p && r->rc == 0; p++)
        bits |= 1u << find(r, *p, where, name, known);
    return bits;
}
