/*
 * libyaml's events turned into a tree. Aliases share text but get nodes of their own, counted
 * against the same budget as everything else.
 */
#include <yaml.h>

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_index.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/codec/yaml/yaml_int.h"

enum { MARKS_MOST = 10000, DEPTH_MOST = LIMIT_JSON_DEPTH };

struct anchor {
    struct json *node; /* NULL while it is still open */
};

/* A mapping that is being read. What `<<` gives joins its own members at the end. */
struct mapping {
    struct json_index own, merged;
};

struct reader {
    struct arena *arena;
    yaml_parser_t parser;
    struct str text;
    struct json_options options;
    struct yaml_marks *marks;
    struct map anchors; /* name -> the latest struct anchor */
    bool manifest;
    bool first_only;        /* what follows the first document is not read */
    bool untyped;           /* values that are plain numbers and booleans stay strings */
    struct json *documents; /* not NULL: any number of documents are appended to this array */
    uint32_t depth, max_depth, max_nodes;
    uint64_t nodes, text_bytes;
    struct err *err;
};

static int read_node(struct reader *r, yaml_event_t *event, struct json **ret);

const struct yaml_mark *yaml_mark_of(const struct yaml_marks *marks, const struct json *node)
{
    for (size_t i = 0; marks && i < marks->count; i++)
        if (marks->list[i].node == node)
            return &marks->list[i];
    return NULL;
}

__attribute__((format(printf, 4, 5))) static int fail(struct reader *r, int code, yaml_mark_t at,
                                                      const char *fmt, ...)
{
    char what[300];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(what, sizeof(what), fmt, ap);
    va_end(ap);
    return err_set(r->err, code, "line %zu, column %zu: %s", at.line + 1, at.column + 1, what);
}

static int fail_memory(struct reader *r)
{
    return err_set(r->err, E_NOMEM, "out of memory while reading YAML");
}

/* Bytes that are no text: the reader knows their offset, and no line. */
static int fail_encoding(struct reader *r)
{
    const yaml_parser_t *p = &r->parser;
    size_t line = 1, at = p->problem_offset < r->text.n ? p->problem_offset : r->text.n;
    for (size_t i = 0; i < at; i++)
        line += r->text.p[i] == '\n';
    bool wide = r->text.n >= 2 && (!r->text.p[0] || !r->text.p[1]);
    return err_set(r->err, E_SYNTAX, "line %zu: %s: %s", line,
                   wide ? "this is UTF-16 or UTF-32 without a byte order mark" : p->problem,
                   "save the file as UTF-8");
}

static int next_event(struct reader *r, yaml_event_t *event)
{
    if (yaml_parser_parse(&r->parser, event))
        return 0;
    if (r->parser.error == YAML_MEMORY_ERROR)
        return fail_memory(r);
    if (r->parser.error == YAML_READER_ERROR)
        return fail_encoding(r);
    return fail(r, E_SYNTAX, r->parser.problem_mark, "%s%s%s",
                r->parser.problem ? r->parser.problem : "malformed YAML",
                r->parser.context ? " " : "", r->parser.context ? r->parser.context : "");
}

static int count_node(struct reader *r, yaml_mark_t at, size_t text_bytes)
{
    r->nodes++;
    r->text_bytes += text_bytes;
    if (r->nodes > r->max_nodes)
        return fail(r, E_LIMIT, at, "more than %u values after aliases are expanded", r->max_nodes);
    if (r->text_bytes > LIMIT_BODY_BYTES)
        return fail(r, E_LIMIT, at, "more than %d bytes of text after aliases are expanded",
                    LIMIT_BODY_BYTES);
    return 0;
}

static void mark(struct reader *r, const struct json *node, yaml_mark_t at)
{
    struct yaml_marks *m = r->marks;
    if (!m || m->count >= MARKS_MOST)
        return;
    if (m->count == m->room) {
        size_t room = m->room ? 2 * m->room : 64;
        struct yaml_mark *list = arena_alloc(r->arena, room * sizeof(*list));
        if (!list)
            return; /* positions are only for messages */
        if (m->count)
            memcpy(list, m->list, m->count * sizeof(*list));
        m->list = list;
        m->room = room;
    }
    m->list[m->count++] = (struct yaml_mark){node, (uint32_t)at.line + 1, (uint32_t)at.column + 1};
}

