/* See list_index.h. Open addressing; the table is at most half full. */
#include "controlplane/api/crd/list_index.h"

enum { SHORT_LIST = 16 };

static uint64_t hash_pair(uint64_t first, uint64_t second)
{
    const uint64_t both[] = {first, second};
    return str_hash(str_make((const char *)both, sizeof both));
}

/* As in json_equal, 1 is 1.0, 0 is -0.0, and the order of members does not matter. */
static uint64_t hash_value(const struct json *j)
{
    if (json_is(j, JSON_STRING))
        return str_hash(j->string);
    if (json_is(j, JSON_INT) || json_is(j, JSON_DOUBLE)) {
        const double number = j->type == JSON_INT ? (double)j->i64 : j->number;
        return number == 0 ? 0 : str_hash(str_make((const char *)&number, sizeof number));
    }
    uint64_t hash = j ? 1U + 2U * j->type + json_bool(j, false) : UINT64_MAX;
    for (const struct json *m = json_first(j); m; m = m->next)
        hash = json_is(j, JSON_ARRAY) ? hash_pair(hash, hash_value(m))
                                      : hash + hash_pair(str_hash(m->key), hash_value(m));
    return hash;
}

static uint64_t hash_identity(const struct list_index *x, const struct json *element)
{
    uint64_t hash = x->keys ? 0 : hash_value(element);
    for (const struct json *k = json_first(x->keys); k; k = k->next)
        hash = hash_pair(hash, hash_value(json_get_str(element, json_str(k))));
    return hash;
}

static bool same_identity(const struct list_index *x, const struct json *a, const struct json *b)
{
    if (a == b)
        return true;
    for (const struct json *k = json_first(x->keys); k; k = k->next)
        if (!json_equal(json_get_str(a, json_str(k)), json_get_str(b, json_str(k))))
            return false;
    return x->keys || json_equal(a, b);
}

static const struct json **slot_of(const struct list_index *x, const struct json *element)
{
    size_t at = hash_identity(x, element) & x->mask;
    while (x->slots[at] && !same_identity(x, x->slots[at], element))
        at = (at + 1) & x->mask;
    return &x->slots[at];
}

static struct list_index build(struct arena *a, const struct json *list, const struct json *keys)
{
    struct list_index x = {.list = json_is(list, JSON_ARRAY) ? list : NULL, .keys = keys};
    const size_t count = json_count(x.list);
    if (count <= SHORT_LIST)
        return x;
    while (x.mask < 2 * count)
        x.mask = 2 * x.mask + 1;
    const size_t size_bytes = (x.mask + 1) * sizeof(const struct json *);
    x.slots = a ? arena_zalloc(a, size_bytes) : mem_zalloc(size_bytes);
    for (const struct json *m = json_first(list); m && x.slots; m = m->next) {
        const struct json **slot = slot_of(&x, m);
        if (!*slot)
            *slot = m;
    }
    return x;
}

struct list_index list_index_of(const struct json *list, const struct json *keys)
{
    return build(NULL, list, keys);
}

const struct list_index *list_index_new_set(struct arena *a, const struct json *list)
{
    struct list_index *x = arena_alloc(a, sizeof *x);
    if (x)
        *x = build(a, list, NULL);
    return x;
}

void list_index_done(struct list_index *x)
{
    mem_free(x->slots);
    x->slots = NULL;
}

const struct json *list_index_find(const struct list_index *x, const struct json *element)
{
    if (x->slots)
        return *slot_of(x, element);
    const struct json *m = json_first(x->list);
    while (m && !same_identity(x, m, element))
        m = m->next;
    return m;
}
