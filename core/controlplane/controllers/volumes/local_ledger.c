/* See local_ledger.h. */
#include "controlplane/controllers/volumes/local_ledger.h"

#include "kube/volume/data_disks.h"
#include "kube/volume/deleted_volumes.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"

enum { KEY_BYTES = 1024 };

struct sum {
    uint64_t bytes; /* wraps around, so that a share can always be taken out again */
    size_t shares;
    char key[];
};

/* A volume's or a promise's part of a sum. */
struct share {
    struct share *next; /* of the other copy */
    struct sum *sum;    /* NULL: the volume is on no node's disk */
    int64_t bytes;
    int64_t volume_bytes, port; /* of a promise */
    char volume[];
};

static bool format_key(char key[KEY_BYTES], const char *node, struct str disk_id)
{
    return str_format(key, KEY_BYTES, "%s/" STR_FMT, node, STR_ARG(disk_id));
}

/* NULL: out of memory. */
static struct sum *sum_of(struct local_ledger *l, const char *key)
{
    const size_t size = strlen(key) + 1;
    struct sum *sum = map_get(&l->sums, str_of(key));
    if (sum)
        return sum;
    sum = mem_zalloc(sizeof *sum + size);
    if (!sum || map_set(&l->sums, str_of(key), sum, NULL) < 0) {
        mem_free(sum);
        return NULL;
    }
    memcpy(sum->key, key, size);
    return sum;
}

static void share_free(struct local_ledger *l, struct share *share)
{
    for (struct share *next; share; share = next) {
        struct sum *sum = share->sum;
        if (sum) {
            sum->bytes -= (uint64_t)share->bytes;
            if (--sum->shares == 0)
                mem_free(map_remove(&l->sums, str_of(sum->key)));
        }
        next = share->next;
        mem_free(share);
    }
}

/* On failure, the name has no share at all. */
static int share_add(struct local_ledger *l, struct map *shares, const char *name,
                     const struct local_promise *what)
{
    char key[KEY_BYTES];
    const size_t size = strlen(what->volume) + 1;
    const bool on_disk = what->node[0] && format_key(key, what->node, what->disk_id);
    struct share *others = map_remove(shares, str_of(name));
    struct share *share = mem_zalloc(sizeof *share + size);
    if (!share || (on_disk && !(share->sum = sum_of(l, key)))) {
        mem_free(share);
        share_free(l, others);
        return -E_NOMEM;
    }
    share->next = others;
    share->bytes = what->bytes;
    share->volume_bytes = what->volume_bytes;
    share->port = what->port;
    memcpy(share->volume, what->volume, size);
    if (share->sum) {
        share->sum->bytes += (uint64_t)share->bytes;
        share->sum->shares++;
    }
    const int rc = map_set(shares, str_of(name), share, NULL);
    if (rc < 0)
        share_free(l, share);
    return rc;
}

static int64_t bytes_in(const struct share *shares, const struct sum *sum)
{
    while (shares && shares->sum != sum)
        shares = shares->next;
    return shares ? shares->bytes : 0;
}

static void end_promise_if_kept(struct local_ledger *l, const char *namespace, const char *name,
                                const char *volume, const struct share *stored)
{
    char claim[KEY_BYTES];
    if (!str_format(claim, sizeof claim, "%s/%s", namespace, name))
        return;
    for (const struct share *p = map_get(&l->promises, str_of(claim)); p; p = p->next)
        if (!cstr_eq(p->volume, volume) || bytes_in(stored, p->sum) < p->volume_bytes)
            return;
    local_ledger_withdraw(l, claim);
}

static bool add_volume(void *ledger, struct object *o)
{
    struct local_ledger *l = ledger;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume = map_has(&l->volumes, str_of(o->name)) ? NULL : object_read(o, &a);
    const struct local_promise stored = {
        .node = storage_is_replicated(volume) ? "" : storage_node_of_volume(volume),
        .volume = "",
        .disk_id = storage_disk_id_of_volume(volume),
        .bytes = storage_volume_size(volume)};
    if (volume && share_add(l, &l->volumes, o->name, &stored) == 0)
        end_promise_if_kept(l, json_path_cstr(volume, "spec.claimRef.namespace"),
                            json_path_cstr(volume, "spec.claimRef.name"), o->name,
                            map_get(&l->volumes, str_of(o->name)));
    return true;
}

