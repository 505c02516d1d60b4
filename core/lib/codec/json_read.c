/*
 * The JSON reader: a tokeniser that looks at each byte once, and a tree builder over it with its
 * own stack (no recursion, so depth costs nothing but the bound).
 *
 * Invariants: no node is made past max_nodes, and no container is opened past max_depth.
 * Keys are checked for duplicates when their object closes: pairwise for small objects, by a hash
 * table for larger ones.
 */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_int.h"
#include "lib/codec/utf8.h"

enum { JSON_STACK = 256, PAIRWISE_MOST = 32, NUMBER_MOST = 400, PATH_MOST = 400 };

#define ALWAYS_INLINE inline __attribute__((always_inline))

struct reader {
    struct arena *arena;
    const char *start, *at, *end;
    struct json **stack; /* JSON_STACK open containers, outermost first */
    uint32_t depth, max_depth, nodes, max_nodes;
    struct json_options options;
    struct err *err;
    const struct json_source *source; /* not NULL: containers stay unread */
    uint32_t next_span;
};

__attribute__((format(printf, 4, 5))) static int fail(struct reader *r, int code, const char *at,
                                                      const char *fmt, ...)
{
    char what[300];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(what, sizeof(what), fmt, ap);
    va_end(ap);
    size_t line = 1, column = 1;
    for (const char *p = r->start; p < at; p++) {
        column = *p == '\n' ? 1 : column + 1;
        line += *p == '\n';
    }
    return err_set(r->err, code, "line %zu, column %zu: %s", line, column, what);
}

static int fail_here(struct reader *r, const char *expected)
{
    if (r->at >= r->end)
        return fail(r, E_SYNTAX, r->end, "unexpected end of JSON input, expected %s", expected);
    unsigned char c = (unsigned char)*r->at;
    if (c < 0x20 || c >= 0x7f)
        return fail(r, E_SYNTAX, r->at, "invalid byte 0x%02x, expected %s", c, expected);
    return fail(r, E_SYNTAX, r->at, "invalid character '%c', expected %s", c, expected);
}

static int fail_memory(struct reader *r)
{
    return err_set(r->err, E_NOMEM, "out of memory while reading JSON");
}

static inline void skip_space(struct reader *r)
{
    while (r->at < r->end && *r->at <= ' ' &&
           (*r->at == ' ' || *r->at == '\n' || *r->at == '\t' || *r->at == '\r'))
        r->at++;
}

/* Four hex digits at p as a number, or -1. */
static int hex4(const char *p, const char *end)
{
    int v = 0;
    if (end - p < 4)
        return -1;
    for (int i = 0; i < 4; i++) {
        char c = p[i];
        int d = c >= '0' && c <= '9'   ? c - '0'
                : c >= 'a' && c <= 'f' ? c - 'a' + 10
                : c >= 'A' && c <= 'F' ? c - 'A' + 10
                                       : -1;
        if (d < 0)
            return -1;
        v = v * 16 + d;
    }
    return v;
}

/* \uXXXX behind the 'u' at r->at; unpaired surrogates become U+FFFD, as in encoding/json. */
static int read_unicode(struct reader *r, char **out)
{
    int u = hex4(r->at, r->end);
    if (u < 0)
        return fail(r, E_SYNTAX, r->at, "expected four hexadecimal digits after \\u");
    r->at += 4;
    uint32_t point = (uint32_t)u;
    if (u >= 0xd800 && u < 0xe000) {
        int low = -1;
        if (u < 0xdc00 && r->end - r->at >= 6 && r->at[0] == '\\' && r->at[1] == 'u')
            low = hex4(r->at + 2, r->end);
        if (low >= 0xdc00 && low < 0xe000) {
            point = 0x10000 + (((uint32_t)u - 0xd800) << 10) + ((uint32_t)low - 0xdc00);
            r->at += 6;
        } else {
            point = 0xfffd;
        }
    }
    *out += utf8_encode(*out, point);
    return 0;
}

static int read_escape(struct reader *r, char **out)
{
    static const char from[] = "\"\\/bfnrt", to[] = "\"\\/\b\f\n\r\t";
    if (r->at >= r->end)
        return fail_here(r, "the rest of an escape sequence");
    char c = *r->at;
    if (c == 'u') {
        r->at++;
        return read_unicode(r, out);
    }
    const char *which = c ? strchr(from, c) : NULL;
    if (!which)
        return fail_here(r, "one of \"\\/bfnrtu after a backslash");
    *(*out)++ = to[which - from];
    r->at++;
    return 0;
}

