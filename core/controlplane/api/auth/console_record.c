/* See console_record.h. */
#include "controlplane/api/auth/console_record.h"

#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/net/holder.h"
#include "lib/net/octets.h"
#include "lib/port/crypto.h"

#define PREFIX     "!console/"
#define PREFIX_END "!console0"

enum {
    EXPIRY_AT = 1,
    OWNER_AT = EXPIRY_AT + 8,
    HEADER_BYTES = OWNER_AT + SHA256_BYTES,
    LABEL_AT = HEADER_BYTES + 2,
    /* A record with more time left than this was written by a clock that was ahead. */
    REMAINING_MAX_S = (CONSOLE_SESSION_HOURS + 1) * 3600,
    BROWSER_REMAINING_MAX_S = (24 * CONSOLE_BROWSER_DAYS + 1) * 3600,
};

static const uint8_t nonce[AEAD_NONCE_BYTES] = {0};

struct str console_record_id(struct str key)
{
    ASSERT(str_starts(key, STR(PREFIX)));
    return str_make(key.p + strlen(PREFIX), key.n - strlen(PREFIX));
}

int console_record_key_of_id(struct arena *a, struct str id, struct str *ret_key)
{
    const char *key = arena_printf(a, PREFIX STR_FMT, STR_ARG(id));
    if (!key)
        return -E_NOMEM;
    *ret_key = str_of(key);
    return 0;
}

int console_record_key(struct arena *a, struct str secret, struct str *ret_key)
{
    uint8_t digest[SHA256_BYTES];
    char hex[SHA256_HEX];
    if (hmac_sha256(secret, STR("name"), digest) < 0)
        return -E_NOMEM;
    hex_encode(hex, digest, sizeof digest);
    return console_record_key_of_id(a, str_of(hex), ret_key);
}

static bool is_of_browsers(uint8_t pool)
{
    return pool == CONSOLE_POOL_CERTIFICATE_BROWSERS || pool == CONSOLE_POOL_TOKEN_BROWSERS;
}

/* All that precedes the encrypted part. Empty if the value is too short. */
static struct str clear_part(struct str value)
{
    size_t n = HEADER_BYTES;
    if (value.n && is_of_browsers((uint8_t)value.p[0]))
        n = LABEL_AT + (value.n >= LABEL_AT ? octets_get16(value.p + HEADER_BYTES) : 0);
    return n <= value.n ? str_make(value.p, n) : STR("");
}

static void append_label(struct buf *out, const struct json *label)
{
    CLEANUP_BUF struct buf text;
    uint8_t length[2];
    buf_init(&text, UINT16_MAX);
    json_write(&text, label);
    octets_set16(length, (uint16_t)buf_len(&text));
    buf_append(out, length, sizeof length);
    buf_append_str(out, buf_str(&text));
    out->failed |= text.failed;
}

static int cipher_new(struct str secret, struct crypto_aead **ret_cipher)
{
    uint8_t key[AEAD_KEY_BYTES];
    int rc = hmac_sha256(secret, STR("key"), key);
    if (rc == 0)
        rc = crypto_aead_new(key, ret_cipher);
    mem_wipe(key, sizeof key);
    return rc;
}

static void hash_owner(const struct console_record *record, uint8_t ret_hash[SHA256_BYTES])
{
    sha256_of(str_of(holder_is_namespace(record->holder) ? record->holder : record->user),
              ret_hash);
}

