/* See in_place.h. */
#include "controlplane/store/backup/in_place.h"

#include "controlplane/store/backup/backup.h"
#include "controlplane/store/backup/in_place_objects.h"
#include "controlplane/store/backup/replica_records.h"
#include "controlplane/store/disk/format.h"
#include "controlplane/store/format.h"
#include "kube/object_restore/object.h"
#include "kube/volume/replicated.h"
#include "kube/volume/volume_backup.h"
#include "lib/base/limits.h"
#include "lib/release/version.h"

#define UNMERGED    REPLACE_AREA "u" /* as long as REPLACE_STAGED */
#define MACHINE     "/machine.keelson.dev/"
#define VOLUME_KEYS "/core/secrets/" REPLICATED_SECRET_NAMESPACE "/" REPLICATED_SECRET_PREFIX
#define KUBE_SYSTEM "/core/namespaces/kube-system"

enum { RECORD_HEAD = 6, PREFIX_BYTES = sizeof REPLACE_STAGED - 1, MIB = 1024 * 1024 };
enum { STEP_READ_BYTES = MIB };

static const struct kept {
    const char *prefix;
    bool never_restored; /* not into an empty store either */
} kept[] = {
    {IN_PLACE_DONE_KEY, true},
    {"!ca/", true}, /* the process `keys` has the current set */
    {"!console/", true},
    {"!", false},
    {"/certificates.k8s.io/certificatesigningrequests/", true},
    {"/certificates.k8s.io/clustertrustbundles/" RESTORE_SERVING_BUNDLES, true},
    {"/coordination.k8s.io/leases/kube-node-lease/", false},
    {"/coordination.k8s.io/leases/kube-system/", true},
    {"/core/nodes/", false},
    {"/core/secrets/kube-system/bootstrap-token-", true},
    {"/core/secrets/kube-system/" VOLUME_REPOSITORY_SECRET_PREFIX, false},
    {VOLUME_KEYS, false},
    {IN_PLACE_BACKUPS, false},
    {MACHINE "certificaterevocations/", false},
    {MACHINE "clientcertificates/", false},
    {MACHINE "keyrotations/", true},
    {MACHINE "members/", false},
    {MACHINE "nodeconfigurations/", false},
    {MACHINE "nodemachines/", true},
    /* A restored volume that has none gets a new one, with a port that is free now. */
    {REPLICA_RECORDS_KEY, false},
    {MACHINE "upgrades/", true},
    {MACHINE "volumejobs/", true},
    {MACHINE "volumerestores/", true},
    {"/resource.k8s.io/resourceslices/", false},
    {"/storage.k8s.io/csinodes/", false},
    {"/storage.k8s.io/volumeattachments/", false},
};

static struct json *take_current(struct in_place_merge *m, struct json *backup,
                                 struct json *current)
{
    (void)m;
    (void)backup;
    return current;
}

static struct json *prefer_current(struct in_place_merge *m, struct json *backup,
                                   struct json *current)
{
    in_place_follow_owners(m, current);
    return current ? current : backup;
}

enum {
    WITH_NEWER = 1, /* a second pass merges the objects that the backup lacks */
    FROZEN = 2,     /* it must not change between the merge and the commit */
};

/* Pods are first, because others stay only if a pod needs them. */
static const struct merged {
    const char *prefix;
    in_place_merge_fn *merge;
    unsigned flags;
    bool (*selects)(struct str key, struct str value); /* NULL: all; not with WITH_NEWER */
} merged[] = {
    {IN_PLACE_PODS, in_place_merge_pod, WITH_NEWER | FROZEN, NULL},
    {IN_PLACE_NAMESPACES, in_place_merge_namespace, WITH_NEWER, NULL},
    {IN_PLACE_CLAIMS, in_place_merge_claim, WITH_NEWER | FROZEN, NULL},
    {IN_PLACE_VOLUMES, in_place_merge_volume, WITH_NEWER | FROZEN, NULL},
    {"/resource.k8s.io/resourceclaims/", in_place_merge_resource_claim, WITH_NEWER | FROZEN, NULL},
    {"/apps/replicasets/", in_place_merge_replica_set, WITH_NEWER, NULL},
    {"/batch/jobs/", in_place_merge_job, WITH_NEWER, NULL},
    {IN_PLACE_CRON_JOBS, in_place_merge_cron_job, 0, NULL},
    {"/policy/poddisruptionbudgets/", in_place_merge_budget, 0, NULL},
    {"/core/endpoints/", in_place_merge_endpoints, WITH_NEWER, NULL},
    {"/discovery.k8s.io/endpointslices/", in_place_merge_endpoints, WITH_NEWER, NULL},
    {MACHINE "addressgroups/", take_current, 0, NULL},
    {"/coordination.k8s.io/leases/", prefer_current, 0, NULL},
    {"/core/configmaps/", take_current, FROZEN, in_place_is_ca_bundle},
    {"/core/secrets/", in_place_merge_token, FROZEN, in_place_may_be_token},
    {"/core/serviceaccounts/", in_place_merge_account, FROZEN, NULL},
};
#define MERGED_COUNT (sizeof merged / sizeof merged[0])
_Static_assert(MERGED_COUNT <= IN_PLACE_RESOURCES_MAX, "each may need a compare, and a delete");

