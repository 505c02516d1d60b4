/* See store_keys.h. The store's file of keys is the truth: it is read anew for each question. */
#include "controlplane/keys/store_keys.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/codec/json.h"
#include "lib/codec/time.h"
#include "controlplane/keys/wrap_keys.h"
#include "lib/port/disk_dir.h"

#define ROTATIONS "/machine.keelson.dev/keyrotations"

enum { LOOK_MS = 3600 * 1000, AGAIN_MS = 1000, MOST_AGE_S = 90 * 24 * 3600, ROTATION_MOST = 256 * 1024 };
static const uint64_t most_sealed = 1ull << 32;

struct store_keys {
    struct store_keys_options o;
    struct disk disk;
    struct store *store; /* NULL: not open yet */
    struct seal_keys keys; /* as in the file, while a question or a change is under way; no secrets */
    bool busy;
    struct loop_timer look;
};

static int64_t now_s(const struct store_keys *k)
{
    return loop_realtime_ns(k->o.loop) / 1000000000;
}

static bool has_news(const struct seal_keys *before, const struct seal_keys *after)
{
    for (size_t i = 0; i < before->count && i < after->count; i++)
        if (before->keys[i].generation != after->keys[i].generation)
            return true;
    return before->count != after->count;
}

static void changed(void *ctx, int rc)
{
    struct store_keys *k = ctx;
    k->busy = false;
    if (rc < 0 && rc != -E_CLOSED)
        log_warn("the store keeps its previous encryption keys: %s", err_text(rc));
}

/* Of a store that is open. */
static int change(struct store_keys *k, struct seal *next)
{
    int rc = store_seal_change(k->store, next, changed, k);
    k->busy = rc == 0;
    return rc;
}

/* The store opens with its next snapshot due (store/open.c). */
static void tell_taken_over(struct store_keys *k)
{
    struct disk_file *f;
    if (k->disk.ops->open(k->disk.ctx, "hard", false, &f) < 0)
        return;
    k->disk.ops->close(k->disk.ctx, f);
    log_warn("encryption at rest is now enabled; unencrypted data is removed with the next snapshot");
}

static int take(struct store_keys *k, struct str packed)
{
    struct seal_keys *keys = mem_dup(&k->keys, sizeof k->keys);
    uint8_t salt[SEAL_SALT_BYTES];
    struct seal *seal = NULL;
    int rc = keys ? store_keys_unpack(packed, true, keys) : -E_NOMEM;
    if (rc == 0 && !keys->count)
        rc = -E_SYNTAX;
    if (rc == 0)
        keys->changed = has_news(&k->keys, keys);
    if (rc == 0 && (keys->changed || !k->store)) {
        crypto_random(salt, sizeof salt);
        rc = seal_new(keys, salt, &seal);
    }
    mem_free_secret(keys, sizeof *keys);
    if (rc < 0 || !seal)
        return rc;
    if (k->store)
        return change(k, seal);
    if (!k->keys.count)
        tell_taken_over(k);
    k->o.ready(k->o.ctx, seal);
    return 0;
}

static void answered(void *arg, int rc, struct str packed, struct str why)
{
    struct store_keys *k = arg;
    char text[sizeof((struct err){0}).text];
    k->busy = false;
    if (rc == 0)
        rc = take(k, packed);
    if (rc == 0 || rc == -E_CLOSED)
        return;
    if (k->store)
        log_warn("cannot rotate the store's encryption keys: %s", err_text(rc)); /* keys_client has told why */
    else
        k->o.failed(k->o.ctx, -rc, str_copy(text, sizeof text, why) && why.n ? text : err_text(rc));
}

static int ask(struct store_keys *k, bool renew, int64_t wish_s, struct err *err)
{
    CLEANUP_BUF struct buf packed;
    buf_init(&packed, KEYS_SIGN_MOST);
    int rc = seal_keys_read(&k->disk, &k->keys, err);
    if (rc < 0)
        return rc;
    store_keys_pack(&k->keys, false, &packed);
    k->busy = true;
    int64_t made_s = now_s(k) > wish_s ? now_s(k) : wish_s;
    rc = packed.failed ? -E_NOMEM : keys_client_store(k->o.keys, buf_str(&packed), renew, made_s, answered, k);
    if (rc == 0)
        return 0;
    k->busy = false;
    return err_set(err, -rc, "requesting the store's encryption keys: %s", err_text(rc));
}

