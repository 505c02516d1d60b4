/* See seal.h. */
#include "controlplane/store/disk/seal.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"

enum {
    VERSION = 1,
    FILE_HEAD = 32,
    KEY_HEAD = 20,
    KEY_BYTES = KEY_HEAD + SEAL_WRAPPED_MAX,
    COPY_STRIDE = 16 * 1024,
    COPY_MAX = FILE_HEAD + SEAL_KEYS_MAX * KEY_BYTES,
    SEALED_FROM = 3, /* version of a log file or snapshot that holds sealed bytes */
};
_Static_assert(COPY_MAX <= COPY_STRIDE, "the copies do not overlap");
static const char magic[8] = {'K', 'E', 'E', 'L', 'K', 'E', 'Y', '1'};
static const char file_name[] = "keys", tmp_name[] = "keys.tmp";

struct seal {
    struct seal_keys keys;
    uint8_t salt[SEAL_SALT_BYTES];
    struct crypto_aead *aead; /* of the last key and the salt */
    uint64_t count;           /* sealed with it */
    /* The one that opened last. */
    struct crypto_aead *opener;
    uint32_t opener_number;
    uint8_t opener_salt[SEAL_SALT_BYTES];
};

/* ---- the file ---- */

static size_t copy_encode(char *p, const struct seal_keys *k)
{
    size_t n = FILE_HEAD + k->count * KEY_BYTES;
    memset(p, 0, n);
    memcpy(p, magic, 8);
    put_u32(p + 8, VERSION);
    put_u64(p + 16, k->written);
    put_u32(p + 24, (uint32_t)k->count);
    for (size_t i = 0; i < k->count; i++) {
        char *at = p + FILE_HEAD + i * KEY_BYTES;
        const struct seal_key *key = &k->keys[i];
        put_u32(at, key->number);
        put_u32(at + 4, key->generation);
        put_u64(at + 8, (uint64_t)key->made_s);
        put_u32(at + 16, key->wrapped_size);
        memcpy(at + KEY_HEAD, key->wrapped, key->wrapped_size);
    }
    put_u32(p + 12, crc32c(crc32c(0, p, 12), p + 16, n - 16));
    return n;
}

/* 0, -E_CORRUPT or -E_UNSUPPORTED. */
static int copy_decode(const char *p, size_t size, struct seal_keys *k)
{
    if (size < FILE_HEAD || memcmp(p, magic, 8) != 0)
        return -E_CORRUPT;
    uint32_t count = get_u32(p + 24);
    size_t n = FILE_HEAD + (size_t)count * KEY_BYTES;
    if (count > SEAL_KEYS_MAX || n > size || get_u32(p + 12) != crc32c(crc32c(0, p, 12), p + 16, n - 16))
        return -E_CORRUPT;
    if (get_u32(p + 8) != VERSION)
        return -E_UNSUPPORTED;
    *k = (struct seal_keys){.written = get_u64(p + 16), .count = count};
    for (size_t i = 0; i < count; i++) {
        const char *at = p + FILE_HEAD + i * KEY_BYTES;
        struct seal_key *key = &k->keys[i];
        *key = (struct seal_key){.number = get_u32(at), .generation = get_u32(at + 4),
                                 .made_s = (int64_t)get_u64(at + 8), .wrapped_size = get_u32(at + 16)};
        if (key->number == 0 || (i && key->number <= k->keys[i - 1].number) || key->wrapped_size > SEAL_WRAPPED_MAX)
            return -E_CORRUPT;
        memcpy(key->wrapped, at + KEY_HEAD, key->wrapped_size);
    }
    return 0;
}

/* The better of both copies. */
static int copies_decode(const char *p, size_t size, struct seal_keys *ret_keys)
{
    struct seal_keys second;
    bool two = size > COPY_STRIDE;
    int rc = copy_decode(p, two ? COPY_STRIDE : size, ret_keys);
    int rc2 = two ? copy_decode(p + COPY_STRIDE, size - COPY_STRIDE, &second) : -E_CORRUPT;
    if (rc2 == 0 && (rc || second.written > ret_keys->written)) {
        *ret_keys = second;
        return 0;
    }
    return rc == -E_CORRUPT ? rc2 : rc;
}

struct sealed_search {
    struct disk *disk;
    char found[64];
};

