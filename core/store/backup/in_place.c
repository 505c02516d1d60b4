/* See in_place.h. */
#include "store/backup/in_place.h"

#include "base/limits.h"
#include "release/version.h"
#include "store/backup/in_place_objects.h"
#include "store/disk/format.h"
#include "store/format.h"

#define UNMERGED    REPLACE_AREA "u" /* as long as REPLACE_STAGED */
#define MACHINE     "/machine.keelson.dev/"
#define PODS        "/core/pods/"
#define KUBE_SYSTEM "/core/namespaces/kube-system"

enum { RECORD_HEAD = 6, PREFIX_BYTES = sizeof REPLACE_STAGED - 1, MIB = 1024 * 1024 };

static const struct kept {
    const char *prefix;
    bool never_restored; /* not into an empty store either */
} kept[] = {
    {IN_PLACE_DONE_KEY, true},
    {"!ca/", true}, /* the process `keys` has the current set */
    {"!console/", true},
    {"!", false},
    {"/certificates.k8s.io/certificatesigningrequests/", true},
    {"/coordination.k8s.io/leases/kube-node-lease/", false},
    {"/coordination.k8s.io/leases/kube-system/", true},
    {"/core/nodes/", false},
    {"/core/secrets/kube-system/bootstrap-token-", true},
    {IN_PLACE_BACKUPS, false},
    {MACHINE "certificaterevocations/", false},
    {MACHINE "clientcertificates/", false},
    {MACHINE "keyrotations/", true},
    {MACHINE "members/", false},
    {MACHINE "nodeconfigurations/", false},
    {MACHINE "nodemachines/", true},
    {MACHINE "upgrades/", true},
    {"/resource.k8s.io/resourceslices/", false},
    {"/storage.k8s.io/csinodes/", false},
    {"/storage.k8s.io/volumeattachments/", false},
};

/* Each resource takes two passes: the backup's objects, then those that only the store has. */
static const struct merged {
    const char *prefix, *end;
    in_place_merge_fn *merge;
} merged[] = {
    {IN_PLACE_VOLUMES, IN_PLACE_VOLUMES_END, in_place_merge_volume},
    {PODS, "/core/pods0", in_place_merge_pod},
};

static struct str prefixed(struct arena *a, const char *prefix, struct str key)
{
    return arena_join(a, (struct str[]){str_of(prefix), key}, 2);
}

static void put(struct in_place_ops *ops, struct str key, struct str value)
{
    ASSERT(ops->count < IN_PLACE_OPS_MAX);
    ops->at[ops->count++] = (struct store_op){.key = key, .value = value};
}

void in_place_batch_append(struct buf *batch, struct str key, struct str value)
{
    char head[RECORD_HEAD];
    put_u16(head, (uint16_t)key.n);
    put_u32(head + 2, (uint32_t)value.n);
    buf_append(batch, head, sizeof head);
    buf_append_str(batch, key);
    buf_append_str(batch, value);
}

int in_place_check(struct store *s, struct arena *a, struct str cluster, struct err *err)
{
    const struct store_value *v = store_get(s, STR(KUBE_SYSTEM));
    struct json *namespace;
    if (!v)
        return 0;
    if (store_format(s) < REPLACE_FORMAT)
        return err_set(err, E_CONFLICT,
                       "a restore in place requires that all control plane nodes are confirmed on "
                       "this release: finish the upgrade, or restore into a new cluster");
    const int rc = json_parse(a, store_value_bytes(v), NULL, &namespace, err);
    if (rc == 0 && !str_eq(json_path_str(namespace, "metadata.uid"), cluster))
        return err_set(err, E_INVALID,
                       "the backup is of another cluster: restore it into a new one, or take "
                       "objects from it with `keelson objects restore --other-cluster`");
    return rc;
}

struct store_op in_place_discard(void)
{
    return (struct store_op){
        .is_delete = true, .key = STR(REPLACE_AREA), .end = STR(REPLACE_AREA_END)};
}

void in_place_begin(struct str name, struct in_place_ops *ret_ops)
{
    ret_ops->at[0] = in_place_discard();
    ret_ops->count = 1;
    put(ret_ops, STR(IN_PLACE_ATTEMPT_KEY), name);
    put(ret_ops, STR(REPLACE_STAGED IN_PLACE_DONE_KEY), name);
}

/* NULL: the value is not restored. */
static const char *destination(struct store *s, struct str key)
{
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++)
        if (str_starts(key, str_of(kept[i].prefix)))
            return kept[i].never_restored || store_get(s, STR(KUBE_SYSTEM)) ? NULL : REPLACE_STAGED;
    for (size_t i = 0; i < sizeof merged / sizeof merged[0]; i++)
        if (str_starts(key, str_of(merged[i].prefix)))
            return UNMERGED;
    return replace_is_in_area(key) ? NULL : REPLACE_STAGED;
}

static bool take_record(struct str *rest, struct str *ret_key, struct str *ret_value)
{
    if (rest->n < RECORD_HEAD)
        return false;
    const size_t key_size = get_u16(rest->p), size = get_u32(rest->p + 2);
    const size_t left = rest->n - RECORD_HEAD;
    if (!key_size || key_size > left || size > left - key_size)
        return false;
    *ret_key = str_make(rest->p + RECORD_HEAD, key_size);
    *ret_value = str_make(ret_key->p + key_size, size);
    *rest = str_make(ret_value->p + size, left - key_size - size);
    return true;
}

static int check_record(struct str key, struct str value, struct err *err)
{
    int64_t format;
    if (key.n > STORE_KEY_MAX - PREFIX_BYTES)
        return err_set(err, E_LIMIT,
                       "the backup has a key of more than %d bytes: restore it into a new cluster",
                       STORE_KEY_MAX - PREFIX_BYTES);
    if (str_is(key, STORE_FORMAT_KEY) &&
        (str_to_i64(value, &format) < 0 || format > RELEASE_FORMAT_READS_MAX))
        return err_set(err, E_UNSUPPORTED, "the backup is of a newer release: upgrade first");
    return 0;
}