int console_record_put(struct arena *a, struct str secret, const struct console_record *record,
                       struct store_op *ret_op)
{
    CLEANUP_BUF struct buf plain = {0};
    CLEANUP_BUF struct buf value = {0};
    struct crypto_aead *cipher = NULL;
    struct store_op op = {0};
    uint8_t header[HEADER_BYTES] = {(uint8_t)record->pool};
    octets_set32(header + EXPIRY_AT, (uint32_t)(record->expires_s >> 32));
    octets_set32(header + EXPIRY_AT + 4, (uint32_t)record->expires_s);
    hash_owner(record, header + OWNER_AT);
    buf_init(&plain, LIMIT_OBJECT_BYTES);
    buf_init(&value, LIMIT_OBJECT_BYTES);
    json_write(&plain, record->content);
    buf_append(&value, header, sizeof header);
    if (is_of_browsers(header[0]))
        append_label(&value, record->label);
    const struct str clear = arena_str(a, buf_str(&value)); /* `value` moves as it grows */
    int rc = plain.failed || value.failed || a->failed ? -E_NOMEM : cipher_new(secret, &cipher);
    if (rc == 0)
        rc = crypto_aead_seal(cipher, nonce, clear, buf_str(&plain), &value);
    crypto_aead_free(cipher);
    op.value = arena_str(a, buf_str(&value));
    if (rc < 0 || console_record_key(a, secret, &op.key) < 0 || a->failed)
        return -E_NOMEM;
    *ret_op = op;
    return 0;
}

static int64_t expiry_s(const struct store_value *v)
{
    if (!v || !clear_part(store_value_bytes(v)).n)
        return 0;
    const char *at = store_value_bytes(v).p + EXPIRY_AT;
    return (int64_t)((uint64_t)octets_get32(at) << 32 | octets_get32(at + 4));
}

bool console_record_is_live(const struct store_value *v, int64_t now_s)
{
    const int64_t expires_s = expiry_s(v);
    if (!expires_s || expires_s <= now_s)
        return false;
    const bool of_browser = is_of_browsers((uint8_t)store_value_bytes(v).p[0]);
    return expires_s <= now_s + (of_browser ? BROWSER_REMAINING_MAX_S : REMAINING_MAX_S);
}

int console_record_open(struct arena *a, struct str secret, const struct store_value *v,
                        struct json **ret_content)
{
    CLEANUP_BUF struct buf plain = {0};
    struct crypto_aead *cipher = NULL;
    const struct str value = store_value_bytes(v);
    const struct str clear = clear_part(value);
    ASSERT(clear.n);
    buf_init(&plain, LIMIT_OBJECT_BYTES);
    int rc = cipher_new(secret, &cipher);
    if (rc == 0)
        rc = crypto_aead_open(cipher, nonce, clear, str_make(value.p + clear.n, value.n - clear.n),
                              &plain);
    crypto_aead_free(cipher);
    return rc < 0 ? rc : json_parse(a, buf_str(&plain), NULL, ret_content, NULL);
}

static int each_record(struct store *store, bool (*fn)(void *ctx, struct store_value *v), void *ctx)
{
    struct store_snapshot *snapshot;
    const int rc = store_snapshot_take(store, &snapshot);
    if (rc < 0)
        return rc;
    store_snapshot_range(snapshot, STR(PREFIX), STR(PREFIX_END), fn, ctx);
    store_snapshot_release(snapshot);
    return 0;
}

struct browser_visit {
    int64_t now_s;
    void (*fn)(void *ctx, const struct console_browser *browser);
    void *ctx;
    bool out_of_memory;
};

static bool visit_browser(void *ctx, struct store_value *v)
{
    struct browser_visit *visit = ctx;
    const struct str clear = clear_part(store_value_bytes(v));
    CLEANUP_ARENA struct arena a;
    struct json *label;
    arena_init(&a, LIMIT_OBJECT_BYTES);
    if (!console_record_is_live(v, visit->now_s) || !is_of_browsers((uint8_t)clear.p[0]))
        return true;
    if (json_parse(&a, str_make(clear.p + LABEL_AT, clear.n - LABEL_AT), NULL, &label, NULL) == 0)
        visit->fn(visit->ctx, &(struct console_browser){console_record_id(store_value_key(v)),
                                                        expiry_s(v), label});
    visit->out_of_memory = a.failed;
    return !a.failed;
}

int console_record_each_browser(struct store *store, int64_t now_s,
                                void (*fn)(void *ctx, const struct console_browser *browser),
                                void *ctx)
{
    struct browser_visit visit = {.now_s = now_s, .fn = fn, .ctx = ctx};
    const int rc = each_record(store, visit_browser, &visit);
    return visit.out_of_memory ? -E_NOMEM : rc;
}

