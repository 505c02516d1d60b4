/*
 * An index value has fixed-width parts: a hash of both classes, volume mode and location; a letter
 * for the access modes; the size; then the name. A volume is indexed under several locations: ALL,
 * and either ANYWHERE or the node labels that its affinity requires; under ALL and ANYWHERE also
 * with each of its own labels.
 */
#include "kube/client/free_volumes.h"

#include "kube/client/labels.h"
#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"

#define INDEX "free"

enum place { ALL, ANYWHERE, AT_NODE };
enum { HASH_DIGITS = 16, NAME_AT = 2 * HASH_DIGITS + 1, VALUE_BYTES = NAME_AT + 256 };

/* Of a volume or a claim. */
static unsigned modes_of(const struct json *object)
{
    static const char *const all[] = {"ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany",
                                      "ReadWriteOncePod"};
    unsigned bits = 0;
    for (const struct json *m = json_first(json_path(object, "spec.accessModes")); m; m = m->next)
        for (unsigned i = 0; i < sizeof all / sizeof all[0]; i++)
            bits |= (unsigned)str_is(json_str(m), all[i]) << i;
    return bits;
}

/* What a volume and its claim must agree in. */
static uint64_t type_of(const struct json *object)
{
    const uint64_t parts[] = {str_hash(storage_class_of(object)),
                              str_hash(json_path_str(object, "spec.volumeAttributesClassName")),
                              str_is(json_path_str(object, "spec.volumeMode"), "Block")};
    return str_hash(str_make((const char *)parts, sizeof parts));
}

static uint64_t hash_of(uint64_t type, enum place place, struct str key, struct str value)
{
    const uint64_t parts[] = {type, place, str_hash(key), str_hash(value)};
    return str_hash(str_make((const char *)parts, sizeof parts));
}

static const char *value_of(char to[VALUE_BYTES], uint64_t hash, unsigned modes, int64_t size,
                            const char *name)
{
    STR_MUST_FORMAT(to, VALUE_BYTES, "%016llx%c%016llx%s", (unsigned long long)hash, 'a' + modes,
                    (unsigned long long)size, name);
    return to;
}

/* ---- filing ---- */

struct filing {
    const struct json *volume;
    uint64_t type;
    unsigned modes;
    int64_t size;
    void (*emit)(void *, const char *);
    void *arg;
};

static void file(const struct filing *f, enum place place, struct str key, struct str value)
{
    char text[VALUE_BYTES];
    f->emit(f->arg, value_of(text, hash_of(f->type, place, key, value), f->modes, f->size,
                             json_path_cstr(f->volume, "metadata.name")));
}

static void file_at_node(void *filing, struct str key, struct str value)
{
    file(filing, AT_NODE, key, value);
}

static void file_by_labels(const struct filing *f, enum place place)
{
    file(f, place, STR(""), STR(""));
    for (const struct json *l = json_first(json_path(f->volume, "metadata.labels")); l; l = l->next)
        file(f, place, l->key, json_str(l));
}

static void index_free(const struct json *volume, void (*emit)(void *, const char *), void *arg)
{
    struct filing f = {volume, type_of(volume), modes_of(volume), storage_volume_size(volume), emit,
                       arg};
    if (!storage_free(volume))
        return;
    file_by_labels(&f, ALL);
    if (!storage_places(volume, file_at_node, &f))
        file_by_labels(&f, ANYWHERE);
}

int free_volumes_index(struct cache *volumes)
{
    int rc = cache_index_add(volumes, "storage", storage_index_volume);
    return rc < 0 ? rc : cache_index_add_ordered(volumes, INDEX, index_free);
}

/* ---- finding ---- */

static struct json *check_candidate(const struct free_volumes_search *s, const char *name)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (s->taken && s->taken(s->ctx, name))
        return NULL;
    const struct json *volume = object_json(cache_get(s->volumes, "", name), &a);
    s->arena->failed |= a.failed;
    if (!storage_serves(volume, s->claim) ||
        (s->node && !storage_reaches(volume, s->node, s->node_labels)))
        return NULL;
    return json_clone(s->arena, volume);
}

struct demand {
    uint64_t type;
    unsigned modes;
    int64_t size;
};

/* Of each set of access modes that will do, the first that is large enough and serves. */
static const struct json *best_at(const struct free_volumes_search *s, const struct demand *d,
                                  enum place place, struct str key, struct str value)
{
    char from[VALUE_BYTES];
    const struct json *best = NULL;
    const char *at;
    uint64_t hash = hash_of(d->type, place, key, value);
    unsigned needed = d->modes, modes = needed;
    int64_t size = d->size;
    value_of(from, hash, modes, size, "");
    while ((at = cache_index_from(s->volumes, INDEX, from)) && memcmp(at, from, HASH_DIGITS) == 0) {
        unsigned has = (unsigned)(at[HASH_DIGITS] - 'a');
        const struct json *found = NULL;
        if (has == modes && (has & needed) == needed &&
            !(found = check_candidate(s, at + NAME_AT))) {
            STR_MUST_FORMAT(from, sizeof from, "%s ", at);
            continue;
        }
        best = storage_better(best, found);
        modes = has + (has == modes);
        value_of(from, hash, modes, size, "");
    }
    return best;
}

struct json *free_volumes_find(const struct free_volumes_search *s)
{
    const struct demand d = {type_of(s->claim), modes_of(s->claim), storage_claim_size(s->claim)};
    const struct json *label =
        labels_most_selective(json_path(s->claim, "spec.selector.matchLabels"));
    const struct json *best =
        best_at(s, &d, s->node ? ANYWHERE : ALL, label ? label->key : STR(""), json_str(label));
    if (s->node)
        best =
            storage_better(best, best_at(s, &d, AT_NODE, STR(STORAGE_NODE_NAME), str_of(s->node)));
    for (label = json_first(s->node_labels); label; label = label->next)
        best = storage_better(best, best_at(s, &d, AT_NODE, label->key, json_str(label)));
    return (struct json *)best;
}

struct reserved_search {
    struct arena *arena;
    const struct json *claim;
    struct json *found;
};

static bool check_reserved(void *search, struct object *o)
{
    struct reserved_search *s = search;
    struct json *volume = object_json(o, s->arena);
    if (volume && storage_fits_reserved(volume, s->claim))
        s->found = volume;
    return !s->found;
}

struct json *free_volumes_reserved(const struct cache *volumes, struct arena *a,
                                   const struct json *claim)
{
    struct reserved_search s = {a, claim, NULL};
    const char *key = arena_printf(a, "%s/%s", json_path_cstr(claim, "metadata.namespace"),
                                   json_path_cstr(claim, "metadata.name"));
    if (key)
        cache_index_each(volumes, "storage", key, check_reserved, &s);
    return s.found;
}
