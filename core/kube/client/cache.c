/*
 * The contents of a cache: entries, indexes, listeners. How they arrive is reflector.c's.
 *
 * Invariant: an entry's references into index buckets are those of its present object.
 */
#include "lib/base/limits.h"
#include "kube/client/cache_int.h"
#include "kube/client/ordered.h"
#include "lib/loop/activity.h"

/* The store's keys hold the namespace and the name, and have at most half of this. */
enum { KEY_BYTES = 2048 };
enum { SPARE_REFS = 16 }; /* enough for most objects, so that their references move only once */

struct entry {
    struct object *object;
    struct index_ref *refs; /* in the order of the indexes and of their values */
    uint32_t ref_count, generation;
    bool incomplete; /* an index had no memory for it: the next list adds it again */
};

struct index {
    uint64_t pass; /* counts the calls of fn */
    struct list link;
    cache_index_fn *fn;
    const char *component; /* the first that added it */
    struct map buckets; /* value -> struct bucket */
    bool is_ordered;
    struct ordered order; /* the same values */
    char name[];
};

struct bucket {
    uint64_t pass; /* of its index: the last that emitted this value */
    struct list refs;
    struct index *index;
    struct ordered_entry *in_order;
    size_t count;
    char value[];
};

struct index_ref {
    struct list bucket_link;
    struct bucket *bucket;
    struct entry *entry;
};

struct cache_listener {
    struct list link;
    struct cache *cache;
    struct cache_handlers handlers;
    const char *component;
    void *ctx;
    bool told; /* has been told of what was there when it came */
};

static bool key_of(char dst[KEY_BYTES], const char *ns, const char *name)
{
    size_t first = str_of(ns).n;
    if (!str_copy(dst, KEY_BYTES - 1, str_make(ns, first)))
        return false;
    dst[first] = '/';
    return str_copy(dst + first + 1, KEY_BYTES - first - 1, str_of(name));
}

static struct activity activity_on(const struct cache *c, const char *component, const char *index,
                                   const struct object *o)
{
    return (struct activity){.component = component, .index = index, .resource = c->path,
                             .namespace = o->namespace, .name = o->name, .revision = o->resource_version};
}

/* ---- indexes ---- */

static void ref_drop(struct index_ref *ref)
{
    struct bucket *b = ref->bucket;
    list_remove(&ref->bucket_link);
    if (--b->count == 0) {
        ordered_remove(&b->index->order, b->in_order);
        map_remove(&b->index->buckets, str_of(b->value));
        mem_free(b);
    }
}

static void entry_unindex(struct entry *e)
{
    for (uint32_t i = 0; i < e->ref_count; i++)
        ref_drop(&e->refs[i]);
    mem_free(e->refs);
}

/*
 * Replaces an entry's references. Most changes keep all of them, so they stay in their array until
 * one is added. The array has three parts:
 *
 *   [0, entry->ref_count)    of the present object
 *   up to old_at             unused
 *   [old_at, capacity)       of the previous object, and not confirmed yet
 */
struct emit_to {
    struct index *index;
    struct entry *entry;
    uint32_t old_at, capacity;
    int rc;
};

/* It keeps its place in its bucket. */
static void ref_move(struct index_ref *to, struct index_ref *from)
{
    if (to == from)
        return;
    *to = *from;
    to->bucket_link.prev->next = to->bucket_link.next->prev = &to->bucket_link;
}

/* Changes the size of the unused part. False: out of memory, and nothing has changed. */
static bool refs_resize(struct emit_to *to, uint32_t unused)
{
    struct entry *e = to->entry;
    const uint32_t old_at = e->ref_count + unused, old_count = to->capacity - to->old_at;
    const uint32_t capacity = old_at + old_count;
    struct index_ref *refs = capacity ? mem_alloc(capacity * sizeof *refs) : NULL;
    if (capacity && !refs)
        return false;
    for (uint32_t i = 0; i < e->ref_count; i++)
        ref_move(&refs[i], &e->refs[i]);
    for (uint32_t i = 0; i < old_count; i++)
        ref_move(&refs[old_at + i], &e->refs[to->old_at + i]);
    mem_free(e->refs);
    e->refs = refs;
    to->old_at = old_at;
    to->capacity = capacity;
    return true;
}

static void refs_shrink(struct emit_to *to)
{
    if (to->old_at > to->entry->ref_count)
        refs_resize(to, 0); /* or else it stays larger */
}

