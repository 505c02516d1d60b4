/*
 * The tree: looking things up and changing it. Members are a singly linked list in order; searches
 * are linear, which is fast for what most objects hold; loops over large maps use json_index.h.
 */
#include "lib/base/limits.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_int.h"
#include "lib/codec/json_lazy.h"

enum { WRAPPED_LEVELS = 10 };

const struct json_options json_options_trusted = {.max_depth = 2 * LIMIT_JSON_DEPTH,
                                                  .max_nodes = UINT32_MAX};

static bool is_list(const struct json *j)
{
    return j && (j->type == JSON_ARRAY || j->type == JSON_OBJECT);
}

/* Whether j is an array or object whose `list` can be used. */
static inline bool has_members(const struct json *j)
{
    return is_list(j) && (!json_is_unread(j) || json_read_members(j));
}

static inline bool has_members_as(const struct json *j, enum json_type type)
{
    return j && j->type == type && (!json_is_unread(j) || json_read_members(j));
}

struct json *json_first(const struct json *j)
{
    return has_members(j) ? j->list.first : NULL;
}

uint32_t json_count(const struct json *j)
{
    return has_members(j) ? j->list.count : 0;
}

/* Of n bytes, at most twice `half`, the first and the last `half` are all. */
static inline bool same_ends(const char *a, const char *b, size_t n, size_t half)
{
    return memcmp(a, b, half) == 0 && memcmp(a + n - half, b + n - half, half) == 0;
}

/* With constant sizes the compiler compares words in place. */
static inline bool has_key(const struct json *m, struct str key)
{
    const char *a = m->key.p, *b = key.p;
    if (__builtin_expect(m->key.n != key.n, 1))
        return false;
    if (key.n < 4)
        return !key.n || (a[0] == b[0] && a[key.n / 2] == b[key.n / 2] && a[key.n - 1] == b[key.n - 1]);
    if (key.n < 8)
        return same_ends(a, b, key.n, 4);
    for (size_t at = 0; at + 8 < key.n; at += 8)
        if (memcmp(a + at, b + at, 8) != 0)
            return false;
    return memcmp(a + key.n - 8, b + key.n - 8, 8) == 0;
}

static inline struct json *find_member(const struct json *object, struct str key)
{
    struct json *m = object->list.first;
    while (m && !has_key(m, key))
        m = m->next;
    return m;
}

/* Apart, so that the usual lookup calls nothing and saves no register. */
__attribute__((noinline)) static struct json *find_unread_member(const struct json *object, struct str key)
{
    return json_read_members(object) ? find_member(object, key) : NULL;
}

struct json *json_get_str(const struct json *object, struct str key)
{
    if (!json_is(object, JSON_OBJECT))
        return NULL;
    return json_is_unread(object) ? find_unread_member(object, key) : find_member(object, key);
}

struct json *json_walk(const struct json *j, const char *path)
{
    struct json *at = (struct json *)j;
    for (struct str rest = at ? str_of(path) : str_make(NULL, 0); at && rest.p;) {
        const char *dot = memchr(rest.p, '.', rest.n);
        const size_t n = dot ? (size_t)(dot - rest.p) : rest.n;
        at = json_get_str(at, str_make(rest.p, n));
        rest = dot ? str_make(dot + 1, rest.n - n - 1) : str_make(NULL, 0);
    }
    return at;
}

struct json *json_at(const struct json *array, uint32_t index)
{
    if (!has_members_as(array, JSON_ARRAY) || index >= array->list.count)
        return NULL;
    struct json *j = array->list.first;
    while (index-- > 0)
        j = j->next;
    return j;
}

struct str json_str(const struct json *j)
{
    return json_is(j, JSON_STRING) ? j->string : STR("");
}

const char *json_cstr(const struct json *j)
{
    return json_str(j).p;
}

int64_t json_i64(const struct json *j, int64_t otherwise)
{
    if (json_is(j, JSON_INT))
        return j->i64;
    if (json_is(j, JSON_DOUBLE) && j->number >= -9.2e18 && j->number <= 9.2e18)
        return (int64_t)j->number;
    return otherwise;
}

bool json_bool(const struct json *j, bool otherwise)
{
    return json_is(j, JSON_BOOL) ? j->boolean : otherwise;
}

/* estimate: unread containers count as the most that their text can hold, and stay unread. */
static int check_limits(const struct json *j, uint32_t depth, uint32_t *nodes, bool estimate,
                        struct err *err)
{
    if (++*nodes > LIMIT_JSON_NODES)
        return err_set(err, E_LIMIT, "more than %d values in one object", LIMIT_JSON_NODES);
    if (!is_list(j))
        return 0;
    if (estimate && json_is_unread(j)) {
        const size_t most = *nodes + json_span_text(j).n / 2;
        *nodes = (uint32_t)most;
        return most > LIMIT_JSON_NODES || depth + j->list.source->depth > LIMIT_JSON_DEPTH - WRAPPED_LEVELS
                   ? -E_LIMIT
                   : 0;
    }
    if (!has_members(j))
        return err_set(err, E_NOMEM, "out of memory while reading JSON");
    if (depth + 1 > LIMIT_JSON_DEPTH - WRAPPED_LEVELS)
        return err_set(err, E_LIMIT, "nested deeper than %d levels",
                       LIMIT_JSON_DEPTH - WRAPPED_LEVELS);
    int rc = 0;
    for (const struct json *m = j->list.first; m && rc == 0; m = m->next)
        if (is_list(m) || *nodes >= LIMIT_JSON_NODES)
            rc = check_limits(m, depth + 1, nodes, estimate, err);
        else
            ++*nodes;
    return rc;
}