/* *ret_anchor is NULL when the node has none. */
static int open_anchor(struct reader *r, const yaml_char_t *name, struct anchor **ret_anchor)
{
    struct anchor *anchor = name ? arena_zalloc(r->arena, sizeof(*anchor)) : NULL;
    if (name && (!anchor || map_set(&r->anchors, str_of((const char *)name), anchor, NULL) < 0))
        return fail_memory(r);
    *ret_anchor = anchor;
    return 0;
}

static struct json *append_to(struct json *parent, struct json *child)
{
    json_append_member(parent, child);
    return child;
}

static int expand(struct reader *r, const struct json *j, yaml_mark_t at, struct json **ret)
{
    int rc = count_node(r, at, j->key.n + (j->type == JSON_STRING ? j->string.n : 0));
    struct json *copy = rc ? NULL : arena_alloc(r->arena, sizeof(*copy));
    if (!copy)
        return rc ? rc : fail_memory(r);
    *copy = *j;
    copy->next = NULL;
    if (j->type == JSON_ARRAY || j->type == JSON_OBJECT)
        memset(&copy->list, 0, sizeof(copy->list));
    if (++r->depth > r->max_depth)
        return fail(r, E_LIMIT, at, "nested deeper than %u levels", r->max_depth);
    for (const struct json *m = json_first(j); m; m = m->next) {
        struct json *child;
        rc = expand(r, m, at, &child);
        if (rc)
            return rc;
        append_to(copy, child);
    }
    r->depth--;
    *ret = copy;
    return 0;
}

static int read_alias(struct reader *r, const yaml_event_t *e, struct json **ret)
{
    struct str name = str_of((const char *)e->data.alias.anchor);
    const struct anchor *anchor = map_get(&r->anchors, name);
    if (!anchor)
        return fail(r, E_SYNTAX, e->start_mark, "unknown anchor '%.60s' referenced", name.p);
    if (!anchor->node)
        return fail(r, E_SYNTAX, e->start_mark, "anchor '%.60s' contains itself", name.p);
    return expand(r, anchor->node, e->start_mark, ret);
}

/* An explicit tag overrides what a plain scalar looks like. */
static int read_tagged(struct reader *r, const yaml_event_t *e, struct str text, struct json *j)
{
    const char *tag = (const char *)e->data.scalar.tag;
    bool plain = e->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
    j->type = JSON_STRING;
    j->string = text;
    if (tag && (cstr_eq(tag, YAML_STR_TAG) || cstr_eq(tag, "tag:yaml.org,2002:binary") ||
                cstr_eq(tag, "!")))
        return 0;
    if ((tag || plain) && !yaml_resolve(text, j))
        return fail(r, E_SYNTAX, e->start_mark, "%.20s cannot be written as JSON", text.p);
    if (r->untyped && !tag && j->type != JSON_NULL)
        *j = (struct json){.type = JSON_STRING, .string = text};
    bool good = !tag || (cstr_eq(tag, YAML_BOOL_TAG) && j->type == JSON_BOOL) ||
                (cstr_eq(tag, YAML_NULL_TAG) && j->type == JSON_NULL) ||
                (cstr_eq(tag, YAML_INT_TAG) && j->type == JSON_INT) ||
                (cstr_eq(tag, YAML_FLOAT_TAG) && (j->type == JSON_INT || j->type == JSON_DOUBLE)) ||
                (cstr_eq(tag, YAML_TIMESTAMP_TAG) && j->type == JSON_STRING);
    return good ? 0
                : fail(r, E_SYNTAX, e->start_mark, "cannot decode `%.40s` as a %.60s", text.p, tag);
}