static int sealed_fn(void *arg, const char *name)
{
    struct sealed_search *s = arg;
    struct disk *d = s->disk;
    struct disk_file *f;
    char head[12];
    size_t got = 0;
    if ((strncmp(name, "log-", 4) != 0 && strncmp(name, "snap-", 5) != 0) || s->found[0])
        return 0;
    int rc = d->ops->open(d->ctx, name, false, &f);
    if (rc)
        return rc;
    rc = d->ops->read(d->ctx, f, 0, head, sizeof head, &got);
    d->ops->close(d->ctx, f);
    /* What is no good head of ours is judged when the store opens. */
    bool ours = !rc && got == sizeof head && memcmp(head, "KEEL", 4) == 0;
    if (ours && get_u32(head + 8) == SEALED_FROM)
        str_shorten(s->found, sizeof s->found, str_of(name));
    return rc;
}

static int file_missing(struct disk *d, struct seal_keys *ret_keys, struct err *err)
{
    struct sealed_search s = {.disk = d};
    int rc = d->ops->list(d->ctx, sealed_fn, &s);
    if (rc)
        return err_set(err, -rc, "store directory: looking for encrypted files: %s", err_text(rc));
    if (s.found[0])
        return err_set(err, E_CORRUPT,
                       "store file keys: missing, but %s is encrypted with one of its keys. Restore the store "
                       "directory from a backup, or move it away to start empty", s.found);
    *ret_keys = (struct seal_keys){0};
    return 0;
}

int seal_keys_read(struct disk *d, struct seal_keys *ret_keys, struct err *err)
{
    struct disk_file *f;
    size_t size = 0;
    int rc = d->ops->open(d->ctx, file_name, false, &f);
    if (rc == -E_NOT_FOUND)
        return file_missing(d, ret_keys, err);
    if (rc)
        return err_set(err, -rc, "store file keys: open: %s", err_text(rc));
    char *p = mem_alloc(COPY_STRIDE + COPY_MAX);
    rc = p ? d->ops->read(d->ctx, f, 0, p, COPY_STRIDE + COPY_MAX, &size) : -E_NOMEM;
    d->ops->close(d->ctx, f);
    if (rc) {
        mem_free(p);
        return err_set(err, -rc, "store file keys: reading: %s", err_text(rc));
    }
    rc = copies_decode(p, size, ret_keys);
    mem_free(p);
    if (rc == -E_UNSUPPORTED)
        return err_set(err, E_UNSUPPORTED, "store file keys, offset 8: unknown format version; use the release "
                                           "that wrote it, or a newer one");
    if (rc)
        return err_set(err, E_CORRUPT, "store file keys: both copies are corrupt, so the log and the snapshots "
                                       "cannot be decrypted. Restore the store directory from a backup, or move it "
                                       "away to start empty");
    return 0;
}

/* All but the keys that no file needs. */
static void keys_prune(struct seal_keys *k, uint32_t least)
{
    size_t drop = 0;
    while (drop + 1 < k->count && k->keys[drop].number < least)
        drop++;
    if (!drop)
        return;
    k->count -= drop;
    memmove(k->keys, k->keys + drop, k->count * sizeof k->keys[0]);
    mem_wipe(k->keys + k->count, drop * sizeof k->keys[0]);
}

static int tmp_write(struct disk *d, const char *p, size_t n)
{
    struct disk_file *f;
    int rc = d->ops->open(d->ctx, tmp_name, true, &f);
    if (rc)
        return rc;
    rc = d->ops->truncate(d->ctx, f, 0);
    if (!rc)
        rc = d->ops->write(d->ctx, f, 0, p, n);
    if (!rc)
        rc = d->ops->sync(d->ctx, f);
    d->ops->close(d->ctx, f);
    return rc;
}

static int file_write(struct disk *d, const struct seal_keys *k, struct err *err)
{
    char *p = mem_zalloc(COPY_STRIDE + COPY_MAX);
    if (!p)
        return err_set(err, E_NOMEM, "store file keys: writing: %s", err_text(E_NOMEM));
    size_t n = copy_encode(p, k);
    memcpy(p + COPY_STRIDE, p, n);
    int rc = tmp_write(d, p, COPY_STRIDE + n);
    mem_free(p);
    if (!rc)
        rc = d->ops->rename(d->ctx, tmp_name, file_name);
    if (!rc)
        rc = d->ops->sync_dir(d->ctx);
    return rc ? err_set(err, -rc, "store file keys: writing: %s", err_text(rc)) : 0;
}