int json_check_limits(const struct json *j, struct err *err)
{
    uint32_t estimated = 0, nodes = 0;
    if (!j || check_limits(j, 0, &estimated, true, NULL) == 0)
        return 0;
    return check_limits(j, 0, &nodes, false, err);
}

static bool equal_members(const struct json *a, const struct json *b)
{
    const struct json *likely = b->list.first; /* equal trees mostly have equal order */
    const struct json *m = a->list.first;
    for (; m && str_eq(m->key, likely->key); m = m->next, likely = likely->next)
        if (!json_equal(m, likely))
            return false;
    if (!m)
        return true;
    CLEANUP_JSON_INDEX struct json_index others = json_index_of(b);
    for (; m; m = m->next)
        if (!json_equal(m, json_index_get(&others, m->key)))
            return false;
    return true;
}

static bool equal_elements(const struct json *a, const struct json *b)
{
    const struct json *y = b->list.first;
    for (const struct json *x = a->list.first; x; x = x->next, y = y->next)
        if (!json_equal(x, y))
            return false;
    return true;
}

static bool equal_lists(const struct json *a, const struct json *b)
{
    if (json_is_unread(a) && json_is_unread(b)) {
        const struct str x = json_span_text(a), y = json_span_text(b);
        if (x.p == y.p || str_eq(x, y))
            return true;
    }
    if (!has_members(a) || !has_members(b) || a->list.count != b->list.count)
        return false;
    return a->type == JSON_ARRAY ? equal_elements(a, b) : equal_members(a, b);
}

/* Exactly: a large integer is not the double that it rounds to. */
static bool same_number(int64_t i, double d)
{
    return (double)i == d && d < 0x1p63 && (int64_t)d == i;
}

bool json_equal(const struct json *a, const struct json *b)
{
    if (!a || !b)
        return a == b;
    if (a->type != b->type) {
        if (a->type == JSON_INT && b->type == JSON_DOUBLE)
            return same_number(a->i64, b->number);
        return a->type == JSON_DOUBLE && b->type == JSON_INT && same_number(b->i64, a->number);
    }
    switch (a->type) {
    case JSON_BOOL:
        return a->boolean == b->boolean;
    case JSON_INT:
        return a->i64 == b->i64;
    case JSON_DOUBLE:
        return a->number == b->number;
    case JSON_STRING:
        return str_eq(a->string, b->string);
    case JSON_ARRAY:
    case JSON_OBJECT:
        return equal_lists(a, b);
    default:
        return true;
    }
}

struct json *json_new(struct arena *a, enum json_type type)
{
    struct json *j = json_alloc(a, sizeof(*j));
    if (j)
        *j = (struct json){.type = (uint8_t)type, .list = {0}};
    return j;
}

/* As arena_str. */
static inline struct str copy_text(struct arena *a, struct str s)
{
    if (!s.n)
        return STR("");
    char *copy = json_alloc(a, s.n + 1);
    if (!copy)
        return str_make(NULL, 0);
    memcpy(copy, s.p, s.n);
    copy[s.n] = 0;
    return str_make(copy, s.n);
}

struct json *json_new_str(struct arena *a, struct str s)
{
    struct json *j = json_new(a, JSON_STRING);
    if (!j)
        return NULL;
    j->string = copy_text(a, s);
    return j->string.p ? j : NULL;
}

struct json *json_new_i64(struct arena *a, int64_t v)
{
    struct json *j = json_new(a, JSON_INT);
    if (j)
        j->i64 = v;
    return j;
}

struct json *json_new_bool(struct arena *a, bool v)
{
    struct json *j = json_new(a, JSON_BOOL);
    if (j)
        j->boolean = v;
    return j;
}

static void link_last(struct json *parent, struct json *child)
{
    child->next = NULL;
    *(parent->list.first ? &parent->list.last->next : &parent->list.first) = child;
    parent->list.last = child;
    parent->list.count++;
}

struct json *json_clone(struct arena *a, const struct json *j)
{
    if (!j)
        return NULL;
    if (j->type == JSON_STRING)
        return json_new_str(a, j->string);
    struct json *copy = json_new(a, j->type);
    if (!copy)
        return NULL;
    if (j->type == JSON_INT) {
        copy->i64 = j->i64;
    } else if (j->type == JSON_DOUBLE) {
        copy->number = j->number;
    } else if (j->type == JSON_BOOL) {
        copy->boolean = j->boolean;
    } else if (is_list(j) && json_is_unread(j) && j->list.source->arena == a) {
        copy->list = j->list;
        return copy;
    } else if (is_list(j) && !has_members(j)) {
        a->failed = true;
        return NULL;
    }
    for (const struct json *m = json_first(j); m; m = m->next) {
        struct json *child = json_clone(a, m);
        if (!child)
            return NULL;
        if (j->type == JSON_OBJECT) {
            child->key = copy_text(a, m->key);
            if (!child->key.p)
                return NULL;
        }
        link_last(copy, child);
    }
    return copy;
}