/* The next reference of the previous object, if it is in the index at hand. */
static struct index_ref *next_old(const struct emit_to *to)
{
    struct index_ref *ref = to->old_at < to->capacity ? &to->entry->refs[to->old_at] : NULL;
    return ref && ref->bucket->index == to->index ? ref : NULL;
}

static struct bucket *bucket_of(struct index *ix, const char *value)
{
    struct bucket *b = map_get(&ix->buckets, str_of(value));
    if (b)
        return b;
    size_t n = strlen(value);
    b = mem_zalloc(sizeof *b + n + 1);
    if (!b)
        return NULL;
    b->index = ix;
    list_init(&b->refs);
    memcpy(b->value, value, n + 1);
    b->in_order = ix->is_ordered ? ordered_at(&ix->order, str_of(value)) : NULL;
    if ((ix->is_ordered && !b->in_order) || map_set(&ix->buckets, str_of(value), b, NULL) < 0) {
        ordered_remove(&ix->order, b->in_order);
        mem_free(b);
        return NULL;
    }
    return b;
}

static void emit(void *arg, const char *value)
{
    struct emit_to *to = arg;
    if (!value) {
        to->rc = -E_NOMEM;
        return;
    }
    struct entry *e = to->entry;
    struct index_ref *ref = next_old(to);
    if (ref && cstr_eq(ref->bucket->value, value) && ref->bucket->pass != to->index->pass) {
        ref->bucket->pass = to->index->pass;
        to->old_at++;
        ref_move(&e->refs[e->ref_count++], ref);
        return;
    }
    const bool has_room = e->ref_count < to->old_at || refs_resize(to, to->capacity + SPARE_REFS);
    struct bucket *b = has_room ? bucket_of(to->index, value) : NULL;
    if (!b) {
        to->rc = -E_NOMEM;
        return;
    }
    if (b->pass == to->index->pass) /* the object repeats the value, and is visited only once */
        return;
    b->pass = to->index->pass;
    b->count++;
    ref = &e->refs[e->ref_count++];
    *ref = (struct index_ref){.bucket = b, .entry = e};
    list_push_back(&b->refs, &ref->bucket_link);
}

static int entry_index(struct cache *c, struct entry *e, const struct json *tree)
{
    struct index *ix;
    struct emit_to to = {.entry = e, .capacity = e->ref_count};
    e->ref_count = 0;
    LIST_EACH(ix, &c->indexes, link)
    {
        const struct activity activity = activity_on(c, ix->component, ix->name, e->object);
        ACTIVITY_AS(c->client->loop, &activity);
        to.index = ix;
        ix->pass++;
        ix->fn(tree, emit, &to);
        for (struct index_ref *stale; (stale = next_old(&to)); to.old_at++)
            ref_drop(stale);
    }
    refs_shrink(&to);
    e->incomplete = to.rc < 0;
    return to.rc;
}

static const struct index *index_named(const struct cache *c, const char *name)
{
    const struct index *ix;
    LIST_EACH(ix, &c->indexes, link)
        if (cstr_eq(ix->name, name))
            return ix;
    return NULL;
}

/* A component that is refused an index is refused everything else from then on. */
static bool index_allowed(const struct cache *c, const char *index)
{
    struct loop *loop = c->client->loop;
    ACTIVITY(loop, .component = activity_component(loop), .index = index, .resource = c->path);
    return activity_allowed(loop);
}

static int index_add(struct cache *c, const char *index, cache_index_fn *fn, bool is_ordered)
{
    if (index_named(c, index) || !index_allowed(c, index))
        return 0;
    size_t n = strlen(index);
    struct index *ix = mem_zalloc(sizeof *ix + n + 1);
    if (!ix)
        return -E_NOMEM;
    ix->fn = fn;
    ix->component = activity_component(c->client->loop);
    ix->is_ordered = is_ordered;
    memcpy(ix->name, index, n + 1);
    list_push_back(&c->indexes, &ix->link);

    struct map_iter it;
    void *value;
    int rc = 0;
    map_iter_init(&c->entries, &it);
    while (rc == 0 && map_iter_next(&c->entries, &it, NULL, &value)) {
        struct arena a CLEANUP_ARENA;
        arena_init(&a, LIMIT_REQUEST_ARENA);
        struct entry *e = value;
        struct emit_to to = {.index = ix, .entry = e, .old_at = e->ref_count, .capacity = e->ref_count};
        const struct activity activity = activity_on(c, ix->component, ix->name, e->object);
        ACTIVITY_AS(c->client->loop, &activity);
        struct json *tree = object_json(e->object, &a);
        ix->pass++;
        if (tree)
            fn(tree, emit, &to);
        refs_shrink(&to);
        rc = tree ? to.rc : -E_NOMEM;
    }
    return rc;
}