static inline unsigned special_bits(json_lane v)
{
    return json_lane_bits((v == '"') | (v == '\\') | (v < ' '));
}

/* Passes over ordinary characters, sixteen at a time. */
static const char *skip_ordinary(const char *p, const char *end)
{
    for (; end - p >= (ptrdiff_t)sizeof(json_lane); p += sizeof(json_lane)) {
        const unsigned special = special_bits(json_lane_load(p));
        if (special)
            return p + __builtin_ctz(special);
    }
    return p;
}

/* End of the raw string that starts at p (its closing quote), or NULL. */
static const char *string_end(const char *p, const char *end, bool *ret_plain)
{
    bool plain = true;
    for (p = skip_ordinary(p, end); p < end; p++) {
        unsigned char c = (unsigned char)*p;
        if (c == '"') {
            *ret_plain = plain;
            return p;
        }
        if (c == '\\') {
            if (++p == end)
                break;
            plain = false;
        } else if (c < 0x20 || c >= 0x80) {
            plain = false;
        }
    }
    return NULL;
}

/* Copies with escapes undone; the decoded form is never longer than the raw one. */
static int read_escaped(struct reader *r, const char *close, char *out, char **ret_end)
{
    while (r->at < close) {
        unsigned char c = (unsigned char)*r->at;
        if (c == '\\') {
            r->at++;
            int rc = read_escape(r, &out);
            if (rc)
                return rc;
        } else if (c < 0x20) {
            return fail_here(r, "no control character within a string");
        } else if (c < 0x80) {
            *out++ = *r->at++;
        } else {
            size_t n = utf8_length(r->at, (size_t)(close - r->at));
            if (n == 0)
                return fail(r, E_SYNTAX, r->at, "invalid UTF-8 in a string");
            memcpy(out, r->at, n);
            out += n;
            r->at += n;
        }
    }
    *ret_end = out;
    return 0;
}

static int read_any_string(struct reader *r, struct str *ret)
{
    bool plain;
    const char *close = string_end(r->at, r->end, &plain);
    if (!close)
        return fail(r, E_SYNTAX, r->end, "unexpected end of JSON input within a string");
    size_t n = (size_t)(close - r->at);
    char *copy;
    if (plain) {
        copy = arena_strndup(r->arena, r->at, n);
        if (!copy)
            return fail_memory(r);
    } else {
        copy = arena_alloc(r->arena, n + 4);
        if (!copy)
            return fail_memory(r);
        char *end = copy;
        int rc = read_escaped(r, close, copy, &end);
        if (rc)
            return rc;
        n = (size_t)(end - copy);
        *end = '\0';
    }
    r->at = close + 1;
    *ret = str_make(copy, n);
    return 0;
}

/* r->at is behind the opening quote. Most strings have no escape and fit the arena's chunk: they
 * are copied there while their end is looked for. */
static int read_long_string(struct reader *r, struct str *ret)
{
    const char *from = r->at;
    char *to = r->arena->at;
    const size_t left = (size_t)(r->end - from), room = arena_room(r->arena);
    for (size_t n = 0; n + sizeof(json_lane) <= (left < room ? left : room); n += sizeof(json_lane)) {
        const json_lane v = json_lane_load(from + n);
        const unsigned special = special_bits(v);
        sanitizer_unpoison(to + n, sizeof v);
        memcpy(to + n, &v, sizeof v);
        sanitizer_poison(to + n, sizeof v);
        if (!special)
            continue;
        n += (size_t)__builtin_ctz(special);
        if (from[n] != '"')
            break;
        to = arena_take(r->arena, n + 1);
        to[n] = 0;
        r->at = from + n + 1;
        *ret = str_make(to, n);
        return 0;
    }
    return read_any_string(r, ret);
}

/* The same for one that ends within two lanes, without a loop. */
static ALWAYS_INLINE int read_string(struct reader *r, struct str *ret)
{
    json_lane v[2];
    const char *from = r->at;
    struct arena *a = r->arena;
    if (r->end - from < (ptrdiff_t)sizeof v || arena_room(a) < sizeof v)
        return read_long_string(r, ret);
    v[0] = json_lane_load(from);
    v[1] = json_lane_load(from + sizeof *v);
    /* Without a special character, the last one is tested, and is no quote. */
    const size_t n = (size_t)__builtin_ctz(special_bits(v[0]) | special_bits(v[1]) << 16 | 1u << 31);
    if (from[n] != '"')
        return read_long_string(r, ret);
    sanitizer_unpoison(a->at, sizeof v);
    memcpy(a->at, &v[0], sizeof *v);
    memcpy(a->at + sizeof *v, &v[1], sizeof *v);
    sanitizer_poison(a->at, sizeof v);
    char *to = arena_take(a, n + 1);
    to[n] = 0;
    r->at = from + n + 1;
    *ret = str_make(to, n);
    return 0;
}

