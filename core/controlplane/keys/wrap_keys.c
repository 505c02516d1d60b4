/* See wrap_keys.h. */
#include "controlplane/keys/wrap_keys.h"

#include <stdio.h>

#include "lib/base/log.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"
#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"

enum {
    COPY_STRIDE = 4096, /* rounded up to it */
    LINE_MOST = 64 + (TPM_SEALED_MOST + 2) / 3 * 4,
    COPY_LINE_MAX = 64 + (KEY_WRAP_BYTES + 2) / 3 * 4,
    FILE_MOST = 2 * (WRAP_KEYS_MAX * (LINE_MOST + COPY_LINE_MAX) + COPY_STRIDE),
    DAY_S = 24 * 3600,
    PACKED_HEAD = 20,
};
_Static_assert((int)KEY_WRAP_BYTES <= (int)SEAL_WRAPPED_MAX, "a wrapped key has room in the store's file");
static const char file_name[] = "store.key";

/* ---- the file ---- */

static struct wrap_key *find(struct wrap_keys *k, uint32_t generation)
{
    for (size_t i = 0; i < k->count; i++)
        if (k->keys[i].generation == generation)
            return &k->keys[i];
    return NULL;
}

/* False: damaged, or nothing of ours. */
static bool line_read(struct str line, struct wrap_key *ret_key)
{
    struct str part[5], rest = line;
    uint64_t generation, made;
    uint8_t sum[4], bytes[LINE_MOST];
    size_t n;
    for (size_t i = 0; i < 5; i++)
        if (!rest.p || !str_split(&rest, ' ', &part[i]))
            return false;
    size_t before = (size_t)(part[4].p - line.p);
    if (rest.p || part[4].n != 8 || hex_decode(sum, 4, part[4]) < 0 || get_u32(sum) != crc32c(0, line.p, before) ||
        line.n > LINE_MOST || str_to_u64(part[0], &generation) < 0 || generation == 0 || generation > UINT32_MAX ||
        str_to_u64(part[1], &made) < 0 || made > INT64_MAX || base64_decode(bytes, &n, part[3]) < 0 ||
        n > TPM_SEALED_MOST)
        return false;
    if (str_is(part[2], "disk") && n == KEY_WRAP_BYTES) {
        *ret_key = (struct wrap_key){.generation = (uint32_t)generation, .made_s = (int64_t)made, .has_copy = true};
        memcpy(ret_key->copy, bytes, n);
        return true;
    }
    bool by_tpm = str_is(part[2], "tpm");
    if (!by_tpm && (!str_is(part[2], "plain") || n != AEAD_KEY_BYTES))
        return false;
    *ret_key = (struct wrap_key){
        .generation = (uint32_t)generation, .made_s = (int64_t)made, .by_tpm = by_tpm, .size = (uint16_t)n,
        .open = !by_tpm};
    memcpy(ret_key->bytes, bytes, n);
    if (!by_tpm)
        memcpy(ret_key->key, bytes, n);
    mem_wipe(bytes, sizeof bytes);
    return true;
}

/* Adds the form of another line. */
static void merge(struct wrap_key *key, struct wrap_key *line)
{
    if (line->has_copy && !key->has_copy) {
        key->has_copy = true;
        memcpy(key->copy, line->copy, sizeof key->copy);
    } else if (line->size && !key->size) {
        line->has_copy = key->has_copy;
        memcpy(line->copy, key->copy, sizeof key->copy);
        *key = *line;
    }
}

static void lines_read(struct wrap_keys *k, struct str text)
{
    struct str line;
    struct wrap_key key;
    bool damaged = false;
    while (text.p && str_split(&text, '\n', &line)) {
        if (!line.n)
            continue;
        if (!line_read(line, &key)) {
            damaged = true;
            continue;
        }
        size_t at = k->count;
        struct wrap_key *known = find(k, key.generation);
        if (known)
            merge(known, &key);
        if (known || at == WRAP_KEYS_MAX)
            continue;
        for (; at && k->keys[at - 1].generation > key.generation; at--)
            k->keys[at] = k->keys[at - 1];
        k->keys[at] = key;
        k->count++;
    }
    mem_wipe(&key, sizeof key);
    if (damaged)
        log_warn("file keys/%s: a line is damaged; using the intact lines", file_name);
}

