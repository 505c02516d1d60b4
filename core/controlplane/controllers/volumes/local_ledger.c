/* See local_ledger.h. */
#include "controlplane/controllers/volumes/local_ledger.h"

#include "kube/volume/data_disks.h"
#include "kube/volume/deleted_volumes.h"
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
    struct sum *sum; /* NULL: the volume is on no node's disk */
    int64_t bytes;
    int64_t volume_bytes; /* of a promise */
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
    struct sum *sum = share ? share->sum : NULL;
    if (sum) {
        sum->bytes -= (uint64_t)share->bytes;
        if (--sum->shares == 0)
            mem_free(map_remove(&l->sums, str_of(sum->key)));
    }
    mem_free(share);
}

static int share_add(struct local_ledger *l, struct map *shares, const char *name,
                     const struct local_promise *what)
{
    char key[KEY_BYTES];
    const size_t size = strlen(what->volume) + 1;
    const bool on_disk = what->node[0] && format_key(key, what->node, what->disk_id);
    struct share *share = mem_zalloc(sizeof *share + size);
    if (!share || (on_disk && !(share->sum = sum_of(l, key)))) {
        mem_free(share);
        return -E_NOMEM;
    }
    share->bytes = what->bytes;
    share->volume_bytes = what->volume_bytes;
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

static void end_promise_if_kept(struct local_ledger *l, const char *name, const struct json *volume)
{
    char claim[KEY_BYTES];
    if (!str_format(claim, sizeof claim, "%s/%s", json_path_cstr(volume, "spec.claimRef.namespace"),
                    json_path_cstr(volume, "spec.claimRef.name")))
        return;
    const struct share *promise = map_get(&l->promises, str_of(claim));
    if (promise && cstr_eq(promise->volume, name) &&
        storage_volume_size(volume) >= promise->volume_bytes)
        local_ledger_withdraw(l, claim);
}

static bool add_volume(void *ledger, struct object *o)
{
    struct local_ledger *l = ledger;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volume = map_has(&l->volumes, str_of(o->name)) ? NULL : object_read(o, &a);
    const struct local_promise stored = {.node = storage_node_of_volume(volume),
                                         .volume = "",
                                         .disk_id = storage_disk_id_of_volume(volume),
                                         .bytes = storage_volume_size(volume)};
    if (volume && share_add(l, &l->volumes, o->name, &stored) == 0)
        end_promise_if_kept(l, o->name, volume);
    return true;
}

bool local_ledger_update(struct local_ledger *l, struct object *old, struct object *new)
{
    const struct str name = str_of((new ? new : old)->name);
    struct share *before = map_remove(&l->volumes, name);
    if (new)
        add_volume(l, new);
    const struct share *now = map_get(&l->volumes, name);
    const bool freed =
        before && before->sum && (!now || now->sum != before->sum || now->bytes < before->bytes);
    share_free(l, before);
    return freed;
}

int local_ledger_complete(struct local_ledger *l, const struct cache *volumes)
{
    if (l->volumes.count < cache_count(volumes))
        cache_each(volumes, add_volume, l);
    return l->volumes.count < cache_count(volumes) ? -E_NOMEM : 0;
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
    local_ledger_withdraw(l, promise->claim);
    return share_add(l, &l->promises, promise->claim, promise);
}

bool local_ledger_withdraw(struct local_ledger *l, const char *claim)
{
    struct share *promise = map_remove(&l->promises, str_of(claim));
    const bool found = promise != NULL;
    share_free(l, promise);
    return found;
}

void local_ledger_done(struct local_ledger *l)
{
    map_done(&l->promises, mem_free);
    map_done(&l->volumes, mem_free);
    map_done(&l->sums, mem_free);
}