static const char *skip_digits(const char *p, const char *end)
{
    while (p < end && *p >= '0' && *p <= '9')
        p++;
    return p;
}

/* The end of the number at r->at by RFC 8259's grammar. */
static int scan_number(struct reader *r, const char **ret_end, bool *ret_integer)
{
    const char *p = r->at + (*r->at == '-'), *q = skip_digits(p, r->end);
    bool integer = true;
    if (q == p || (*p == '0' && q - p > 1)) {
        r->at = q == p ? p : p + 1;
        return fail_here(r, q == p ? "a digit" : "no digit after a leading zero");
    }
    if (q < r->end && *q == '.') {
        p = q + 1;
        q = skip_digits(p, r->end);
        integer = false;
        if (q == p) {
            r->at = p;
            return fail_here(r, "a digit after the decimal point");
        }
    }
    if (q < r->end && (*q == 'e' || *q == 'E')) {
        p = q + 1;
        p += p < r->end && (*p == '+' || *p == '-');
        q = skip_digits(p, r->end);
        integer = false;
        if (q == p) {
            r->at = p;
            return fail_here(r, "a digit in the exponent");
        }
    }
    *ret_end = q;
    *ret_integer = integer;
    return 0;
}

/* Up to 15 digits and their power of ten are exact, so the division rounds as strtod does. */
static bool read_short_decimal(struct str text, double *ret)
{
    const bool negative = text.p[0] == '-';
    double digits = 0, scale = 0;
    if (text.n - negative > 16)
        return false;
    for (size_t i = negative; i < text.n; i++) {
        if (text.p[i] == '.') {
            scale = 1;
        } else if (text.p[i] >= '0' && text.p[i] <= '9') {
            digits = 10 * digits + (text.p[i] - '0');
            scale *= 10;
        } else {
            return false;
        }
    }
    *ret = (negative ? -digits : digits) / scale;
    return true;
}

static int read_number(struct reader *r, struct json *into)
{
    const char *end = r->at;
    bool integer = false;
    int rc = scan_number(r, &end, &integer);
    if (rc)
        return rc;
    struct str text = str_make(r->at, (size_t)(end - r->at));
    if (integer && str_to_i64(text, &into->i64) == 0) {
        into->type = JSON_INT;
    } else if (!integer && read_short_decimal(text, &into->number)) {
        into->type = JSON_DOUBLE;
    } else {
        char copy[NUMBER_MOST];
        if (!str_copy(copy, sizeof(copy), text))
            return fail(r, E_LIMIT, r->at, "number is longer than %d characters", NUMBER_MOST - 1);
        into->type = JSON_DOUBLE;
        into->number = strtod(copy, NULL);
        if (!isfinite(into->number))
            return fail(r, E_SYNTAX, r->at, "number %.40s is out of range", copy);
    }
    r->at = end;
    return 0;
}

static int read_word(struct reader *r, struct json *into)
{
    static const struct {
        struct str word;
        enum json_type type;
        bool value;
    } words[] = {{STR("null"), JSON_NULL, false},
                 {STR("true"), JSON_BOOL, true},
                 {STR("false"), JSON_BOOL, false}};
    struct str rest = str_make(r->at, (size_t)(r->end - r->at));
    for (size_t i = 0; i < 3; i++)
        if (str_starts(rest, words[i].word)) {
            into->type = (uint8_t)words[i].type;
            into->boolean = words[i].value;
            r->at += words[i].word.n;
            return 0;
        }
    return fail_here(r, "a JSON value");
}

/* "spec.containers[0].name" of `leaf` within the innermost open container. */
static void path_of(struct reader *r, struct str leaf, char *out, size_t size)
{
    out[0] = '\0';
    for (uint32_t i = 1; i <= r->depth; i++) {
        struct json *node = i < r->depth ? r->stack[i] : NULL;
        struct str key = node ? node->key : leaf;
        if (r->stack[i - 1]->type == JSON_ARRAY)
            str_shorten_append(out, size, "[%u]", r->stack[i - 1]->list.count - 1);
        else
            str_shorten_append(out, size, "%s" STR_FMT, out[0] ? "." : "", STR_ARG(key));
    }
}