static void line_write(const struct wrap_key *key, const char *form, struct str bytes, struct buf *out)
{
    char text[LINE_MOST];
    uint8_t sum[4];
    size_t from = buf_len(out);
    base64_encode(text, bytes.p, bytes.n);
    buf_printf(out, "%u %lld %s %s ", key->generation, (long long)key->made_s, form, text);
    mem_wipe(text, sizeof text);
    if (out->failed)
        return;
    put_u32(sum, crc32c(0, buf_str(out).p + from, buf_len(out) - from));
    hex_encode(text, sum, sizeof sum);
    buf_printf(out, "%s\n", text);
}

static void copy_write(const struct wrap_keys *k, struct buf *out)
{
    for (const struct wrap_key *key = k->keys; key < k->keys + k->count; key++) {
        if (key->size)
            line_write(key, key->by_tpm ? "tpm" : "plain", str_make(key->bytes, key->size), out);
        if (key->has_copy)
            line_write(key, "disk", str_make(key->copy, sizeof key->copy), out);
    }
}

static int file_save(const struct wrap_keys *k, struct err *err)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, FILE_MOST);
    copy_write(k, &text);
    while (!text.failed && buf_len(&text) % COPY_STRIDE)
        buf_putc(&text, '\n');
    copy_write(k, &text);
    int rc = text.failed ? err_set(err, E_NOMEM, "%s: %s", file_name, err_text(E_NOMEM))
                         : file_replace_secret(k->dir_fd, file_name, buf_str(&text), 0600, err);
    if (text.data)
        mem_wipe(text.data, text.cap);
    return rc;
}

int wrap_keys_open(struct wrap_keys *ret, int dir_fd, struct tpm tpm, struct err *err)
{
    *ret = (struct wrap_keys){.dir_fd = dir_fd, .tpm = tpm};
    if (!file_exists(dir_fd, file_name))
        return 0;
    char *text = mem_alloc(FILE_MOST);
    size_t n;
    int rc = text ? file_read(dir_fd, file_name, text, FILE_MOST, &n, err) : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        lines_read(ret, str_make(text, n));
    else
        wrap_keys_done(ret);
    mem_free_secret(text, FILE_MOST);
    return rc < 0 ? err_wrap(err, rc, "the key that wraps the store's") : 0;
}

void wrap_keys_done(struct wrap_keys *k)
{
    if (k->tpm.ops)
        k->tpm.ops->done(k->tpm.ctx);
    mem_wipe(k, sizeof *k);
}

static bool is_plain(const struct wrap_key *key)
{
    return key->size && !key->by_tpm;
}

bool wrap_keys_are_recoverable(struct str text)
{
    struct wrap_keys k = {0};
    bool all = true;
    lines_read(&k, text);
    for (size_t i = 0; i < k.count; i++)
        all &= k.keys[i].has_copy || is_plain(&k.keys[i]);
    wrap_keys_done(&k);
    return all;
}

/* ---- the copies under the disk key ---- */

static int copy_make(struct wrap_key *key)
{
    uint8_t with[AEAD_KEY_BYTES], generation[4];
    put_u32(generation, key->generation);
    int rc = secret_file_derive_key(STR("store.key"), with);
    if (rc == 0)
        rc = crypto_key_wrap(with, str_make(generation, 4), key->key, key->copy);
    mem_wipe(with, sizeof with);
    key->has_copy = rc == 0;
    return rc;
}

static bool copy_open(const struct wrap_key *key, uint8_t ret_key[AEAD_KEY_BYTES])
{
    uint8_t with[AEAD_KEY_BYTES], generation[4];
    put_u32(generation, key->generation);
    bool opened = key->has_copy && secret_file_has_key() && secret_file_derive_key(STR("store.key"), with) == 0 &&
                  crypto_key_unwrap(with, str_make(generation, 4), key->copy, ret_key) == 0;
    mem_wipe(with, sizeof with);
    return opened;
}

static void tpm_give_up(struct wrap_keys *k)
{
    k->tpm.ops->done(k->tpm.ctx);
    k->tpm = (struct tpm){0};
}

/* ---- wrapping ---- */