static inline struct json *clone_node(struct arena *a, const struct json *j)
{
    const bool shallow = !is_list(j) || (json_is_unread(j) && j->list.source->arena == a);
    struct json *copy = json_alloc(a, sizeof *copy);
    if (!copy || (!shallow && !has_members(j))) {
        a->failed = true;
        return NULL;
    }
    *copy = *j;
    copy->next = NULL;
    return copy;
}

static bool clone_members(struct arena *a, struct json *list)
{
    for (struct json **link = &list->list.first; *link; link = &list->list.last->next) {
        const struct json *m = *link;
        struct json *copy = clone_node(a, m);
        if (!copy || (is_list(copy) && !clone_members(a, copy)))
            return false;
        copy->next = m->next;
        *link = list->list.last = copy;
    }
    return true;
}

struct json *json_clone_nodes(struct arena *a, const struct json *j)
{
    struct json *copy = j ? clone_node(a, j) : NULL;
    if (!copy || (is_list(copy) && !clone_members(a, copy)))
        return NULL;
    copy->key = str_make(NULL, 0);
    return copy;
}

/* The link that points to a member, or to the NULL at the end; *ret_prev the member before it. */
static struct json **find_link(struct json *object, struct str key, struct json **ret_prev)
{
    struct json **link = &object->list.first;
    *ret_prev = NULL;
    while (*link && !has_key(*link, key)) {
        *ret_prev = *link;
        link = &(*link)->next;
    }
    return link;
}

struct json *json_set_key(struct arena *a, struct json *object, struct str key, struct json *value)
{
    if (!value || !has_members_as(object, JSON_OBJECT))
        return NULL;
    struct json *prev, **link = find_link(object, key, &prev), *old = *link;
    if (old == value)
        return value;
    if (old) {
        value->key = old->key;
        value->next = old->next;
        *link = value;
        if (object->list.last == old)
            object->list.last = value;
        return value;
    }
    value->key = copy_text(a, key);
    if (!value->key.p)
        return NULL;
    link_last(object, value);
    return value;
}

static struct json *list_at(struct arena *a, struct json *object, struct str key,
                            enum json_type type)
{
    struct json *j = json_get_str(object, key);
    if (json_absent(j))
        return json_set_key(a, object, key, json_new(a, type));
    return j->type == type ? j : NULL;
}

struct json *json_object_at(struct arena *a, struct json *object, const char *key)
{
    return list_at(a, object, str_of(key), JSON_OBJECT);
}

struct json *json_array_at(struct arena *a, struct json *object, const char *key)
{
    return list_at(a, object, str_of(key), JSON_ARRAY);
}

struct json *json_set_path(struct arena *a, struct json *root, const char *path, struct json *value)
{
    struct str rest = str_of(path), part;
    if (!str_split(&rest, '.', &part))
        return NULL;
    while (root && rest.p) {
        root = list_at(a, root, part, JSON_OBJECT);
        if (!str_split(&rest, '.', &part))
            break;
    }
    return json_set_key(a, root, part, value);
}

bool json_remove_key(struct json *object, struct str key)
{
    if (!has_members_as(object, JSON_OBJECT))
        return false;
    struct json *prev, **link = find_link(object, key, &prev), *old = *link;
    if (!old)
        return false;
    *link = old->next;
    if (object->list.last == old)
        object->list.last = prev;
    object->list.count--;
    return true;
}

struct json *json_append(struct arena *a, struct json *array, struct json *value)
{
    (void)a;
    if (!value || !has_members_as(array, JSON_ARRAY))
        return NULL;
    value->key = (struct str){NULL, 0};
    link_last(array, value);
    return value;
}

void json_remove_at(struct json *array, uint32_t index)
{
    if (!has_members_as(array, JSON_ARRAY) || index >= array->list.count)
        return;
    struct json **link = &array->list.first, *prev = NULL;
    while (index-- > 0) {
        prev = *link;
        link = &prev->next;
    }
    if (array->list.last == *link)
        array->list.last = prev;
    *link = (*link)->next;
    array->list.count--;
}

void json_insert_at(struct json *array, uint32_t index, struct json *value)
{
    if (!value || !has_members_as(array, JSON_ARRAY) || index > array->list.count)
        return;
    if (index == array->list.count) {
        json_append(NULL, array, value);
        return;
    }
    struct json **link = &array->list.first;
    while (index-- > 0)
        link = &(*link)->next;
    value->key = (struct str){NULL, 0};
    value->next = *link;
    *link = value;
    array->list.count++;
}