static int read_scalar(struct reader *r, const yaml_event_t *e, struct json **ret)
{
    int rc = count_node(r, e->start_mark, e->data.scalar.length);
    if (rc)
        return rc;
    struct json *j = json_new(r->arena, JSON_STRING);
    char *copy = arena_strndup(r->arena, (const char *)e->data.scalar.value, e->data.scalar.length);
    if (!j || !copy)
        return fail_memory(r);
    rc = read_tagged(r, e, str_make(copy, e->data.scalar.length), j);
    if (rc == 0)
        *ret = j;
    return rc;
}

static int read_sequence(struct reader *r, struct json *list)
{
    for (;;) {
        yaml_event_t e;
        struct json *child = NULL;
        int rc = next_event(r, &e);
        if (rc)
            return rc;
        bool end = e.type == YAML_SEQUENCE_END_EVENT;
        if (!end)
            rc = read_node(r, &e, &child);
        if (rc == 0 && !end)
            mark(r, append_to(list, child), e.start_mark);
        yaml_event_delete(&e);
        if (rc || end)
            return rc;
    }
}

/* The text of a scalar key; numbers and booleans as JSON spells them. */
static int key_text(struct reader *r, const struct json *key, yaml_mark_t at, struct str *ret)
{
    CLEANUP_BUF struct buf b;
    buf_init(&b, 1024);
    if (key->type == JSON_STRING) {
        *ret = key->string;
        return 0;
    }
    if (key->type == JSON_ARRAY || key->type == JSON_OBJECT)
        return fail(r, E_SYNTAX, at, "a mapping key must be a scalar");
    json_write(&b, key);
    *ret = b.failed ? (struct str){NULL, 0} : arena_str(r->arena, buf_str(&b));
    return ret->p ? 0 : fail_memory(r);
}

static int add_member(struct reader *r, struct mapping *map, struct str key, struct json *value,
                      yaml_mark_t at)
{
    if (json_index_get(&map->own, key)) {
        if (!r->options.duplicate)
            return fail(r, E_SYNTAX, at, "key \"%.100s\" already set in map", key.p);
        r->options.duplicate(r->options.ctx, key.p);
        json_index_remove(&map->own, key);
    }
    if (!json_index_set(&map->own, r->arena, key, value))
        return fail_memory(r);
    mark(r, value, at);
    return 0;
}

/* Members that `into` lacks. They are copied, since an anchor may still name the mapping. */
static int collect_members(struct reader *r, struct json_index *into, const struct json *from,
                           yaml_mark_t at)
{
    if (from->type != JSON_OBJECT)
        return fail(r, E_SYNTAX, at, "map merge requires map or sequence of maps as the value");
    for (const struct json *m = json_first(from); m; m = m->next) {
        if (json_index_get(into, m->key))
            continue;
        struct json *copy = arena_alloc(r->arena, sizeof(*copy));
        if (copy)
            *copy = *m;
        if (!json_index_set(into, r->arena, m->key, copy))
            return fail_memory(r);
    }
    return 0;
}

/* `<<: *base` or `<<: [*a, *b]` */
static int merge(struct reader *r, struct mapping *map, const struct json *from, yaml_mark_t at)
{
    struct json given = {.type = JSON_OBJECT};
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(&given);
    bool list = from->type == JSON_ARRAY;
    int rc = list ? 0 : collect_members(r, &members, from, at);
    for (const struct json *e = list ? json_first(from) : NULL; e && rc == 0; e = e->next)
        rc = collect_members(r, &members, e, at);
    for (struct json *m = json_first(&given), *next; m && rc == 0; m = next) {
        next = m->next;
        bool replaces_own = r->manifest && json_index_get(&map->own, m->key);
        if (!json_index_set(replaces_own ? &map->own : &map->merged, r->arena, m->key, m))
            rc = fail_memory(r);
    }
    return rc;
}

