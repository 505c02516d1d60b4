/* See schema_cache.h. An entry grows while it is the most recent one, as its rules are compiled. */
#include "controlplane/api/crd/schema_cache.h"

#include "controlplane/api/crd/node.h"
#include "lib/codec/json_index.h"

enum { CONFORMING_TEXTS = 32, LARGE_TEXT_BYTES = 16 * 1024 };

struct fingerprint {
    size_t size_bytes;
    uint64_t hash;
};

struct schema_cache_entry {
    struct list link;
    struct crd_version *version;
    struct arena arena;
    const struct crd_node *root;
    size_t counted_bytes;
    uint64_t used_tick;
    struct fingerprint conforming[CONFORMING_TEXTS];
    size_t next_conforming;
};

void schema_cache_init(struct schema_cache *cache)
{
    *cache = (struct schema_cache){.max_bytes = SCHEMA_CACHE_BYTES};
    list_init(&cache->entries);
}

void schema_cache_remove(struct crd_version *v)
{
    struct schema_cache_entry *entry = v->compiled;
    if (!entry)
        return;
    v->compiled = NULL;
    v->crd->schemas->size_bytes -= entry->counted_bytes;
    list_remove(&entry->link);
    arena_done(&entry->arena);
    mem_free(entry);
}

static struct schema_cache_entry *oldest(const struct schema_cache *cache)
{
    return list_empty(&cache->entries)
               ? NULL
               : LIST_OF(cache->entries.prev, struct schema_cache_entry, link);
}

void schema_cache_done(struct schema_cache *cache)
{
    while (oldest(cache))
        schema_cache_remove(oldest(cache)->version);
}

static void count_newest(struct schema_cache *cache)
{
    struct schema_cache_entry *entry = LIST_FIRST(&cache->entries, struct schema_cache_entry, link);
    if (!entry)
        return;
    cache->size_bytes += entry->arena.used_bytes - entry->counted_bytes;
    entry->counted_bytes = entry->arena.used_bytes;
}

/* A write may hold the schemas of several versions of its CRD. */
static void trim(struct schema_cache *cache, const struct crd *in_use)
{
    count_newest(cache);
    struct list *link = cache->entries.prev;
    while (link != &cache->entries && cache->size_bytes > cache->max_bytes) {
        struct crd_version *v = LIST_OF(link, struct schema_cache_entry, link)->version;
        link = link->prev;
        if (v->crd != in_use)
            schema_cache_remove(v);
    }
}

void schema_cache_tick(struct schema_cache *cache)
{
    cache->ticks++;
    trim(cache, NULL);
    while (oldest(cache) && cache->ticks - oldest(cache)->used_tick > SCHEMA_CACHE_IDLE_TICKS)
        schema_cache_remove(oldest(cache)->version);
}

/* Descriptions are most of a CRD. properties: the keys are field names, not keywords. */
static struct json *copy_without_descriptions(struct arena *a, const struct json *from,
                                              bool properties)
{
    if (!json_is(from, JSON_OBJECT))
        return json_clone(a, from);
    struct json *copy = json_new(a, JSON_OBJECT);
    for (const struct json *m = json_first(from); m && copy; m = m->next) {
        struct json *member;
        if (properties || str_is(m->key, "items") || str_is(m->key, "additionalProperties"))
            member = copy_without_descriptions(a, m, false);
        else if (str_is(m->key, "properties"))
            member = copy_without_descriptions(a, m, true);
        else if (str_is(m->key, "description"))
            continue;
        else
            member = json_clone(a, m);
        if (!member)
            return NULL;
        member->key = arena_str(a, m->key);
        json_append_member(copy, member);
    }
    return copy;
}

static int compile(struct crd_version *v)
{
    CLEANUP_ARENA struct arena scratch = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct schema_cache_entry *entry = mem_zalloc(sizeof *entry);
    if (!entry)
        return -E_NOMEM;
    entry->version = v;
    list_init(&entry->link);
    arena_init(&entry->arena, LIMIT_REQUEST_ARENA);
    v->compiled = entry;
    const struct json *version =
        json_at(crd_read_versions(v->crd, &scratch), (uint32_t)(v - v->crd->versions));
    const struct json *schema =
        copy_without_descriptions(&entry->arena, json_path(version, CRD_SCHEMA_PATH), false);
    if (scratch.failed || entry->arena.failed ||
        crd_node_new(&entry->arena, schema, true, &entry->root) < 0) {
        schema_cache_remove(v);
        return -E_NOMEM;
    }
    return 0;
}

const struct crd_node *schema_cache_get(const struct crd_version *v, struct arena *a)
{
    struct schema_cache *cache = v->crd->schemas;
    struct crd_version *version = (struct crd_version *)v;
    if (!v->has_schema)
        return NULL;
    count_newest(cache);
    if (v->compiled && v->compiled->arena.failed) /* while it compiled a rule */
        schema_cache_remove(version);
    if (!v->compiled && compile(version) < 0) {
        a->failed = true;
        return NULL;
    }
    struct schema_cache_entry *entry = version->compiled;
    entry->used_tick = cache->ticks;
    list_remove(&entry->link);
    list_push_front(&cache->entries, &entry->link);
    trim(cache, v->crd);
    return entry->root;
}

void schema_cache_note_conforming(const struct crd_version *v, struct str stored)
{
    struct schema_cache_entry *entry = v->compiled;
    if (entry && stored.n >= LARGE_TEXT_BYTES)
        entry->conforming[entry->next_conforming++ % CONFORMING_TEXTS] =
            (struct fingerprint){stored.n, str_hash(stored)};
}

bool schema_cache_conforms(const struct crd_version *v, struct str stored)
{
    uint64_t hash = 0;
    for (size_t i = 0; v->compiled && stored.n >= LARGE_TEXT_BYTES && i < CONFORMING_TEXTS; i++) {
        const struct fingerprint *known = &v->compiled->conforming[i];
        if (known->size_bytes != stored.n)
            continue;
        hash = hash ? hash : str_hash(stored);
        if (known->hash == hash)
            return true;
    }
    return false;
}