static const char remedy[] = "Without it this node's store cannot be read. Put the file back, or empty the data "
                             "directory and restore a backup, or join the cluster again";

/* The key of a generation, ready for use. */
static int key_open(struct wrap_keys *k, uint32_t generation, const struct wrap_key **ret_key, struct err *err)
{
    struct wrap_key *key = find(k, generation);
    CLEANUP_BUF struct buf secret;
    buf_init(&secret, TPM_SECRET_MOST);
    if (!key && !file_exists(k->dir_fd, file_name))
        return err_set(err, E_NOT_FOUND, "file keys/%s, which holds the key that wraps the store's, is missing. %s",
                       file_name, remedy);
    if (!key)
        return err_set(err, E_NOT_FOUND, "file keys/%s: generation %u, which wraps the store's keys, is damaged or not in "
                                         "it. %s", file_name, generation, remedy);
    *ret_key = key;
    if (key->open)
        return 0;
    int rc = !key->size   ? err_set(err, E_PERM, "this node's disk key does not open it")
             : k->tpm.ops ? k->tpm.ops->unseal(k->tpm.ctx, str_make(key->bytes, key->size), &secret, err)
                          : err_set(err, E_PERM, "this machine has no TPM, or hides it");
    if (rc == 0 && buf_len(&secret) != AEAD_KEY_BYTES)
        rc = err_set(err, E_CORRUPT, "the TPM unsealed something that is not a key");
    if (rc < 0 && copy_open(key, key->key)) {
        if (rc == -E_TIMEOUT) { /* its response may still come, and be taken for the next one */
            tpm_give_up(k);
            k->tpm_timed_out = true;
        }
        err_clear(err);
        key->open = key->stale = true;
        return 0;
    }
    if (rc < 0)
        return err_wrap(err, rc, "file keys/%s is sealed by the TPM of the machine that made it. On another machine, or "
                                 "after the TPM was cleared, restore a backup into an empty data directory, or join the "
                                 "cluster again", file_name);
    memcpy(key->key, buf_str(&secret).p, AEAD_KEY_BYTES);
    mem_wipe(secret.data, secret.cap);
    key->open = true;
    return 0;
}

static int key_wrap(const struct wrap_key *with, struct seal_key *key)
{
    uint8_t number[4];
    put_u32(number, key->number);
    int rc = crypto_key_wrap(with->key, str_make(number, 4), key->key, key->wrapped);
    if (rc < 0)
        return rc;
    key->wrapped_size = KEY_WRAP_BYTES;
    key->generation = with->generation;
    return 0;
}

static int key_unwrap(struct wrap_keys *k, struct seal_key *key, struct err *err)
{
    const struct wrap_key *with;
    uint8_t number[4];
    int rc = key_open(k, key->generation, &with, err);
    if (rc < 0)
        return rc;
    put_u32(number, key->number);
    rc = key->wrapped_size != KEY_WRAP_BYTES ? -E_CORRUPT
                                      : crypto_key_unwrap(with->key, str_make(number, 4), key->wrapped, key->key);
    if (rc == -E_NOMEM)
        return err_set(err, -rc, "%s", err_text(rc));
    return rc == 0 ? 0
                   : err_set(err, E_CORRUPT, "file keys/%s: generation %u is not the key that wraps those in store/keys. %s",
                             file_name, key->generation, remedy);
}

/* ---- renewing ---- */

static uint32_t newest(const struct wrap_keys *k)
{
    return k->count ? k->keys[k->count - 1].generation : 0;
}

static bool needed(const struct seal_keys *keys, uint32_t generation)
{
    for (size_t i = 0; i < keys->count; i++)
        if (keys->keys[i].generation == generation)
            return true;
    return false;
}

/* Those that the store does not need, but for the newest. A day's patience: the store's file that
 * needs none of them may have been read before it was durable. room: however young, one place. */
static bool forget(struct wrap_keys *k, const struct seal_keys *keys, int64_t now_s, bool room)
{
    bool any = false;
    for (size_t i = 0; i + 1 < k->count;) {
        bool old = now_s - k->keys[i + 1].made_s > DAY_S, full = room && k->count == WRAP_KEYS_MAX;
        if (needed(keys, k->keys[i].generation) || (!old && !full)) {
            i++;
            continue;
        }
        k->count--;
        memmove(&k->keys[i], &k->keys[i + 1], (k->count - i) * sizeof k->keys[0]);
        mem_wipe(&k->keys[k->count], sizeof k->keys[0]);
        any = true;
    }
    return any;
}

