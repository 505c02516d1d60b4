/* Snapshots for readers, and the bound on the memory that they keep alive. See store.h. */
#include "controlplane/store/store_int.h"
#include "lib/base/buf.h"

enum { HELD_SHARE = 2 /* of the quota */ };

struct store_snapshot {
    uint32_t refs;
    int64_t revision;
    struct tree_node *root;
    bool partial, expired;
    /* While it is held: */
    struct store *store;
    struct list link;
    struct store_watch *watch;
    struct buf old_values; /* pointers to those that the store has replaced or deleted since */
    uint64_t old_bytes;
};

int store_snapshot_take(struct store *s, struct store_snapshot **ret_snap)
{
    struct store_snapshot *snap = mem_alloc(sizeof(*snap));
    if (!snap)
        return -E_NOMEM;
    *snap = (struct store_snapshot){.refs = 1, .revision = s->revision, .root = tree_ref(s->root)};
    *ret_snap = snap;
    return 0;
}

/* Undoes the first change of each key after revision `at`. */
static int take_back(const struct history *h, struct str prefix, int64_t at,
                     struct tree_node **root)
{
    int rc = tree_keep_prefix(root, prefix);
    const struct store_event *e = history_at(h, history_find(h, prefix, at));
    for (; rc == 0 && e; e = history_after(h, e)) {
        const struct str key = store_event_key(e);
        struct store_value *old = NULL;
        if (!str_starts(key, prefix) || (e->previous && e->previous->mod_revision > at))
            continue;
        const struct store_value *now = e->previous ? NULL : tree_get(*root, key);
        if (e->previous)
            rc = tree_put(root, e->previous, &old);
        else if (now && now->mod_revision > at)
            rc = tree_delete(root, key, &old);
        store_value_unref(old);
    }
    return rc;
}

int store_snapshot_take_at(struct store *s, struct str prefix, int64_t revision,
                           struct store_snapshot **ret_snap)
{
    struct store_snapshot *snap;
    if (revision < s->history.aged || revision < store_compacted_under(s, prefix))
        return -E_EXPIRED;
    if (revision > s->revision)
        return -E_BAD_REQUEST;
    int rc = store_snapshot_take(s, &snap);
    if (rc == 0 && (rc = take_back(&s->history, prefix, revision, &snap->root)) < 0)
        store_snapshot_release(snap);
    if (rc < 0)
        return rc;
    snap->revision = revision;
    *ret_snap = snap;
    return 0;
}

int store_snapshot_part(struct store_snapshot *snap, const struct map *keys,
                        struct store_snapshot **ret_part)
{
    struct store_snapshot *part = mem_alloc(sizeof(*part));
    struct map_iter it;
    struct str key;
    void *unused;
    if (!part)
        return -E_NOMEM;
    *part = (struct store_snapshot){.refs = 1, .revision = snap->revision, .partial = true};
    for (map_iter_init(keys, &it); map_iter_next(keys, &it, &key, &unused);) {
        struct store_value *v = tree_get(snap->root, key), *old = NULL;
        if (v && tree_put(&part->root, v, &old) < 0) {
            store_snapshot_release(part);
            return -E_NOMEM;
        }
    }
    *ret_part = part;
    return 0;
}

static void expire(struct store_snapshot *snap)
{
    if (snap->store) {
        struct store_value *v;
        for (size_t at = 0; at < buf_len(&snap->old_values); at += sizeof v) {
            memcpy(&v, buf_str(&snap->old_values).p + at, sizeof v);
            value_set_remove(&snap->store->held_values, v);
        }
        buf_done(&snap->old_values);
        store_watch_free(snap->watch);
        list_remove(&snap->link);
    }
    tree_unref(snap->root);
    snap->root = NULL;
    snap->store = NULL;
    snap->expired = true;
}

static struct store_snapshot *largest_held(struct store *s)
{
    struct store_snapshot *snap, *largest = NULL;
    LIST_EACH (snap, &s->held_snapshots, link)
        if (!largest || snap->old_bytes > largest->old_bytes)
            largest = snap;
    return largest;
}

static void on_change(void *ctx, const struct store_event *e)
{
    struct store_snapshot *snap = ctx;
    struct store *s = snap->store;
    struct store_value *v = e->previous;
    if (!v || v->mod_revision > snap->revision ||
        (snap->partial && !tree_get(snap->root, store_value_key(v))))
        return;
    if (!buf_reserve(&snap->old_values, sizeof v) || value_set_add(&s->held_values, v) < 0) {
        expire(snap);
        return;
    }
    buf_append(&snap->old_values, &v, sizeof v);
    snap->old_bytes += store_value_quota_bytes(v);
    while (s->o.quota_bytes && s->held_values.bytes > s->o.quota_bytes / HELD_SHARE)
        expire(largest_held(s));
}

void store_snapshot_hold(struct store *s, struct store_snapshot *snap, struct str prefix)
{
    if (snap->store || snap->expired)
        return;
    snap->store = s;
    list_push_back(&s->held_snapshots, &snap->link);
    buf_init(&snap->old_values, SIZE_MAX / 2);
    if (tree_keep_prefix(&snap->root, prefix) < 0 ||
        (snap->root &&
         store_watch_new(s, prefix, snap->revision, on_change, snap, &snap->watch) < 0))
        expire(snap);
}

bool store_snapshot_expired(const struct store_snapshot *snap)
{
    return snap->expired;
}

struct store_snapshot *store_snapshot_ref(struct store_snapshot *snap)
{
    snap->refs++;
    return snap;
}

void store_snapshot_release(struct store_snapshot *snap)
{
    if (!snap)
        return;
    ASSERT(snap->refs > 0);
    if (--snap->refs > 0)
        return;
    expire(snap);
    mem_free(snap);
}

int64_t store_snapshot_revision(const struct store_snapshot *snap)
{
    return snap->revision;
}

struct store_value *store_snapshot_get(struct store_snapshot *snap, struct str key)
{
    return tree_get(snap->root, key);
}

void store_snapshot_range(struct store_snapshot *snap, struct str from, struct str to,
                          bool (*fn)(void *ctx, struct store_value *v), void *ctx)
{
    tree_range(snap->root, from, to, fn, ctx);
}

uint64_t store_snapshot_count(struct store_snapshot *snap, struct str from, struct str to)
{
    uint64_t end = to.n ? tree_rank(snap->root, to) : tree_total(snap->root);
    uint64_t begin = tree_rank(snap->root, from);
    return end > begin ? end - begin : 0;
}