static int on_duplicate(struct reader *r, struct str key)
{
    char path[PATH_MOST];
    path_of(r, key, path, sizeof(path));
    if (!r->options.duplicate)
        return fail(r, E_SYNTAX, r->at, "duplicate field \"%s\"", path);
    r->options.duplicate(r->options.ctx, path);
    return 0;
}

/* The earlier of two members with one key; the later one wins. */
static void drop_member(struct json *object, struct json *member)
{
    struct json **link = &object->list.first;
    while (*link != member)
        link = &(*link)->next;
    *link = member->next;
    object->list.count--;
}

static int check_pairwise(struct reader *r, struct json *object)
{
    for (struct json *m = object->list.first, *next; m; m = next) {
        next = m->next;
        for (struct json *later = next; later; later = later->next)
            if (str_eq(m->key, later->key)) {
                int rc = on_duplicate(r, m->key);
                if (rc)
                    return rc;
                drop_member(object, m);
                break;
            }
    }
    return 0;
}

/* Leaves the last member of each key, which the table names, in one pass. */
static void drop_overridden(struct json *object, struct json *const *table, size_t slots)
{
    for (struct json **link = &object->list.first; *link;) {
        size_t at = str_hash((*link)->key) & (slots - 1);
        while (!str_eq(table[at]->key, (*link)->key))
            at = (at + 1) & (slots - 1);
        if (table[at] == *link) {
            link = &(*link)->next;
        } else {
            *link = (*link)->next;
            object->list.count--;
        }
    }
}

static int check_hashed(struct reader *r, struct json *object)
{
    size_t slots = 64;
    bool duplicates = false;
    while (slots < 2 * (size_t)object->list.count)
        slots *= 2;
    CLEANUP_FREE struct json **table = mem_calloc(slots, sizeof(struct json *));
    if (!table)
        return fail_memory(r);
    for (struct json *m = object->list.first; m; m = m->next) {
        size_t at = str_hash(m->key) & (slots - 1);
        while (table[at] && !str_eq(table[at]->key, m->key))
            at = (at + 1) & (slots - 1);
        if (table[at]) {
            int rc = on_duplicate(r, m->key);
            if (rc)
                return rc;
            duplicates = true;
        }
        table[at] = m;
    }
    if (duplicates)
        drop_overridden(object, table, slots);
    return 0;
}

/* Keys mostly differ in their length, first or last character. */
static bool may_repeat_keys(const struct json *object)
{
    uint64_t seen = 0;
    for (const struct json *m = object->list.first; m; m = m->next) {
        const unsigned char *key = (const unsigned char *)m->key.p;
        const size_t mark = m->key.n ? m->key.n * 11 + key[0] + key[m->key.n - 1] * 5u : 0;
        const uint64_t bit = (uint64_t)1 << mark % 64;
        for (const struct json *o = object->list.first; seen & bit && o != m; o = o->next)
            if (str_eq(o->key, m->key))
                return true;
        seen |= bit;
    }
    return false;
}

static int close_container(struct reader *r)
{
    struct json *top = r->stack[r->depth - 1];
    int rc = 0;
    if (top->type == JSON_OBJECT && top->list.count > 1 && !r->source)
        rc = top->list.count > PAIRWISE_MOST ? check_hashed(r, top)
             : may_repeat_keys(top)          ? check_pairwise(r, top)
                                             : 0;
    r->depth--;
    return rc;
}

static ALWAYS_INLINE int new_node(struct reader *r, struct json **ret)
{
    if (++r->nodes > r->max_nodes)
        return fail(r, E_LIMIT, r->at, "more than %u values in one document", r->max_nodes);
    struct json *j = json_alloc(r->arena, sizeof(*j));
    if (!j)
        return fail_memory(r);
    *j = (struct json){.list = {0}};
    if (r->depth > 0) {
        struct json *top = r->stack[r->depth - 1];
        *(top->list.first ? &top->list.last->next : &top->list.first) = j;
        top->list.last = j;
        top->list.count++;
    }
    *ret = j;
    return 0;
}