int cache_index_add(struct cache *c, const char *index, cache_index_fn *fn)
{
    return index_add(c, index, fn, false);
}

int cache_index_add_ordered(struct cache *c, const char *index, cache_index_fn *fn)
{
    return index_add(c, index, fn, true);
}

static const struct bucket *bucket_find(const struct cache *c, const char *index, const char *value)
{
    const struct index *ix = c->entries.count ? index_named(c, index) : NULL;
    return ix ? map_get(&ix->buckets, str_of(value)) : NULL;
}

static struct index_ref *ref_in(const struct entry *e, const struct bucket *b)
{
    struct index_ref *ref = e->refs;
    while (ref->bucket != b)
        ref++;
    return ref;
}

void cache_index_each(const struct cache *c, const char *index, const char *value,
                      bool (*fn)(void *ctx, struct object *o), void *ctx)
{
    const struct bucket *b = bucket_find(c, index, value);
    struct index_ref *ref, *next;
    if (!b)
        return;
    LIST_EACH_SAFE(ref, next, &b->refs, bucket_link) {
        struct entry *following = &next->bucket_link == &b->refs ? NULL : next->entry;
        const struct list *newest_index = c->indexes.prev;
        if (!fn(ctx, ref->entry->object))
            return;
        if (following && c->indexes.prev != newest_index) /* adding it has moved the references */
            next = ref_in(following, b);
    }
}

size_t cache_index_count(const struct cache *c, const char *index, const char *value)
{
    const struct bucket *b = bucket_find(c, index, value);
    return b ? b->count : 0;
}

const char *cache_index_from(const struct cache *c, const char *index, const char *from)
{
    const struct index *ix = index_named(c, index);
    const struct ordered_entry *e = ix ? ordered_nth(&ix->order, ordered_rank(&ix->order, str_of(from))) : NULL;
    return e ? e->key : NULL;
}

void cache_index_namespace(const struct json *tree, void (*emit_fn)(void *, const char *), void *arg)
{
    emit_fn(arg, json_path_cstr(tree, "metadata.namespace"));
}

void cache_index_controller(const struct json *tree, void (*emit_fn)(void *, const char *), void *arg)
{
    struct json *owners = json_path(tree, "metadata.ownerReferences");
    for (struct json *o = json_first(owners); o; o = o->next)
        if (json_bool(json_get(o, "controller"), false))
            emit_fn(arg, json_cstr(json_get(o, "uid")));
}

/* ---- telling ---- */

static void leave(struct cache *c)
{
    if (--c->depth == 0 && c->freed)
        cache_free(c);
}

static void call_changed(const struct cache_listener *l, struct object *old, struct object *new)
{
    struct loop *loop = l->cache->client->loop;
    const struct activity activity = activity_on(l->cache, l->component, NULL, new ? new : old);
    ACTIVITY_AS(loop, &activity);
    if (activity_allowed(loop))
        l->handlers.changed(l->ctx, old, new);
}

static void call_synced(const struct cache_listener *l)
{
    struct loop *loop = l->cache->client->loop;
    ACTIVITY(loop, .component = l->component);
    if (activity_allowed(loop))
        l->handlers.synced(l->ctx);
}

static void tell(struct cache *c, struct object *old, struct object *new)
{
    struct cache_listener *l, *next;
    c->depth++;
    LIST_EACH_SAFE(l, next, &c->listeners, link)
        if (l->told && l->handlers.changed)
            call_changed(l, old, new);
    leave(c);
}

static bool tell_one(void *ctx, struct object *o)
{
    struct cache_listener *l = ctx;
    if (l->handlers.changed)
        call_changed(l, NULL, o);
    return true;
}

static void announce(void *ctx)
{
    struct cache *c = ctx;
    struct cache_listener *l, *next;
    c->depth++;
    LIST_EACH_SAFE(l, next, &c->listeners, link)
    {
        if (l->told)
            continue;
        l->told = true;
        cache_each(c, tell_one, l);
        if (c->synced && l->handlers.synced)
            call_synced(l);
    }
    leave(c);
}