int seal_keys_write(struct seal *s, struct disk *d, uint32_t least, struct err *err)
{
    struct seal_keys *k = &s->keys;
    if (!k->changed && k->keys[0].number >= least)
        return 0;
    struct seal_keys *next = mem_dup(k, sizeof *k);
    if (!next)
        return err_set(err, E_NOMEM, "store file keys: writing: %s", err_text(E_NOMEM));
    keys_prune(next, least);
    next->written++;
    int rc = file_write(d, next, err);
    if (!rc) {
        *k = *next;
        k->changed = false;
    } else if (rc == -E_NO_SPACE && !k->changed) {
        err_clear(err);
        rc = 0;
    }
    mem_free_secret(next, sizeof *next);
    return rc;
}

int seal_change(struct seal *s, struct seal *next, struct disk *d, uint32_t least, struct err *err)
{
    next->keys.written = s->keys.written;
    next->keys.changed = true;
    int rc = seal_keys_write(next, d, least, err);
    if (!rc) {
        struct seal old = *s;
        *s = *next;
        *next = old;
        mem_wipe(&old, sizeof old);
    }
    seal_free(next);
    return rc;
}

/* ---- sealing ---- */

static int aead_for(const struct seal_key *k, const uint8_t salt[SEAL_SALT_BYTES], struct crypto_aead **ret_aead)
{
    uint8_t key[SHA256_BYTES];
    int rc = hmac_sha256(str_make(k->key, sizeof k->key), str_make(salt, SEAL_SALT_BYTES), key);
    if (rc == 0)
        rc = crypto_aead_new(key, ret_aead);
    mem_wipe(key, sizeof key);
    return rc;
}

int seal_new(const struct seal_keys *keys, const uint8_t salt[SEAL_SALT_BYTES], struct seal **ret_seal)
{
    ASSERT(keys->count > 0 && keys->count <= SEAL_KEYS_MAX);
    struct seal *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->keys = *keys;
    memcpy(s->salt, salt, SEAL_SALT_BYTES);
    int rc = aead_for(seal_newest(s), s->salt, &s->aead);
    if (rc) {
        seal_free(s);
        return rc;
    }
    *ret_seal = s;
    return 0;
}

void seal_free(struct seal *s)
{
    if (!s)
        return;
    crypto_aead_free(s->aead);
    crypto_aead_free(s->opener);
    mem_free_secret(s, sizeof *s);
}

static void nonce_of(uint64_t count, uint8_t nonce[AEAD_NONCE_BYTES])
{
    put_u32(nonce, 0);
    put_u64(nonce + 4, count);
}

void seal_bytes(struct seal *s, struct str where, char *at, size_t n)
{
    uint8_t nonce[AEAD_NONCE_BYTES];
    put_u32(at, seal_number(s));
    put_u32(at + 4, 0);
    put_u64(at + 8, s->count);
    memcpy(at + 16, s->salt, SEAL_SALT_BYTES);
    nonce_of(s->count++, nonce);
    crypto_aead_seal_at(s->aead, nonce, where, at + SEAL_HEAD, n, (uint8_t *)at + 32);
}

static int opener_for(struct seal *s, uint32_t number, const uint8_t *salt)
{
    if (s->opener && s->opener_number == number && memcmp(s->opener_salt, salt, SEAL_SALT_BYTES) == 0)
        return 0;
    const struct seal_key *k = NULL;
    for (size_t i = 0; i < s->keys.count; i++)
        if (s->keys.keys[i].number == number)
            k = &s->keys.keys[i];
    if (!k)
        return -E_NOT_FOUND;
    struct crypto_aead *a;
    int rc = aead_for(k, salt, &a);
    if (rc)
        return rc;
    crypto_aead_free(s->opener);
    s->opener = a;
    s->opener_number = number;
    memcpy(s->opener_salt, salt, SEAL_SALT_BYTES);
    return 0;
}

int seal_open(struct seal *s, struct str where, char *at, size_t size, uint32_t *ret_number)
{
    uint8_t nonce[AEAD_NONCE_BYTES];
    if (size < SEAL_HEAD || get_u32(at + 4) != 0)
        return -E_CORRUPT;
    *ret_number = get_u32(at);
    int rc = opener_for(s, *ret_number, (const uint8_t *)at + 16);
    if (rc)
        return rc;
    nonce_of(get_u64(at + 8), nonce);
    return crypto_aead_open_at(s->opener, nonce, where, at + SEAL_HEAD, size - SEAL_HEAD, (const uint8_t *)at + 32);
}

uint32_t seal_number(const struct seal *s)
{
    return seal_newest(s)->number;
}

uint64_t seal_count(const struct seal *s)
{
    return s->count;
}

const struct seal_key *seal_newest(const struct seal *s)
{
    return &s->keys.keys[s->keys.count - 1];
}