static bool add_record(void *ledger, struct object *o)
{
    struct local_ledger *l = ledger;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *record = map_has(&l->records, str_of(o->name)) ? NULL : object_read(o, &a);
    for (const struct json *c = json_first(json_path(record, "spec.copies")); c; c = c->next) {
        const int64_t bytes = replicated_taken_bytes(record, json_path_str(c, "node"));
        const struct local_promise stored = {.node = bytes ? json_path_cstr(c, "node") : "",
                                             .volume = "",
                                             .disk_id = json_path_str(c, "diskID"),
                                             .bytes = bytes};
        if (share_add(l, &l->records, o->name, &stored) < 0)
            return true;
    }
    const struct share *stored = record ? map_get(&l->records, str_of(o->name)) : NULL;
    if (stored) {
        end_promise_if_kept(l, json_path_cstr(record, "spec.claim.namespace"),
                            json_path_cstr(record, "spec.claim.name"), o->name, stored);
        end_promise_if_kept(l, "", o->name, o->name, stored);
    }
    return true;
}

static bool update(struct local_ledger *l, struct map *shares, bool (*add)(void *, struct object *),
                   struct object *old, struct object *new)
{
    const struct str name = str_of((new ? new : old)->name);
    struct share *before = map_remove(shares, name);
    bool freed = false;
    if (new)
        add(l, new);
    for (const struct share *s = before; s; s = s->next)
        freed |= s->sum && bytes_in(map_get(shares, name), s->sum) < s->bytes;
    share_free(l, before);
    return freed;
}

bool local_ledger_update(struct local_ledger *l, struct object *old, struct object *new)
{
    return update(l, &l->volumes, add_volume, old, new);
}

bool local_ledger_update_record(struct local_ledger *l, struct object *old, struct object *new)
{
    return update(l, &l->records, add_record, old, new);
}

int local_ledger_complete(struct local_ledger *l, const struct cache *volumes,
                          const struct cache *records)
{
    if (l->volumes.count < cache_count(volumes))
        cache_each(volumes, add_volume, l);
    if (l->records.count < cache_count(records))
        cache_each(records, add_record, l);
    return l->volumes.count < cache_count(volumes) || l->records.count < cache_count(records)
               ? -E_NOMEM
               : 0;
}

int64_t local_ledger_given(const struct local_ledger *l, const char *node, struct str disk_id)
{
    char key[KEY_BYTES];
    const struct sum *sum = format_key(key, node, disk_id) ? map_get(&l->sums, str_of(key)) : NULL;
    if (!sum)
        return 0;
    return sum->bytes < INT64_MAX ? (int64_t)sum->bytes : INT64_MAX;
}

int local_ledger_promise(struct local_ledger *l, const struct local_promise *promise)
{
    return share_add(l, &l->promises, promise->claim, promise);
}

bool local_ledger_withdraw(struct local_ledger *l, const char *claim)
{
    struct share *promise = map_remove(&l->promises, str_of(claim));
    const bool found = promise != NULL;
    share_free(l, promise);
    return found;
}

bool local_ledger_promises_node(const struct local_ledger *l, const char *claim, const char *node)
{
    const size_t n = strlen(node);
    for (const struct share *p = map_get(&l->promises, str_of(claim)); p; p = p->next)
        if (p->sum && strncmp(p->sum->key, node, n) == 0 && p->sum->key[n] == '/')
            return true;
    return false;
}

bool local_ledger_promises_port(const struct local_ledger *l, int64_t port)
{
    struct map_iter it;
    void *promise;
    for (map_iter_init(&l->promises, &it); map_iter_next(&l->promises, &it, NULL, &promise);)
        if (((const struct share *)promise)->port == port)
            return true;
    return false;
}

static void free_shares(void *shares)
{
    for (struct share *share = shares, *next; share; share = next) {
        next = share->next;
        mem_free(share);
    }
}

void local_ledger_done(struct local_ledger *l)
{
    map_done(&l->promises, free_shares);
    map_done(&l->volumes, free_shares);
    map_done(&l->records, free_shares);
    map_done(&l->sums, mem_free);
}