int cache_listen(struct cache *c, const struct cache_handlers *h, void *ctx,
                 struct cache_listener **ret_listener)
{
    struct cache_listener *l = mem_zalloc(sizeof *l);
    if (!l)
        return -E_NOMEM;
    l->cache = c;
    l->handlers = *h;
    l->component = activity_component(c->client->loop);
    l->ctx = ctx;
    list_push_back(&c->listeners, &l->link);
    loop_defer(c->client->loop, &c->announce);
    if (ret_listener)
        *ret_listener = l;
    return 0;
}

void cache_unlisten(struct cache_listener *l)
{
    if (l) {
        list_remove(&l->link);
        mem_free(l);
    }
}

/* ---- entries ---- */

static void entry_free(struct entry *e)
{
    entry_unindex(e);
    object_unref(e->object);
    mem_free(e);
}

static void entry_free_value(void *e)
{
    entry_free(e);
}

static void remove_key(struct cache *c, struct str key)
{
    struct entry *e = map_remove(&c->entries, key);
    if (!e)
        return;
    struct object *old = object_ref(e->object);
    entry_free(e);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    old->tree = object_json(old, &a);
    tell(c, old, NULL);
    old->tree = NULL;
    object_unref(old);
}

static int put(struct cache *c, const char *key, struct object *o, const struct json *tree)
{
    struct entry *e = map_get(&c->entries, str_of(key));
    struct object *old = NULL;
    int rc;

    if (!e) {
        e = mem_zalloc(sizeof *e);
        if (!e)
            return -E_NOMEM;
        rc = map_set(&c->entries, str_of(key), e, NULL);
        if (rc < 0) {
            mem_free(e);
            return rc;
        }
    } else {
        old = e->object;
    }
    e->object = object_ref(o);
    e->generation = c->generation;
    rc = entry_index(c, e, tree);
    o->tree = tree;
    tell(c, old, o);
    o->tree = NULL;
    object_unref(old);
    return rc;
}

static int take_event(struct cache *c, struct object *o, const struct json *tree, bool deleted)
{
    char key[KEY_BYTES];
    if (!key_of(key, o->namespace, o->name))
        return -E_LIMIT;
    if (o->resource_version > c->revision)
        c->revision = o->resource_version;
    if (!deleted)
        return put(c, key, o, tree);
    remove_key(c, str_of(key));
    return 0;
}

static int take_item(struct cache *c, struct object *o, const struct json *tree)
{
    char key[KEY_BYTES];
    if (!key_of(key, o->namespace, o->name))
        return -E_LIMIT;
    struct entry *e = map_get(&c->entries, str_of(key));
    if (!e || e->incomplete || e->object->resource_version != o->resource_version ||
        !cstr_eq(e->object->uid, o->uid))
        return put(c, key, o, tree);
    e->generation = c->generation;
    return 0;
}

int cache_apply(struct cache *c, const struct json *tree, bool deleted)
{
    struct object *o = NULL;
    int rc = object_new(tree, &o);
    rc = rc ? rc : take_event(c, o, tree, deleted);
    object_unref(o);
    return rc;
}

void cache_list_begin(struct cache *c)
{
    c->generation++;
}

int cache_list_item(struct cache *c, const struct json *tree)
{
    struct object *o = NULL;
    int rc = object_new(tree, &o);
    rc = rc ? rc : take_item(c, o, tree);
    object_unref(o);
    return rc;
}

int cache_take_stored(struct cache *c, const struct client_stored *stored, bool listed)
{
    struct arena a CLEANUP_ARENA;
    const struct json *tree;
    struct object *o = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = object_of_stored(&a, stored, &tree, &o);
    if (rc == 0)
        rc = listed ? take_item(c, o, tree) : take_event(c, o, tree, stored->deleted);
    object_unref(o);
    return rc;
}

void cache_list_end(struct cache *c, int64_t revision)
{
    struct map_iter it;
    struct str key;
    void *value;

    map_iter_init(&c->entries, &it);
    while (map_iter_next(&c->entries, &it, &key, &value)) {
        struct entry *e = value;
        char copy[KEY_BYTES];
        if (e->generation != c->generation && str_copy(copy, sizeof copy, key)) {
            remove_key(c, str_of(copy));
            if (c->freed)
                return;
        }
    }
    c->revision = revision;
    c->synced = true;
    struct cache_listener *l, *next;
    c->depth++;
    LIST_EACH_SAFE(l, next, &c->listeners, link)
        if (l->told && l->handlers.synced)
            call_synced(l);
    leave(c);
}