static int key_seal(struct wrap_keys *k, struct wrap_key *key, struct err *err)
{
    CLEANUP_BUF struct buf sealed;
    buf_init(&sealed, TPM_SEALED_MOST);
    int rc = k->tpm.ops->seal(k->tpm.ctx, str_make(key->key, sizeof key->key), &sealed, err);
    if (rc < 0)
        return rc;
    key->by_tpm = true;
    key->stale = false;
    key->size = (uint16_t)buf_len(&sealed);
    memcpy(key->bytes, buf_str(&sealed).p, key->size);
    return 0;
}

static void key_make_plain(struct wrap_key *key)
{
    key->by_tpm = key->stale = key->has_copy = false;
    key->size = sizeof key->key;
    memcpy(key->bytes, key->key, sizeof key->key);
}

static bool seals(const struct wrap_keys *k)
{
    return k->tpm.ops && !k->sealing_off;
}

/* Where there is a TPM, nothing stays in the file plain. */
static int protect_all(struct wrap_keys *k, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; i < k->count && seals(k) && rc == 0; i++)
        if (is_plain(&k->keys[i]))
            rc = key_seal(k, &k->keys[i], err);
    return rc;
}

/* A chip that has never sealed and refuses to is done without: a node that works comes first. */
static int key_make(struct wrap_keys *k, uint32_t generation, int64_t made_s, struct err *err)
{
    bool sealed = k->count && k->keys[k->count - 1].by_tpm;
    struct wrap_key *key = &k->keys[k->count++];
    *key = (struct wrap_key){.generation = generation, .made_s = made_s, .open = true};
    crypto_random(key->key, sizeof key->key);
    key_make_plain(key);
    if (!k->sealing_off && secret_file_has_key() && copy_make(key) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = protect_all(k, err);
    if (rc < 0 && sealed)
        return rc;
    if (rc < 0) {
        log_err("the TPM does not seal the key that wraps the store's%s: %s",
                key->has_copy ? "" : ", which lies on the disk plain therefore", err->text);
        err_clear(err);
        tpm_give_up(k);
    }
    if (key->has_copy && !key->by_tpm)
        key->size = 0;
    return 0;
}

/* Returns whether its lines have changed. */
static bool key_update(struct wrap_keys *k, struct wrap_key *key)
{
    uint8_t copy[AEAD_KEY_BYTES];
    struct err err = {0};
    if (k->sealing_off) {
        bool changed = !is_plain(key) || key->has_copy;
        key_make_plain(key);
        return changed;
    }
    bool changed = !copy_open(key, copy) && copy_make(key) == 0;
    mem_wipe(copy, sizeof copy);
    if (!k->tpm.ops || (key->size && !key->stale))
        return changed;
    if (key_seal(k, key, &err) == 0)
        return true;
    log_warn("the TPM does not seal the key that wraps the store's, so the disk key alone protects it: %s", err.text);
    tpm_give_up(k);
    return changed;
}

void wrap_keys_update(struct wrap_keys *k)
{
    struct err err = {0};
    const struct wrap_key *opened;
    for (size_t i = 0; i < k->count && (k->sealing_off || secret_file_has_key()); i++) {
        if (key_open(k, k->keys[i].generation, &opened, &err) == 0)
            k->unsaved |= key_update(k, &k->keys[i]);
        else
            log_warn("%s", err.text);
    }
    if (k->unsaved && (k->unsaved = file_save(k, &err) < 0))
        log_err("cannot update keys/%s: %s", file_name, err.text);
}

static int renew_all(struct wrap_keys *k, struct seal_keys *keys, int64_t made_s, int64_t now_s, struct err *err)
{
    struct wrap_keys before = *k;
    if (keys->count == SEAL_KEYS_MAX)
        return err_set(err, E_BUSY, "the store still needs all %d of its keys: retry after its next snapshot", SEAL_KEYS_MAX);
    forget(k, keys, now_s, true);
    uint32_t last = newest(k);
    for (size_t i = 0; i < keys->count; i++)
        if (keys->keys[i].generation > last)
            last = keys->keys[i].generation;
    int rc = k->count == WRAP_KEYS_MAX ? err_set(err, E_BUSY, "the store needs too many generations of keys")
                                       : key_make(k, last + 1, made_s, err);
    if (rc == 0)
        rc = file_save(k, err);
    if (rc < 0) {
        before.tpm = k->tpm;
        *k = before;
    } else {
        struct seal_key *key = &keys->keys[keys->count++];
        *key = (struct seal_key){.number = keys->count > 1 ? key[-1].number + 1 : 1, .made_s = made_s};
        crypto_random(key->key, sizeof key->key);
        log_info("the store has a new encryption key, wrapped with generation %u, which is stored %s", newest(k),
                 k->keys[k->count - 1].by_tpm ? "sealed by the TPM" : k->keys[k->count - 1].size ? "unencrypted" : "under the disk key");
    }
    mem_wipe(&before, sizeof before);
    return rc;
}

int wrap_keys_answer(struct wrap_keys *k, struct seal_keys *keys, bool renew, int64_t made_s, int64_t now_s,
                     struct err *err)
{
    int rc = 0;
    for (size_t i = 0; i < keys->count && rc == 0; i++)
        rc = key_unwrap(k, &keys->keys[i], err);
    if (rc < 0)
        return rc;
    /* After a rollback, release 0.2.0 could use the TPM again, but not a key that only the disk key protects. */
    if (renew && keys->count && k->tpm_timed_out && !k->sealing_off)
        return err_set(err, E_TIMEOUT, "the TPM has stopped responding, so it cannot seal a new key; reboot the node");
    const struct wrap_key *last = k->count ? &k->keys[k->count - 1] : NULL;
    if (renew || !last || !keys->count || (seals(k) && is_plain(last)))
        rc = renew_all(k, keys, made_s, now_s, err);
    else if (forget(k, keys, now_s, false))
        rc = file_save(k, err);
    if (rc == 0)
        rc = key_open(k, newest(k), &last, err);
    for (size_t i = 0; i < keys->count && rc == 0; i++)
        if (keys->keys[i].generation != last->generation && (rc = key_wrap(last, &keys->keys[i])) < 0)
            err_set(err, -rc, "%s", err_text(rc));
    if (rc == 0)
        wrap_keys_update(k);
    return rc;
}

/* ---- between control and keys: u32 number, generation, i64 made, u32 n, n bytes wrapped, the key ---- */

void store_keys_pack(const struct seal_keys *keys, bool secrets, struct buf *out)
{
    for (size_t i = 0; i < keys->count; i++) {
        const struct seal_key *k = &keys->keys[i];
        uint8_t head[PACKED_HEAD];
        put_u32(head, k->number);
        put_u32(head + 4, k->generation);
        put_u64(head + 8, (uint64_t)k->made_s);
        put_u32(head + 16, k->wrapped_size);
        buf_append(out, head, sizeof head);
        buf_append(out, k->wrapped, k->wrapped_size);
        if (secrets)
            buf_append(out, k->key, sizeof k->key);
    }
}

int store_keys_unpack(struct str packed, bool secrets, struct seal_keys *keys)
{
    const size_t tail = secrets ? AEAD_KEY_BYTES : 0;
    for (keys->count = 0; packed.n; keys->count++) {
        if (keys->count == SEAL_KEYS_MAX || packed.n < PACKED_HEAD)
            return -E_SYNTAX;
        struct seal_key *k = &keys->keys[keys->count];
        *k = (struct seal_key){.number = get_u32(packed.p), .generation = get_u32(packed.p + 4),
                               .made_s = (int64_t)get_u64(packed.p + 8), .wrapped_size = get_u32(packed.p + 16)};
        size_t n = PACKED_HEAD + (size_t)k->wrapped_size + tail;
        if (k->wrapped_size > SEAL_WRAPPED_MAX || packed.n < n || k->number <= (keys->count ? k[-1].number : 0))
            return -E_SYNTAX;
        memcpy(k->wrapped, packed.p + PACKED_HEAD, k->wrapped_size);
        memcpy(k->key, packed.p + n - tail, tail);
        packed = str_make(packed.p + n, packed.n - n);
    }
    return 0;
}