static const struct kept *find_kept(struct str key)
{
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++)
        if (str_starts(key, str_of(kept[i].prefix)))
            return &kept[i];
    return NULL;
}

static const struct merged *find_merged(struct str key)
{
    for (size_t i = 0; i < MERGED_COUNT; i++)
        if (str_starts(key, str_of(merged[i].prefix)))
            return &merged[i];
    return NULL;
}

static struct str end_of(struct arena *a, const struct merged *row)
{
    const char *end = arena_printf(a, "%.*s0", (int)strlen(row->prefix) - 1, row->prefix);
    return str_of(end ? end : "");
}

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
    if (!format_allows(store_format(s), GATE_RESTORE_IN_PLACE))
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

struct str in_place_attempt(struct arena *a, struct str name)
{
    return prefixed(a, "2/", name);
}

void in_place_begin(struct store *s, struct arena *a, struct str name, struct str run,
                    struct in_place_ops *ret_ops)
{
    ret_ops->at[0] = in_place_discard();
    ret_ops->count = 1;
    put(ret_ops, STR(IN_PLACE_ATTEMPT_KEY), in_place_attempt(a, name));
    put(ret_ops, STR(REPLACE_STAGED IN_PLACE_DONE_KEY), name);
    if (run.n && run.n < BACKUP_RUN_TEXT && !store_get(s, STR(KUBE_SYSTEM)))
        put(ret_ops, STR(REPLACE_STAGED BACKUP_RESTORED_RUN_KEY), run);
}

/* NULL: the value is not restored. */
static const char *destination(struct store *s, struct str key, struct str value)
{
    const struct kept *k = find_kept(key);
    const struct merged *row = find_merged(key);
    if (str_starts(key, STR(VOLUME_KEYS)) && !store_get(s, key))
        return REPLACE_STAGED;
    if (k)
        return k->never_restored || store_get(s, STR(KUBE_SYSTEM)) ? NULL : REPLACE_STAGED;
    if (row && (!row->selects || row->selects(key, value)))
        return UNMERGED;
    return replace_is_in_area(key) ? NULL : REPLACE_STAGED;
}

bool in_place_take_record(struct str *rest, struct str *ret_key, struct str *ret_value)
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
        if (n == IN_PLACE_BATCH_VALUES || !in_place_take_record(&batch, &key, &value))
            return err_set(err, E_BAD_REQUEST, "expected up to %d complete values of a backup",
                           IN_PLACE_BATCH_VALUES);
        const int rc = check_record(key, value, err);
        if (rc < 0)
            return rc;
        const char *prefix = destination(s, key, value);
        if (!prefix)
            continue;
        if (str_starts(key, STR(REPLICA_RECORDS_KEY)))
            value = replica_records_forget_value(a, value);
        put(ret_ops, prefixed(a, prefix, key), value);
        bytes += key.n + value.n + STORE_KEY_COST;
    }
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : check_quota(s, bytes, err);
}

static struct json *decode(struct in_place_merge *m, const struct store_value *v)
{
    struct json *object = NULL;
    if (v && m->rc == 0) {
        const struct str text = store_value_text(v, m->arena);
        m->read_bytes += text.n;
        m->rc = text.p ? json_parse(m->arena, text, NULL, &object, m->err) : -E_NOMEM;
    }
    return object;
}

static const struct store_value *get(struct in_place_merge *m, const char *area, struct str key)
{
    key = prefixed(m->arena, area, key);
    return key.p ? store_snapshot_get(m->snapshot, key) : NULL;
}

struct json *in_place_current(struct in_place_merge *m, struct str key)
{
    return decode(m, store_snapshot_get(m->snapshot, key));
}

struct json *in_place_backup(struct in_place_merge *m, struct str key)
{
    if (find_kept(key))
        return in_place_current(m, key);
    const struct merged *row = find_merged(key);
    const struct store_value *v = get(m, UNMERGED, key);
    /* Among the staged values of such a resource are the results of an earlier merge. */
    return decode(m, v || (row && row->flags & WITH_NEWER) ? v : get(m, REPLACE_STAGED, key));
}

bool in_place_has_current_state(const struct in_place_merge *m)
{
    return store_snapshot_get(m->snapshot, STR(KUBE_SYSTEM));
}

struct step {
    struct in_place_merge *merge;
    const struct merged *row;
    struct in_place_ops *ops;
    size_t values, written_bytes;
    bool full;
};

