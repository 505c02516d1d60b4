/* See json_index.h. The table is either empty or has every member. */
#include "lib/codec/json_index.h"

enum { SMALL_OBJECT = 32, WALKS_BEFORE_TABLE = 16 };

struct json_index json_index_of(const struct json *object)
{
    return (struct json_index){.object =
                                   json_is(object, JSON_OBJECT) ? (struct json *)object : NULL};
}

void json_index_done(struct json_index *x)
{
    map_done(&x->preceding, NULL);
    x->walks = 0;
}

static struct json **link_after(struct json_index *x, struct json *before)
{
    return before == x->object ? &before->list.first : &before->next;
}

static bool record(struct json_index *x, const struct json *member, struct json *before)
{
    if (map_set(&x->preceding, member->key, before, NULL) == 0)
        return true;
    json_index_done(x);
    return false;
}

static void build_table(struct json_index *x)
{
    struct json *before = x->object;
    for (struct json *m = before->list.first; m && record(x, m, before); m = m->next)
        before = m;
}

/* What precedes the member with this key; NULL if there is no such member. */
static struct json *find_preceding(struct json_index *x, struct str key)
{
    uint32_t count = json_count(x->object);
    if (!count)
        return NULL;
    if (!x->preceding.count && count > SMALL_OBJECT && ++x->walks > WALKS_BEFORE_TABLE)
        build_table(x);
    if (x->preceding.count)
        return map_get(&x->preceding, key);
    struct json *before = x->object;
    for (struct json *m = before->list.first; m; before = m, m = m->next)
        if (str_eq(m->key, key))
            return before;
    return NULL;
}

/* Makes `member`, which may be NULL, follow `before`. */
static void join(struct json_index *x, struct json *before, struct json *member)
{
    *link_after(x, before) = member;
    if (!member)
        x->object->list.last = before == x->object ? NULL : before;
    else if (x->preceding.count)
        record(x, member, before);
}

struct json *json_index_get(struct json_index *x, struct str key)
{
    struct json *before = find_preceding(x, key);
    return before ? *link_after(x, before) : NULL;
}

struct json *json_index_set(struct json_index *x, struct arena *a, struct str key,
                            struct json *value)
{
    if (!value || !x->object)
        return NULL;
    struct json *before = find_preceding(x, key), *old = before ? *link_after(x, before) : NULL;
    if (old == value)
        return value;
    if (!json_count(x->object))
        return json_set_key(a, x->object, key, value);
    value->key = old ? old->key : arena_str(a, key);
    if (!value->key.p)
        return NULL;
    if (!old) {
        before = x->object->list.last;
        x->object->list.count++;
    }
    join(x, before, value);
    join(x, value, old ? old->next : NULL);
    return value;
}

void json_index_remove(struct json_index *x, struct str key)
{
    struct json *before = find_preceding(x, key);
    if (!before)
        return;
    join(x, before, (*link_after(x, before))->next);
    x->object->list.count--;
    map_remove(&x->preceding, key);
}

void json_add_missing(struct arena *a, struct json *object, const struct json *from)
{
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(object);
    for (const struct json *m = json_first(from); m; m = m->next)
        if (!json_index_get(&members, m->key))
            json_index_set(&members, a, m->key, json_clone(a, m));
}

void json_set_members(struct arena *a, struct json *object, const struct json *from)
{
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(object);
    for (const struct json *m = json_first(from); m; m = m->next)
        json_index_set(&members, a, m->key, json_clone(a, m));
}

bool json_has_strings(const struct json *object, const struct json *wanted)
{
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(object);
    const struct json *m = json_first(wanted);
    while (m && str_eq(json_str(json_index_get(&members, m->key)), json_str(m)))
        m = m->next;
    return !m;
}

void json_append_member(struct json *object, struct json *member)
{
    member->next = NULL;
    *(json_first(object) ? &object->list.last->next : &object->list.first) = member;
    object->list.last = member;
    object->list.count++;
}