struct records {
    uint8_t pool, no_owner[SHA256_BYTES];
    size_t count;
    const struct store_value *values[2 * CONSOLE_RECORDS_PER_POOL];
};

static const char *owner_of(const struct store_value *v)
{
    return store_value_bytes(v).p + OWNER_AT;
}

static bool has_owner(const struct store_value *v, const void *owner)
{
    return memcmp(owner_of(v), owner, SHA256_BYTES) == 0;
}

static bool collect(void *ctx, struct store_value *v)
{
    struct records *all = ctx;
    const struct str value = store_value_bytes(v);
    if (value.n >= HEADER_BYTES && (uint8_t)value.p[0] == all->pool && !has_owner(v, all->no_owner))
        all->values[all->count++] = v;
    return all->count < sizeof all->values / sizeof all->values[0];
}

static int by_owner_and_expiry(const void *left, const void *right)
{
    const struct store_value *const *a = left, *const *b = right;
    const int order = memcmp(owner_of(*a), owner_of(*b), SHA256_BYTES);
    if (order || expiry_s(*a) != expiry_s(*b))
        return order ? order : expiry_s(*a) < expiry_s(*b) ? -1 : 1;
    return ((*a)->mod_revision > (*b)->mod_revision) - ((*a)->mod_revision < (*b)->mod_revision);
}

struct owned {
    const struct store_value *next_to_expire;
    size_t count;
};

static void count_owners(struct records *all, const uint8_t *owner, struct owned *own,
                         struct owned *largest)
{
    struct owned current = {0};
    qsort(all->values, all->count, sizeof all->values[0], by_owner_and_expiry);
    for (size_t i = 0; i < all->count; i++) {
        if (!i || !has_owner(all->values[i], owner_of(current.next_to_expire)))
            current = (struct owned){all->values[i], 0};
        if (++current.count > largest->count)
            *largest = current;
        if (has_owner(all->values[i], owner))
            *own = current;
    }
}

int console_record_find_room(struct store *store, const struct console_record *record,
                             struct console_room *ret_room)
{
    struct records all = {.pool = (uint8_t)record->pool};
    struct owned own = {0}, largest = {0};
    uint8_t owner[SHA256_BYTES];
    sha256_of(STR(""), all.no_owner);
    hash_owner(record, owner);
    const int rc = each_record(store, collect, &all);
    if (rc < 0)
        return rc;
    count_owners(&all, owner, &own, &largest);
    const bool full =
        !holder_allows(record->holder, CONSOLE_RECORDS_PER_POOL, all.count, own.count, 1);
    const struct owned *victim = largest.count > own.count + 1 ? &largest : &own;
    if (full && !victim->next_to_expire)
        return -E_LIMIT;
    *ret_room = (struct console_room){
        .unchanged = {STORE_COMPARE_RANGE, STR(PREFIX), store_revision(store), STR(PREFIX_END)},
        .evict = full ? store_value_key(victim->next_to_expire) : STR(""),
        .holds_most = full && own.count == largest.count};
    return 0;
}

struct sweep {
    int64_t now_s;
    struct store_op ops[STORE_ETCD_OPS_MAX / 2];
    size_t count;
};

static bool collect_expired(void *ctx, struct store_value *v)
{
    struct sweep *s = ctx;
    if (!console_record_is_live(v, s->now_s))
        s->ops[s->count++] = (struct store_op){.is_delete = true, .key = store_value_key(v)};
    return s->count < sizeof s->ops / sizeof s->ops[0];
}

static void swept(void *ctx, const struct store_result *result)
{
    (void)ctx;
    if (result->rc < 0 && result->rc != -E_CLOSED)
        log_warn("deleting expired web console sessions: %s; will retry", err_text(result->rc));
}

void console_record_sweep(struct store *store, int64_t now_s)
{
    struct sweep s = {.now_s = now_s};
    int rc = each_record(store, collect_expired, &s);
    if (rc == 0 && s.count)
        rc = store_txn(store, NULL, 0, s.ops, s.count, swept, NULL);
    if (rc < 0)
        swept(NULL, &(struct store_result){.rc = rc});
}