bool cache_synced(const struct cache *c)
{
    return c->synced;
}

bool cache_is_restored(const struct cache *c)
{
    return c->restored;
}

int64_t cache_revision(const struct cache *c)
{
    return c->revision;
}

const struct object *cache_get_by_queue_key(const struct cache *c, const char *key)
{
    char unnamespaced[KEY_BYTES];
    const char *slash = strrchr(key, '/'), *from = slash;
    while (from && from > key && from[-1] != '/')
        from--;
    const struct entry *e = from ? map_get(&c->entries, str_of(from)) : NULL;
    if (!e && key_of(unnamespaced, "", slash ? slash + 1 : key))
        e = map_get(&c->entries, str_of(unnamespaced));
    return e ? e->object : NULL;
}

/* A reconcile is about the first object that it reads and that its key names. */
static void note_read(const struct cache *c, const struct object *o)
{
    struct activity *a = activity_current(c->client->loop);
    if (!a || !a->guessed || !str_ends(str_of(a->key), str_of(o->name)) || cache_get_by_queue_key(c, a->key) != o)
        return;
    a->guessed = false;
    a->resource = c->path;
    a->namespace = o->namespace;
    a->name = o->name;
}

struct object *cache_get(const struct cache *c, const char *namespace, const char *name)
{
    char key[KEY_BYTES];
    struct entry *e = key_of(key, namespace, name) ? map_get(&c->entries, str_of(key)) : NULL;
    if (e)
        note_read(c, e->object);
    return e ? e->object : NULL;
}

size_t cache_count(const struct cache *c)
{
    return c->entries.count;
}

void cache_each(const struct cache *c, bool (*fn)(void *ctx, struct object *o), void *ctx)
{
    struct map_iter it;
    void *value;
    map_iter_init(&c->entries, &it);
    while (map_iter_next(&c->entries, &it, NULL, &value))
        if (!fn(ctx, ((struct entry *)value)->object))
            return;
}

/* ---- life ---- */

static char *dup_or_null(const char *s)
{
    return s ? mem_strdup(s) : NULL;
}

static int make(struct client *client, const char *path, const char *field_selector,
                const char *label_selector, bool metadata_only, struct cache **ret_cache)
{
    struct cache *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->client = client;
    c->metadata_only = metadata_only;
    list_init(&c->indexes);
    list_init(&c->listeners);
    loop_task_init(&c->announce, announce, c);
    c->path = mem_strdup(path);
    c->field_selector = dup_or_null(field_selector);
    c->label_selector = dup_or_null(label_selector);
    bool copied = c->path && !c->field_selector == !field_selector &&
                  !c->label_selector == !label_selector;
    int rc = copied ? reflector_start(c) : -E_NOMEM;
    if (rc < 0) {
        cache_free(c);
        return rc;
    }
    *ret_cache = c;
    return 0;
}

int cache_new(struct client *client, const char *path, const char *field_selector,
              const char *label_selector, struct cache **ret_cache)
{
    return make(client, path, field_selector, label_selector, false, ret_cache);
}

int cache_new_metadata(struct client *client, const char *path, struct cache **ret_cache)
{
    return make(client, path, NULL, NULL, true, ret_cache);
}

void cache_free(struct cache *c)
{
    if (!c)
        return;
    if (c->client)
        reflector_stop(c);
    c->freed = true;
    loop_task_cancel(&c->announce);
    if (c->depth)
        return; /* the outermost callback ends it */
    if (c->on_free)
        c->on_free(c->on_free_ctx);
    map_done(&c->entries, entry_free_value);
    while (!list_empty(&c->indexes)) {
        struct index *ix = LIST_FIRST(&c->indexes, struct index, link);
        list_remove(&ix->link);
        map_done(&ix->buckets, mem_free);
        mem_free(ix);
    }
    while (!list_empty(&c->listeners))
        cache_unlisten(LIST_FIRST(&c->listeners, struct cache_listener, link));
    mem_free(c->path);
    mem_free(c->field_selector);
    mem_free(c->label_selector);
    mem_free(c);
}