static inline int open_container(struct reader *r, struct json *j, enum json_type type)
{
    const struct json_span *span = r->source ? &r->source->spans[r->next_span] : NULL;
    if (span && span->from == (size_t)(r->at - r->start)) {
        j->type = (uint8_t)type;
        j->list.source = r->source;
        j->list.unread = r->next_span + 1;
        r->next_span = span->behind;
        r->at = r->start + span->to;
        return 0;
    }
    if (r->depth >= r->max_depth)
        return fail(r, E_LIMIT, r->at, "nested deeper than %u levels", r->max_depth);
    j->type = (uint8_t)type;
    r->stack[r->depth++] = j;
    r->at++;
    return 0;
}

/* Reads one value; a container is only opened. */
static ALWAYS_INLINE int read_value(struct reader *r, struct str key, struct json **ret)
{
    struct json *j = NULL;
    skip_space(r);
    if (r->at >= r->end)
        return fail_here(r, "a value");
    int rc = new_node(r, &j);
    if (rc)
        return rc;
    j->key = key;
    *ret = j;
    switch (*r->at) {
    case '{':
        return open_container(r, j, JSON_OBJECT);
    case '[':
        return open_container(r, j, JSON_ARRAY);
    case '"':
        r->at++;
        j->type = JSON_STRING;
        return read_string(r, &j->string);
    case '-':
    case '0' ... '9':
        return read_number(r, j);
    default:
        return read_word(r, j);
    }
}

static ALWAYS_INLINE int read_key(struct reader *r, struct str *ret)
{
    if (r->at >= r->end || *r->at != '"')
        return fail_here(r, "a member name in double quotes");
    r->at++;
    int rc = read_string(r, ret);
    if (rc)
        return rc;
    skip_space(r);
    if (r->at >= r->end || *r->at != ':')
        return fail_here(r, "':' after a member name");
    r->at++;
    return 0;
}

/* One member, element or end of the innermost open container. */
static ALWAYS_INLINE int step(struct reader *r)
{
    struct json *top = r->stack[r->depth - 1], *ignored;
    char close = top->type == JSON_OBJECT ? '}' : ']';
    struct str key = {NULL, 0};
    skip_space(r);
    if (r->at < r->end && *r->at == close) {
        r->at++;
        return close_container(r);
    }
    if (top->list.count > 0) {
        if (r->at >= r->end || *r->at != ',')
            return fail_here(r, close == '}' ? "',' or '}'" : "',' or ']'");
        r->at++;
        skip_space(r);
    }
    if (top->type == JSON_OBJECT) {
        int rc = read_key(r, &key);
        if (rc)
            return rc;
    }
    return read_value(r, key, &ignored);
}

static int read_open_containers(struct reader *r)
{
    int rc = 0;
    while (rc == 0 && r->depth > 0)
        rc = step(r);
    return rc;
}

bool json_read_members(const struct json *unread)
{
    const struct json_source *source = unread->list.source;
    const struct str text = json_span_text(unread);
    struct json list = {.type = unread->type}, *stack[2] = {&list}; /* and an empty one inside */
    struct reader r = {.arena = source->arena,
                       .start = source->text,
                       .at = text.p + 1,
                       .end = source->text + source->size,
                       .stack = stack,
                       .depth = 1,
                       .max_depth = 2,
                       .max_nodes = UINT32_MAX,
                       .source = source,
                       .next_span = unread->list.unread};
    if (read_open_containers(&r) < 0 || r.at != text.p + text.n) {
        source->arena->failed = true;
        return false;
    }
    ((struct json *)unread)->list = list.list;
    return true;
}

int json_parse(struct arena *a, struct str text, const struct json_options *options,
               struct json **ret_root, struct err *err)
{
    struct json *root = NULL, *stack[JSON_STACK];
    if (!text.p)
        text = STR("");
    struct reader r = {
        .arena = a, .start = text.p, .at = text.p, .end = text.p + text.n, .stack = stack, .err = err};
    if (options)
        r.options = *options;
    r.max_depth = r.options.max_depth ? r.options.max_depth : LIMIT_JSON_DEPTH;
    if (r.max_depth > JSON_STACK)
        r.max_depth = JSON_STACK;
    r.max_nodes = r.options.max_nodes ? r.options.max_nodes : LIMIT_JSON_NODES;
    int rc = read_value(&r, (struct str){NULL, 0}, &root);
    rc = rc ? rc : read_open_containers(&r);
    if (rc)
        return rc;
    skip_space(&r);
    if (r.at < r.end)
        return fail_here(&r, "nothing after the document");
    *ret_root = root;
    return 0;
}