static void merge_object(struct step *t, struct str key, const struct store_value *stored)
{
    struct in_place_merge *m = t->merge;
    struct json *result = decode(m, stored), *current = in_place_current(m, key);
    const struct str staged_key = prefixed(m->arena, REPLACE_STAGED, key);
    if (m->rc == 0 && (in_place_has_current_state(m) || t->row->merge == in_place_merge_volume))
        result = t->row->merge(m, result, current);
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_BODY_BYTES);
    if (result) {
        json_write(&text, result);
        t->written_bytes += buf_len(&text);
        put(t->ops, staged_key, arena_str(m->arena, buf_str(&text)));
    } else if (get(m, REPLACE_STAGED, key)) {
        t->ops->at[t->ops->count++] = (struct store_op){.is_delete = true, .key = staged_key};
    }
    if (text.failed || m->arena->failed || m->report_arena->failed)
        m->rc = err_set(m->err, E_NOMEM, "out of memory");
    else if (m->rc < 0)
        err_wrap(m->err, m->rc, "object " STR_FMT, STR_ARG(key));
}

static bool merge_value(void *ctx, struct store_value *v)
{
    struct step *t = ctx;
    struct in_place_merge *m = t->merge;
    const struct str key = store_value_key(v);
    if (m->pass % 2 == 0)
        merge_object(t, str_make(key.p + PREFIX_BYTES, key.n - PREFIX_BYTES), v);
    else if (!get(m, UNMERGED, key))
        merge_object(t, key, NULL);
    memcpy(m->next, key.p, key.n);
    m->next[key.n] = 0;
    m->next_size = key.n + 1;
    t->full = ++t->values >= IN_PLACE_BATCH_VALUES || t->written_bytes >= IN_PLACE_BATCH_BYTES ||
              m->read_bytes >= STEP_READ_BYTES;
    return m->rc == 0 && !t->full;
}

static void continue_pass(struct step *t)
{
    struct in_place_merge *m = t->merge;
    struct arena *a = m->arena;
    const struct str prefix = str_of(t->row->prefix), end = end_of(a, t->row);
    const char *area = m->pass % 2 ? "" : UNMERGED;
    const bool with_newer = t->row->flags & WITH_NEWER;
    if (with_newer && m->pass % 2 == 0 && !m->next_size)
        t->ops->at[t->ops->count++] = (struct store_op){.is_delete = true,
                                                        .key = prefixed(a, REPLACE_STAGED, prefix),
                                                        .end = prefixed(a, REPLACE_STAGED, end)};
    const struct str from =
        m->next_size ? arena_str(a, str_make(m->next, m->next_size)) : prefixed(a, area, prefix);
    const struct str to = prefixed(a, area, end);
    if (!a->failed)
        store_snapshot_range(m->snapshot, from, to, merge_value, t);
    if (!t->full) {
        m->pass += with_newer ? 1 : 2;
        m->next_size = 0;
    }
}

int in_place_merge(struct in_place_merge *m, struct arena *a, struct in_place_ops *ret_ops,
                   struct err *err)
{
    struct step t = {.merge = m, .ops = ret_ops};
    ret_ops->count = 0;
    if (!store_snapshot_get(m->snapshot, STR(UNMERGED KUBE_SYSTEM)))
        return err_set(err, E_BAD_REQUEST,
                       "no backup is staged: its values were not sent, or were discarded because "
                       "this restore was idle or another one has begun");
    if (m->pass / 2 == MERGED_COUNT)
        return 0;
    m->arena = a;
    m->err = err;
    m->read_bytes = 0;
    while (m->rc == 0 && !t.full && m->pass / 2 < MERGED_COUNT) {
        t.row = &merged[m->pass / 2];
        continue_pass(&t);
    }
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : m->rc < 0 ? m->rc : 1;
}

void in_place_merge_done(struct in_place_merge *m)
{
    store_snapshot_release(m->snapshot);
    map_done(&m->needed, NULL);
    map_done(&m->reported, NULL);
    m->snapshot = NULL;
}

size_t in_place_unchanged(const struct in_place_merge *m, struct arena *a,
                          struct store_compare ret_compares[IN_PLACE_RESOURCES_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < MERGED_COUNT; i++)
        if (merged[i].flags & FROZEN)
            ret_compares[count++] =
                (struct store_compare){.kind = STORE_COMPARE_RANGE,
                                       .key = str_of(merged[i].prefix),
                                       .end = end_of(a, &merged[i]),
                                       .revision = store_snapshot_revision(m->snapshot)};
    return count;
}

bool in_place_is_frozen(struct store *s, struct str key)
{
    const struct merged *row = replace_area_bytes(s) ? find_merged(key) : NULL;
    return row && row->flags & FROZEN && store_get(s, STR(IN_PLACE_FREEZE_KEY));
}

struct store_op in_place_commit(struct arena *a, int64_t revision)
{
    const char *text = arena_printf(a, "%lld", (long long)revision);
    for (size_t i = 0; text && i < sizeof kept / sizeof kept[0]; i++)
        text = arena_printf(a, "%s\n%s", text, kept[i].prefix);
    return (struct store_op){.key = STR(REPLACE_COMMIT), .value = str_of(text ? text : "")};
}