/* ---- what the administrator wishes ---- */

static bool names_store(const struct json *rotation)
{
    const struct json *keys = json_path(rotation, "spec.keys"), *key = json_first(keys);
    while (key && !str_is(json_str(key), "Store"))
        key = key->next;
    return key || !json_count(keys);
}

static bool later(void *ctx, struct store_value *v)
{
    int64_t *newest_s = ctx;
    struct json *object;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, ROTATION_MOST);
    if (json_parse(&a, store_value_bytes(v), NULL, &object, NULL) < 0 || !names_store(object))
        return true;
    int64_t created_s = time_text_ms(json_path_str(object, "metadata.creationTimestamp"), 0) / 1000;
    if (created_s > *newest_s)
        *newest_s = created_s;
    return true;
}

/* When the newest KeyRotation was created; 0: there is none. */
static int64_t wished_s(const struct store_keys *k)
{
    struct store_snapshot *snap;
    int64_t newest_s = 0;
    if (store_snapshot_take(k->store, &snap) < 0)
        return 0;
    store_snapshot_range(snap, STR(ROTATIONS "/"), STR(ROTATIONS "0"), later, &newest_s);
    store_snapshot_release(snap);
    return newest_s;
}

static void wished(void *ctx, const struct store_event *e)
{
    struct store_keys *k = ctx;
    if (e->value)
        loop_timer_set(k->o.loop, &k->look, 0);
}

/* ---- renewing ---- */

/* A clock that was wrong when the key was made does not keep it for ever; but one made for a wish is
 * dated no earlier than that, whosever clock is behind. */
static bool due(const struct store_keys *k, int64_t wish_s)
{
    struct store_stats s;
    store_stats(k->store, &s);
    int64_t age_s = now_s(k) - s.seal_made_s;
    return s.seal_made_s < wish_s || age_s >= MOST_AGE_S || (age_s <= -MOST_AGE_S && s.seal_made_s != wish_s) ||
           s.sealed >= most_sealed;
}

/* Asked also when nothing is due: keys learns which of its own are needed no more. */
static void look(void *ctx)
{
    struct store_keys *k = ctx;
    struct err err = {0};
    loop_timer_set(k->o.loop, &k->look, k->busy ? AGAIN_MS : LOOK_MS);
    int64_t wish_s = wished_s(k);
    if (!k->busy && ask(k, due(k, wish_s), wish_s, &err) < 0)
        log_warn("cannot rotate the store's encryption keys: %s", err.text);
}

int store_keys_new(const struct store_keys_options *o, struct store_keys **ret_keys, struct err *err)
{
    struct store_keys *k = mem_zalloc(sizeof *k);
    if (!k)
        return err_set(err, E_NOMEM, "out of memory");
    k->o = *o;
    loop_timer_init(&k->look, look, k);
    int rc = disk_dir_open(o->dir_fd, &k->disk);
    if (rc < 0) {
        mem_free(k);
        return err_set(err, -rc, "directory of the store: %s", err_text(rc));
    }
    *ret_keys = k;
    return 0;
}

int store_keys_ask(struct store_keys *k, struct err *err)
{
    return ask(k, false, 0, err);
}

void store_keys_serve(struct store_keys *k, struct store *store)
{
    struct store_watch *watch; /* the store's, until it closes */
    k->store = store;
    if (store_watch_new(store, STR(ROTATIONS "/"), store_revision(store), wished, k, &watch) < 0)
        log_warn("key rotation requests are checked only hourly: %s", err_text(E_NOMEM));
    loop_timer_set(k->o.loop, &k->look, AGAIN_MS); /* there may be a wish from before */
}

void store_keys_free(struct store_keys *k)
{
    if (!k)
        return;
    loop_timer_cancel(k->o.loop, &k->look);
    k->disk.ops->done(k->disk.ctx);
    mem_free(k);
}
