/* See json_shared.h. Packing first gives each distinct value an entry, and then writes the entries
 * that have several users as elements of their own. */
#include "lib/codec/json_shared.h"

#include "lib/base/map.h"
#include "lib/codec/json_index.h"

#define REFERENCE "$"
enum { SHARED_MIN_BYTES = 32 }; /* a smaller value is repeated */

static void assign(struct json *to, const struct json *from)
{
    const struct json place = *to;
    json_first(from); /* reads a lazy container */
    *to = *from;
    to->key = place.key;
    to->next = place.next;
}

struct json *json_alias(struct arena *a, const struct json *value)
{
    struct json *alias = value ? json_new(a, JSON_NULL) : NULL;
    if (alias)
        assign(alias, value);
    return alias;
}

struct json *json_alias_str(struct arena *a, struct str text)
{
    return json_alias(a, &(struct json){.type = JSON_STRING, .string = text});
}

static void add_child(struct arena *a, struct json *parent, struct str key, struct json *child)
{
    if (child && json_is(parent, JSON_OBJECT)) {
        child->key = key;
        json_append_member(parent, child);
    } else {
        json_append(a, parent, child);
    }
}

struct json *json_alias_members(struct arena *a, const struct json *object)
{
    struct json *copy = json_new(a, JSON_OBJECT);
    for (const struct json *m = json_first(object); m; m = m->next)
        add_child(a, copy, m->key, json_alias(a, m));
    return copy;
}

/* ---- packing ---- */

struct entry {
    uint32_t min_bytes, users;
    uint32_t position; /* in the packed array, from 1; 0: it is not there */
};

struct packer {
    struct arena *a;
    struct map by_address, by_content;
    struct json *packed;
};

struct address { /* what aliases have in common */
    const void *start;
    size_t size;
};

/* start is NULL for a value that gets no entry. */
static struct address address_of(const struct json *j)
{
    if (json_str(j).n >= SHARED_MIN_BYTES)
        return (struct address){j->string.p, j->string.n};
    return (struct address){json_first(j), json_count(j)};
}

static struct entry *entry_of(const struct packer *p, const struct json *j)
{
    const struct address at = address_of(j);
    return at.start ? map_get(&p->by_address, str_make(&at, sizeof at)) : NULL;
}

static struct entry *enter(struct packer *p, const struct json *j);

/* Writes what equal values have in common, and returns the value's min_bytes. */
static uint32_t describe(struct packer *p, const struct json *j, struct buf *content)
{
    uint64_t bytes = 1 + json_str(j).n;
    buf_append(content, &j->type, sizeof j->type);
    buf_append_str(content, json_str(j));
    for (const struct json *m = json_first(j); m && !p->a->failed; m = m->next) {
        const struct entry *e = enter(p, m);
        const uintptr_t id = (uintptr_t)e;
        const size_t start = buf_len(content);
        if (j->type == JSON_OBJECT)
            json_write_string(content, m->key);
        if (!address_of(m).start)
            json_write(content, m);
        buf_puts(content, e ? "@" : ",");
        bytes += buf_len(content) - start + (e ? e->min_bytes : 0);
        if (e)
            buf_append(content, &id, sizeof id);
    }
    return bytes < UINT32_MAX ? (uint32_t)bytes : UINT32_MAX;
}

static struct entry *enter(struct packer *p, const struct json *j)
{
    const struct address at = address_of(j);
    struct entry *e = entry_of(p, j);
    if (e || !at.start)
        return e;
    struct buf content CLEANUP_BUF = {0};
    buf_init(&content, SIZE_MAX / 2);
    const uint32_t bytes = describe(p, j, &content);
    e = map_get(&p->by_content, buf_str(&content));
    if (!e && (e = arena_zalloc(p->a, sizeof *e))) {
        e->min_bytes = bytes;
        p->a->failed |= map_set(&p->by_content, buf_str(&content), e, NULL) < 0;
        for (const struct json *m = json_first(j); m; m = m->next) {
            struct entry *child = entry_of(p, m);
            if (child)
                child->users++;
        }
    }
    p->a->failed |=
        content.failed || map_set(&p->by_address, str_make(&at, sizeof at), e, NULL) < 0;
    return e;
}

static struct json *emit(struct packer *p, const struct json *j)
{
    struct entry *e = entry_of(p, j);
    if (!e || e->min_bytes < SHARED_MIN_BYTES)
        return json_alias(p->a, j);
    if (!e->position) {
        struct json *copy = json_first(j) ? json_new(p->a, j->type) : json_alias(p->a, j);
        for (const struct json *m = json_first(j); m && !p->a->failed; m = m->next)
            add_child(p->a, copy, m->key, emit(p, m));
        if (e->users < 2)
            return copy;
        json_append(p->a, p->packed, copy);
        e->position = json_count(p->packed);
    }
    struct json *reference = json_new(p->a, JSON_OBJECT);
    add_child(p->a, reference, STR(REFERENCE), json_new_i64(p->a, (int64_t)e->position - 1));
    return reference;
}

struct json *json_pack(struct arena *a, const struct json *document, uint32_t *ret_min_bytes)
{
    struct packer p = {.a = a, .packed = json_new(a, JSON_ARRAY)};
    const struct entry *e = enter(&p, document);
    map_done(&p.by_content, NULL);
    json_append(a, p.packed, emit(&p, document));
    map_done(&p.by_address, NULL);
    *ret_min_bytes = e ? e->min_bytes : 0;
    return a->failed ? NULL : p.packed;
}

/* ---- unpacking ---- */

static bool resolve(struct json *j, const struct json *earlier, int64_t count)
{
    const struct json *number = json_count(j) == 1 ? json_get(j, REFERENCE) : NULL;
    if (json_is(number, JSON_INT)) {
        if (number->i64 < 0 || number->i64 >= count)
            return false;
        assign(j, &earlier[number->i64]);
        return true;
    }
    for (struct json *m = json_first(j); m; m = m->next)
        if (!resolve(m, earlier, count))
            return false;
    return true;
}

struct json *json_unpack(struct arena *a, struct json *packed)
{
    struct json *earlier = arena_alloc(a, json_count(packed) * sizeof *earlier + 1);
    int64_t count = 0;
    for (struct json *j = json_first(packed); j && earlier; j = j->next) {
        if (!resolve(j, earlier, count))
            return NULL;
        if (!j->next)
            return j;
        earlier[count++] = *j;
    }
    return NULL;
}