/* A cluster may fill a quarter more than its quota (store_options.quota_bytes). */
static int check_quota(struct store *s, uint64_t more_bytes, struct err *err)
{
    struct store_stats stats;
    store_stats(s, &stats);
    if (!stats.quota_bytes || replace_area_bytes(s) + more_bytes <= stats.quota_bytes / 4 * 5)
        return 0;
    return err_set(err, E_QUOTA, "the backup exceeds the quota of %.1f MiB: raise store.quota",
                   (double)stats.quota_bytes / MIB);
}

int in_place_stage(struct store *s, struct arena *a, struct str batch, struct in_place_ops *ret_ops,
                   struct err *err)
{
    struct str key, value;
    uint64_t bytes = 0;
    ret_ops->count = 0;
    for (size_t n = 0; batch.n; n++) {
        if (n == IN_PLACE_BATCH_VALUES || !take_record(&batch, &key, &value))
            return err_set(err, E_BAD_REQUEST, "expected up to %d complete values of a backup",
                           IN_PLACE_BATCH_VALUES);
        const int rc = check_record(key, value, err);
        if (rc < 0)
            return rc;
        const char *prefix = destination(s, key);
        if (!prefix)
            continue;
        put(ret_ops, prefixed(a, prefix, key), value);
        bytes += key.n + value.n + STORE_KEY_COST;
    }
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : check_quota(s, bytes, err);
}

struct step {
    struct in_place_merge *merge;
    struct arena *arena;
    struct in_place_ops *ops;
    struct err *err;
    size_t values, bytes;
    bool full;
    int rc;
};

static struct json *decode(struct step *t, const struct store_value *v)
{
    struct json *object = NULL;
    if (v && t->rc == 0) {
        const struct str text = store_value_text(v, t->arena);
        t->bytes += text.n;
        t->rc = text.p ? json_parse(t->arena, text, NULL, &object, t->err) : -E_NOMEM;
    }
    return object;
}

static void merge_object(struct step *t, struct str key, const struct store_value *stored)
{
    struct in_place_merge *m = t->merge;
    struct json *backup = decode(t, stored);
    struct json *current = decode(t, store_snapshot_get(m->snapshot, key));
    const struct json *result =
        t->rc == 0 ? merged[m->pass / 2].merge(m, t->arena, backup, current) : NULL;
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    if (result) {
        json_write(&text, result);
        put(t->ops, prefixed(t->arena, REPLACE_STAGED, key), arena_str(t->arena, buf_str(&text)));
    }
    if (text.failed || t->arena->failed || m->report_arena->failed)
        t->rc = err_set(t->err, E_NOMEM, "out of memory");
    else if (t->rc < 0)
        err_wrap(t->err, t->rc, "object " STR_FMT, STR_ARG(key));
}

static bool merge_value(void *ctx, struct store_value *v)
{
    struct step *t = ctx;
    struct in_place_merge *m = t->merge;
    const struct str key = store_value_key(v);
    if (m->pass % 2 == 0)
        merge_object(t, str_make(key.p + PREFIX_BYTES, key.n - PREFIX_BYTES), v);
    else if (!store_snapshot_get(m->snapshot, prefixed(t->arena, UNMERGED, key)))
        merge_object(t, key, NULL);
    memcpy(m->next, key.p, key.n);
    m->next[key.n] = 0;
    m->next_size = key.n + 1;
    t->full = ++t->values == IN_PLACE_BATCH_VALUES || t->bytes >= IN_PLACE_BATCH_BYTES;
    return t->rc == 0 && !t->full;
}

int in_place_merge(struct in_place_merge *m, struct arena *a, struct in_place_ops *ret_ops,
                   struct err *err)
{
    struct step t = {.merge = m, .arena = a, .ops = ret_ops, .err = err};
    ret_ops->count = 0;
    if (!store_snapshot_get(m->snapshot, STR(REPLACE_STAGED KUBE_SYSTEM)))
        return err_set(err, E_BAD_REQUEST,
                       "no backup is staged: its values were not sent, or were discarded because "
                       "this restore was idle or another one has begun");
    if (m->pass / 2 == sizeof merged / sizeof merged[0])
        return 0;
    const struct str prefix = str_of(merged[m->pass / 2].prefix);
    const struct str end = str_of(merged[m->pass / 2].end);
    const char *area = m->pass % 2 ? "" : UNMERGED;
    if (m->pass % 2 == 0 && !m->next_size)
        ret_ops->at[ret_ops->count++] =
            (struct store_op){.is_delete = true,
                              .key = prefixed(a, REPLACE_STAGED, prefix),
                              .end = prefixed(a, REPLACE_STAGED, end)};
    const struct str from =
        m->next_size ? arena_str(a, str_make(m->next, m->next_size)) : prefixed(a, area, prefix);
    const struct str to = prefixed(a, area, end);
    if (!a->failed)
        store_snapshot_range(m->snapshot, from, to, merge_value, &t);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!t.full) {
        m->pass++;
        m->next_size = 0;
    }
    return t.rc < 0 ? t.rc : 1;
}

struct store_op in_place_commit(struct arena *a, int64_t revision)
{
    const char *text = arena_printf(a, "%lld", (long long)revision);
    for (size_t i = 0; text && i < sizeof kept / sizeof kept[0]; i++)
        text = arena_printf(a, "%s\n%s", text, kept[i].prefix);
    return (struct store_op){.key = STR(REPLACE_COMMIT), .value = str_of(text ? text : "")};
}
