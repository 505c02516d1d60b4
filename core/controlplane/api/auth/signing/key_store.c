/* See key_store.h. */
#include "controlplane/api/auth/signing/key_store.h"

#include "controlplane/store/format.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

#define OLD_END  "!account-keys0"
#define OLD_MARK "published: " KEY_STORE_KEY "\n"

enum { DELETES_PER_WRITE = 16 };

struct old_entries {
    struct store *store;
    struct key_set *set;
    struct store_op *ops;
    size_t count;
    int rc;
};

int64_t key_store_revision(struct store *store)
{
    const struct store_value *v = store_get(store, STR(KEY_STORE_KEY));
    return v ? v->mod_revision : 0;
}

const struct raft_members *key_store_members(struct store *store)
{
    struct store_stats stats;
    store_stats(store, &stats);
    return stats.etcd.used ? NULL : store_members(store);
}

static int each_old_entry(struct old_entries *e, bool (*fn)(void *ctx, struct store_value *v))
{
    struct store_snapshot *snap;
    int rc = store_snapshot_take(e->store, &snap);
    if (rc < 0)
        return rc;
    store_snapshot_range(snap, STR(KEY_STORE_OLD_PREFIX), STR(OLD_END), fn, e);
    store_snapshot_release(snap);
    return e->rc;
}

static uint64_t member_of(const struct store_value *v)
{
    const size_t prefix = sizeof KEY_STORE_OLD_PREFIX - 1;
    struct str key = store_value_key(v);
    uint8_t bytes[sizeof(uint64_t)];
    uint64_t id = 0;
    if (hex_decode(bytes, sizeof bytes, str_make(key.p + prefix, key.n - prefix)) < 0)
        return 0;
    for (size_t i = 0; i < sizeof bytes; i++)
        id = id << 8 | bytes[i];
    return id;
}

static bool is_marked(const struct store_value *v)
{
    return str_starts(store_value_bytes(v), STR(OLD_MARK));
}

static bool is_obsolete(struct store *store, const struct store_value *v)
{
    const struct raft_members *members = key_store_members(store);
    return format_allows(store_format(store), GATE_SHARED_SIGNING_KEYS) ||
           (members && !raft_members_find(members, member_of(v)));
}

static bool import_entry(void *ctx, struct store_value *v)
{
    struct old_entries *e = ctx;
    struct str rest = is_marked(v) ? STR("") : store_value_bytes(v);
    struct signing_key key;
    int rc;
    while (e->rc == 0 && (rc = signing_key_next_pem(&rest, &key)) != -E_NOT_FOUND) {
        if (rc == -E_NOMEM) {
            e->rc = rc;
        } else if (rc < 0) {
            log_warn("skipping a malformed key in " STR_FMT, STR_ARG(store_value_key(v)));
        } else if (!key_set_find(e->set, str_of(key.id))) {
            key.member = member_of(v);
            key.generation = e->set->generation;
            key.expires_s = INT64_MAX;
            e->rc = key_set_add(e->set, &key);
        }
    }
    return e->rc == 0;
}

int key_store_load(struct store *store, struct key_set *s)
{
    struct old_entries e = {.store = store, .set = s};
    const struct store_value *v = store_get(store, STR(KEY_STORE_KEY));
    int rc = v ? key_set_parse(s, store_value_bytes(v)) : 0;
    return rc < 0 ? rc : each_old_entry(&e, import_entry);
}

static bool count_old_member(void *ctx, struct store_value *v)
{
    struct old_entries *e = ctx;
    e->count += !is_marked(v) && !is_obsolete(e->store, v);
    return true;
}

bool key_store_has_old_members(struct store *store)
{
    struct old_entries e = {.store = store};
    return each_old_entry(&e, count_old_member) < 0 || e.count;
}

/* The rest are deleted by the next write, which this one triggers. */
static bool delete_obsolete(void *ctx, struct store_value *v)
{
    struct old_entries *e = ctx;
    if (is_obsolete(e->store, v))
        e->ops[e->count++] = (struct store_op){.is_delete = true, .key = store_value_key(v)};
    return e->count < DELETES_PER_WRITE;
}

static void put_if_changed(struct old_entries *e, struct str key, struct str value)
{
    const struct store_value *v = store_get(e->store, key);
    if (!v || !str_eq(store_value_bytes(v), value))
        e->ops[e->count++] = (struct store_op){.key = key, .value = value};
}

int key_store_save(struct store *store, const struct key_set *s, struct str own_pem,
                   store_done_fn *done, void *ctx)
{
    struct store_op ops[DELETES_PER_WRITE + 2];
    struct old_entries e = {.store = store, .ops = ops};
    char own_key[sizeof KEY_STORE_OLD_PREFIX + 16];
    CLEANUP_BUF struct buf text, own_entry;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    buf_init(&own_entry, LIMIT_OBJECT_BYTES);
    buf_puts(&own_entry, OLD_MARK);
    buf_append_str(&own_entry, own_pem);
    STR_MUST_FORMAT(own_key, sizeof own_key, KEY_STORE_OLD_PREFIX "%016llx",
                    (unsigned long long)store_id(store));
    int rc = own_entry.failed ? -E_NOMEM : key_set_write(s, &text);
    if (rc == 0 && store_leading(store))
        rc = each_old_entry(&e, delete_obsolete);
    if (rc < 0)
        return rc;
    put_if_changed(&e, STR(KEY_STORE_KEY), buf_str(&text));
    if (!format_allows(store_format(store), GATE_SHARED_SIGNING_KEYS))
        put_if_changed(&e, str_of(own_key), buf_str(&own_entry));
    if (!e.count)
        return 0;
    const struct store_compare unchanged = {.kind = STORE_COMPARE_MOD_REVISION,
                                            .key = STR(KEY_STORE_KEY),
                                            .revision = key_store_revision(store)};
    rc = store_txn(store, &unchanged, 1, ops, e.count, done, ctx);
    return rc < 0 ? rc : 1;
}