/* One "key: value"; *ret_end at the mapping's end. */
static int read_pair(struct reader *r, struct mapping *map, bool *ret_end)
{
    yaml_event_t k, v;
    struct json *key = NULL, *value = NULL;
    struct str text = {NULL, 0};
    int rc = next_event(r, &k);
    if (rc)
        return rc;
    *ret_end = k.type == YAML_MAPPING_END_EVENT;
    if (*ret_end)
        goto done_key;
    bool is_merge = k.type == YAML_SCALAR_EVENT && k.data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
                    cstr_eq((const char *)k.data.scalar.value, "<<");
    const bool untyped = r->untyped;
    r->untyped = false; /* keys are the same either way */
    rc = read_node(r, &k, &key);
    r->untyped = untyped;
    r->nodes--; /* a key is not a value */
    rc = rc ? rc : key_text(r, key, k.start_mark, &text);
    rc = rc ? rc : next_event(r, &v);
    if (rc)
        goto done_key;
    rc = read_node(r, &v, &value);
    yaml_event_delete(&v);
    if (rc == 0 && is_merge)
        rc = merge(r, map, value, k.start_mark);
    else if (rc == 0)
        rc = add_member(r, map, text, value, k.start_mark);
done_key:
    yaml_event_delete(&k);
    return rc;
}

static int read_mapping(struct reader *r, struct json *object, yaml_mark_t at)
{
    struct json merged = {.type = JSON_OBJECT};
    struct mapping map = {json_index_of(object), json_index_of(&merged)};
    bool end = false;
    int rc = 0;
    while (rc == 0 && !end)
        rc = read_pair(r, &map, &end);
    if (rc == 0)
        rc = collect_members(r, &map.own, &merged, at);
    json_index_done(&map.own);
    json_index_done(&map.merged);
    return rc;
}

static int read_collection(struct reader *r, const yaml_event_t *e, struct json **ret)
{
    bool map = e->type == YAML_MAPPING_START_EVENT;
    yaml_mark_t at = e->start_mark;
    struct json *j = json_new(r->arena, map ? JSON_OBJECT : JSON_ARRAY);
    int rc = count_node(r, at, 0);
    if (!j)
        return fail_memory(r);
    if (rc == 0 && ++r->depth > r->max_depth)
        return fail(r, E_LIMIT, at, "nested deeper than %u levels", r->max_depth);
    rc = rc ? rc : map ? read_mapping(r, j, at) : read_sequence(r, j);
    r->depth--;
    if (rc == 0)
        *ret = j;
    return rc;
}

static int read_node(struct reader *r, yaml_event_t *e, struct json **ret)
{
    struct anchor *anchor = NULL;
    int rc;
    if (e->type == YAML_ALIAS_EVENT)
        return read_alias(r, e, ret);
    bool scalar = e->type == YAML_SCALAR_EVENT;
    if (!scalar && e->type != YAML_SEQUENCE_START_EVENT && e->type != YAML_MAPPING_START_EVENT)
        return fail(r, E_SYNTAX, e->start_mark, "expected a value");
    rc = open_anchor(r,
                     scalar                                 ? e->data.scalar.anchor
                     : e->type == YAML_SEQUENCE_START_EVENT ? e->data.sequence_start.anchor
                                                            : e->data.mapping_start.anchor,
                     &anchor);
    if (rc == 0)
        rc = scalar ? read_scalar(r, e, ret) : read_collection(r, e, ret);
    if (rc == 0 && anchor)
        anchor->node = *ret;
    return rc;
}

/* The root node of a document; one without content is passed over, as after a last "---". */
static int read_document(struct reader *r, yaml_event_t *e, struct json **root)
{
    struct json *found = NULL;
    int rc = read_node(r, e, &found);
    if (rc || found->type == JSON_NULL)
        return rc;
    if (r->documents) {
        append_to(r->documents, found);
        return 0;
    }
    if (*root)
        return fail(r, E_SYNTAX, e->start_mark,
                    "only one document is expected, but a second begins here: send each separately");
    mark(r, found, e->start_mark);
    *root = found;
    return 0;
}

/* Stream and document markers around the one root node. */
static int read_stream(struct reader *r, struct json **ret)
{
    struct json *root = NULL;
    for (;;) {
        yaml_event_t e;
        int rc = next_event(r, &e);
        if (rc)
            return rc;
        bool end = e.type == YAML_STREAM_END_EVENT ||
                   (e.type == YAML_DOCUMENT_END_EVENT && r->first_only && root);
        bool marker = end || e.type == YAML_STREAM_START_EVENT ||
                      e.type == YAML_DOCUMENT_START_EVENT || e.type == YAML_DOCUMENT_END_EVENT;
        if (!marker)
            rc = read_document(r, &e, &root);
        yaml_event_delete(&e);
        if (rc)
            return rc;
        if (end)
            break;
    }
    *ret = root ? root : json_new(r->arena, JSON_NULL);
    return *ret ? 0 : fail_memory(r);
}

static int parse(struct reader *r, const struct json_options *options, struct json **ret_root)
{
    if (options)
        r->options = *options;
    r->max_depth = r->options.max_depth ? r->options.max_depth : DEPTH_MOST;
    r->max_nodes = r->options.max_nodes ? r->options.max_nodes
                   : r->manifest        ? LIMIT_JSON_NODES
                                        : LIMIT_YAML_NODES;
    if (!yaml_parser_initialize(&r->parser))
        return fail_memory(r);
    if (!r->text.p) /* libyaml asserts on that */
        r->text = STR("");
    yaml_parser_set_input_string(&r->parser, (const unsigned char *)r->text.p, r->text.n);
    struct json *root = NULL;
    int rc = read_stream(r, &root);
    yaml_parser_delete(&r->parser);
    map_done(&r->anchors, NULL);
    if (rc == 0)
        *ret_root = root;
    return rc;
}

int yaml_parse(struct arena *a, struct str text, const struct json_options *options,
               struct json **ret_root, struct yaml_marks *marks, struct err *err)
{
    struct reader r = {.arena = a, .text = text, .marks = marks, .err = err};
    if (marks)
        *marks = (struct yaml_marks){0};
    return parse(&r, options, ret_root);
}

int yaml_parse_first(struct arena *a, struct str text, const struct json_options *options,
                     struct json **ret_root, struct yaml_marks *marks, struct err *err)
{
    struct reader r = {.arena = a, .text = text, .marks = marks, .first_only = true, .err = err};
    if (marks)
        *marks = (struct yaml_marks){0};
    return parse(&r, options, ret_root);
}

int yaml_parse_untyped(struct arena *a, struct str text, const struct json_options *options,
                       struct json **ret_root, struct err *err)
{
    struct reader r = {.arena = a, .text = text, .untyped = true, .err = err};
    return parse(&r, options, ret_root);
}

void yaml_make_whole_numbers_integers(struct json *j)
{
    if (j->type == JSON_DOUBLE && j->number > -0x1p63 && j->number < 0x1p63 &&
        j->number == (double)(int64_t)j->number) {
        j->i64 = (int64_t)j->number;
        j->type = JSON_INT;
    }
    for (struct json *m = json_first(j); m; m = m->next)
        yaml_make_whole_numbers_integers(m);
}

int yaml_parse_manifest(struct arena *a, struct str text, const struct json_options *options,
                        struct json **ret_root, struct err *err)
{
    struct reader r = {.arena = a, .text = text, .manifest = true, .err = err};
    int rc = parse(&r, options, ret_root);
    if (rc == 0)
        yaml_make_whole_numbers_integers(*ret_root);
    return rc;
}

int yaml_parse_manifests(struct arena *a, struct str text, struct json **ret_documents,
                         struct err *err)
{
    struct reader r = {.arena = a, .text = text, .manifest = true, .err = err};
    struct json *none;
    r.documents = json_new(a, JSON_ARRAY);
    const int rc = r.documents ? parse(&r, NULL, &none) : fail_memory(&r);
    if (rc < 0)
        return rc;
    yaml_make_whole_numbers_integers(r.documents);
    *ret_documents = r.documents;
    return 0;
}
