/* See sealed_backups.h. */
#include "controlplane/backup/sealed_backups.h"

#include <stdatomic.h>
#include <stdio.h>

#include "controlplane/store/backup/backup.h"
#include "controlplane/store/disk/format.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/base/thread.h"
#include "lib/port/disk_replace.h"
#include "lib/port/secret_file.h"

#define MAGIC         "KEELSEA1"
#define MAGIC_AT_REST "KEELSEA2"
#define SUFFIX        ".sealed"
#define CONVERTING    "converting"

enum {
    MAGIC_BYTES = sizeof MAGIC - 1,
    SALT_BYTES = 32,
    HEADER_BYTES = MAGIC_BYTES + SALT_BYTES,
    CHUNK_BYTES = 64 * 1024,
    CHUNK_OVERHEAD = AEAD_NONCE_BYTES + AEAD_TAG_BYTES,
    STORED_CHUNK_BYTES = CHUNK_BYTES + CHUNK_OVERHEAD,
    NAME_BYTES = 300,
    STACK_BYTES = 256 * 1024,
};

struct directory {
    struct disk inner;
    uint8_t key[SHA256_BYTES], at_rest_key[SHA256_BYTES];
    atomic_bool has_key, has_at_rest_key, stop;
    bool converting;
    pthread_t thread;
    struct buf clear; /* names, for the thread */
};

struct file {
    struct disk_file *inner;
    bool encrypted, at_rest;
    uint8_t salt[SALT_BYTES];
    struct crypto_aead *aead; /* NULL until it is needed */
    uint64_t index;           /* of the chunk in `plain` */
    size_t plain_bytes;       /* 0: there is none */
    uint8_t plain[CHUNK_BYTES], stored[STORED_CHUNK_BYTES];
};

#define INNER(d, op, ...) ((d)->inner.ops->op((d)->inner.ctx, ##__VA_ARGS__))

/* ---- which backups need it ---- */

static int note_header(void *ctx, const struct backup_info *info, struct err *err)
{
    (void)err;
    *(bool *)ctx = !info->sealed;
    return -E_EOF;
}

static int read_memory(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const struct str *bytes = ctx;
    const size_t left = at < bytes->n ? bytes->n - at : 0;
    *ret_n = n < left ? n : left;
    memcpy(p, bytes->p + bytes->n - left, *ret_n);
    return 0;
}

/* Leaves *plain as it is if `start` is not the start of a backup. */
static void check_header(struct str start, bool *plain)
{
    const struct backup_source source = {read_memory, &start, "backup"};
    const struct backup_visitor visitor = {.header = note_header, .ctx = plain};
    struct err err = {0};
    (void)!backup_read(&source, STR(""), &visitor, NULL, &err);
}

bool sealed_backups_has_passphrase(struct str start)
{
    bool plain = true;
    if (start.n)
        check_header(start, &plain);
    return !plain;
}

/* ---- chunks ---- */

static int prepare_cipher(struct directory *d, struct file *f)
{
    uint8_t key[SHA256_BYTES];
    if (f->aead || !(f->at_rest ? d->has_at_rest_key : d->has_key))
        return f->aead ? 0 : -E_PERM;
    int rc = hmac_sha256(str_make(f->at_rest ? d->at_rest_key : d->key, SHA256_BYTES),
                         str_make(f->salt, SALT_BYTES), key);
    if (rc == 0)
        rc = crypto_aead_new(key, &f->aead);
    mem_wipe(key, sizeof key);
    return rc;
}

static uint64_t offset_of(uint64_t index)
{
    return HEADER_BYTES + index * STORED_CHUNK_BYTES;
}

static int load_chunk(struct directory *d, struct file *f, uint64_t index)
{
    uint8_t extra[8], *body = f->stored + AEAD_NONCE_BYTES;
    size_t n = 0;
    if (f->plain_bytes && f->index == index)
        return 0;
    f->index = index;
    f->plain_bytes = 0;
    int rc = prepare_cipher(d, f);
    if (rc == 0)
        rc = INNER(d, read, f->inner, offset_of(index), f->stored, sizeof f->stored, &n);
    if (rc < 0 || !n)
        return rc;
    if (n <= CHUNK_OVERHEAD)
        return -E_CORRUPT;
    n -= CHUNK_OVERHEAD;
    put_u64(extra, index);
    rc = crypto_aead_open_at(f->aead, f->stored, str_make(extra, sizeof extra), body, n, body + n);
    if (rc == 0)
        memcpy(f->plain, body, f->plain_bytes = n);
    return rc;
}

static int store_chunk(struct directory *d, struct file *f)
{
    uint8_t extra[8], *body = f->stored + AEAD_NONCE_BYTES;
    put_u64(extra, f->index);
    crypto_random(f->stored, AEAD_NONCE_BYTES);
    memcpy(body, f->plain, f->plain_bytes);
    crypto_aead_seal_at(f->aead, f->stored, str_make(extra, sizeof extra), body, f->plain_bytes,
                        body + f->plain_bytes);
    return INNER(d, write, f->inner, offset_of(f->index), f->stored,
                 f->plain_bytes + CHUNK_OVERHEAD);
}

/* ---- files ---- */

static void file_close(void *ctx, struct disk_file *file)
{
    struct directory *d = ctx;
    struct file *f = (struct file *)file;
    if (f->inner)
        INNER(d, close, f->inner);
    crypto_aead_free(f->aead);
    mem_free_secret(f, sizeof *f);
}

static int file_open(void *ctx, const char *name, bool create, struct disk_file **ret_file)
{
    struct directory *d = ctx;
    struct file *f = mem_zalloc(sizeof *f);
    char sealed[NAME_BYTES];
    size_t n = 0;
    if (!f)
        return -E_NOMEM;
    if (!str_format(sealed, sizeof sealed, "%s" SUFFIX, name)) {
        mem_free(f);
        return -E_LIMIT;
    }
    int rc = INNER(d, open, sealed, false, &f->inner);
    if (rc == -E_NOT_FOUND)
        rc = INNER(d, open, name, create, &f->inner);
    if (rc < 0 || (rc = INNER(d, read, f->inner, 0, f->stored, HEADER_BYTES, &n)) < 0) {
        file_close(d, (struct disk_file *)f);
        return rc;
    }
    f->at_rest = n == HEADER_BYTES && memcmp(f->stored, MAGIC_AT_REST, MAGIC_BYTES) == 0;
    f->encrypted = f->at_rest || (n == HEADER_BYTES && memcmp(f->stored, MAGIC, MAGIC_BYTES) == 0);
    if (create)
        f->at_rest = cstr_eq(name, SEALED_BACKUPS_AT_REST);
    memcpy(f->salt, f->stored + MAGIC_BYTES, SALT_BYTES);
    *ret_file = (struct disk_file *)f;
    return 0;
}

static int file_read(void *ctx, struct disk_file *file, uint64_t at, void *p, size_t n,
                     size_t *ret_n)
{
    struct directory *d = ctx;
    struct file *f = (struct file *)file;
    size_t done = 0;
    if (!f->encrypted)
        return INNER(d, read, f->inner, at, p, n, ret_n);
    while (done < n) {
        const size_t skip = (at + done) % CHUNK_BYTES;
        int rc = load_chunk(d, f, (at + done) / CHUNK_BYTES);
        if (rc < 0)
            return rc;
        if (f->plain_bytes <= skip)
            break;
        const size_t part = f->plain_bytes - skip < n - done ? f->plain_bytes - skip : n - done;
        memcpy((char *)p + done, f->plain + skip, part);
        done += part;
    }
    *ret_n = done;
    return 0;
}

/* What is not known to have a passphrase is encrypted. */
static int begin_file(struct directory *d, struct file *f, struct str start)
{
    crypto_aead_free(f->aead);
    f->aead = NULL;
    f->plain_bytes = 0;
    f->encrypted = f->at_rest || (d->has_key && !sealed_backups_has_passphrase(start));
    if (!f->encrypted)
        return 0;
    crypto_random(f->salt, SALT_BYTES);
    memcpy(f->stored, f->at_rest ? MAGIC_AT_REST : MAGIC, MAGIC_BYTES);
    memcpy(f->stored + MAGIC_BYTES, f->salt, SALT_BYTES);
    return INNER(d, write, f->inner, 0, f->stored, HEADER_BYTES);
}

static int file_write(void *ctx, struct disk_file *file, uint64_t at, const void *p, size_t n)
{
    struct directory *d = ctx;
    struct file *f = (struct file *)file;
    int rc = at ? 0 : begin_file(d, f, str_make(p, n));
    if (rc == 0 && !f->encrypted)
        return INNER(d, write, f->inner, at, p, n);
    for (size_t done = 0; rc == 0 && done < n;) {
        const size_t skip = (at + done) % CHUNK_BYTES;
        const size_t part = CHUNK_BYTES - skip < n - done ? CHUNK_BYTES - skip : n - done;
        if ((rc = load_chunk(d, f, (at + done) / CHUNK_BYTES)) < 0)
            return rc;
        if (f->plain_bytes != skip)
            return -E_UNSUPPORTED;
        memcpy(f->plain + skip, (const char *)p + done, part);
        f->plain_bytes += part;
        done += part;
        rc = store_chunk(d, f);
    }
    return rc;
}

static int file_sync(void *ctx, struct disk_file *file)
{
    return INNER((struct directory *)ctx, sync, ((struct file *)file)->inner);
}

static int file_truncate(void *ctx, struct disk_file *file, uint64_t size)
{
    struct file *f = (struct file *)file;
    if (size)
        return -E_UNSUPPORTED;
    f->encrypted = false;
    return INNER((struct directory *)ctx, truncate, f->inner, 0);
}

static int file_allocate(void *ctx, struct disk_file *file, uint64_t size)
{
    (void)ctx;
    (void)file;
    (void)size;
    return -E_UNSUPPORTED;
}

static int file_size(void *ctx, struct disk_file *file, uint64_t *ret_size)
{
    const struct file *f = (struct file *)file;
    uint64_t size = 0;
    int rc = INNER((struct directory *)ctx, size, f->inner, &size);
    if (rc == 0 && f->encrypted) {
        const uint64_t last = (size - HEADER_BYTES) % STORED_CHUNK_BYTES;
        size = (size - HEADER_BYTES) / STORED_CHUNK_BYTES * CHUNK_BYTES +
               (last > CHUNK_OVERHEAD ? last - CHUNK_OVERHEAD : 0);
    }
    if (rc == 0)
        *ret_size = size;
    return rc;
}

/* ---- names ---- */

static int directory_rename(void *ctx, const char *from, const char *to)
{
    struct directory *d = ctx;
    struct disk_file *file = NULL;
    char name[NAME_BYTES];
    int rc = file_open(d, from, false, &file);
    if (rc < 0)
        return rc;
    bool fits =
        str_format(name, sizeof name, "%s%s", to, ((struct file *)file)->encrypted ? SUFFIX : "");
    file_close(d, file);
    return fits ? INNER(d, rename, from, name) : -E_LIMIT;
}

static int directory_unlink(void *ctx, const char *name)
{
    struct directory *d = ctx;
    char sealed[NAME_BYTES];
    if (!str_format(sealed, sizeof sealed, "%s" SUFFIX, name))
        return -E_LIMIT;
    const int rc = INNER(d, unlink, sealed), plain_rc = INNER(d, unlink, name);
    return rc == -E_NOT_FOUND || (rc == 0 && plain_rc != -E_NOT_FOUND) ? plain_rc : rc;
}

static bool has_encrypted_copy(const struct disk *inner, const char *name)
{
    struct disk_file *file;
    char sealed[NAME_BYTES];
    if (!str_format(sealed, sizeof sealed, "%s" SUFFIX, name))
        return false;
    if (inner->ops->open(inner->ctx, sealed, false, &file) < 0)
        return false;
    inner->ops->close(inner->ctx, file);
    return true;
}

struct listing {
    const struct disk *inner;
    int (*fn)(void *arg, const char *name);
    void *arg;
};

static int list_one(void *arg, const char *name)
{
    const struct listing *l = arg;
    char plain[NAME_BYTES];
    if (!str_ends(str_of(name), STR(SUFFIX)))
        return has_encrypted_copy(l->inner, name) ? 0 : l->fn(l->arg, name);
    if (!str_copy(plain, sizeof plain, str_make(name, strlen(name) - strlen(SUFFIX))))
        return -E_LIMIT;
    return l->fn(l->arg, plain);
}

static int directory_list(void *ctx, int (*fn)(void *arg, const char *name), void *arg)
{
    struct directory *d = ctx;
    struct listing listing = {&d->inner, fn, arg};
    return INNER(d, list, list_one, &listing);
}

static int directory_sync(void *ctx)
{
    return INNER((struct directory *)ctx, sync_dir);
}

static int directory_free_bytes(void *ctx, uint64_t *ret_bytes)
{
    return INNER((struct directory *)ctx, free_bytes, ret_bytes);
}

static void directory_done(void *ctx)
{
    struct directory *d = ctx;
    d->stop = true;
    if (d->converting)
        pthread_join(d->thread, NULL);
    INNER(d, done);
    buf_done(&d->clear);
    mem_free_secret(d, sizeof *d);
}

static int take_key(struct directory *d)
{
    if (d->has_key || !secret_file_has_key())
        return 0;
    int rc = secret_file_derive_key(STR("backups"), d->key);
    d->has_key = rc == 0;
    return rc;
}

static const struct disk_ops sealed_ops = {.open = file_open,
                                           .close = file_close,
                                           .read = file_read,
                                           .write = file_write,
                                           .sync = file_sync,
                                           .truncate = file_truncate,
                                           .allocate = file_allocate,
                                           .size = file_size,
                                           .rename = directory_rename,
                                           .unlink = directory_unlink,
                                           .sync_dir = directory_sync,
                                           .list = directory_list,
                                           .free_bytes = directory_free_bytes,
                                           .done = directory_done};

int sealed_backups_open(struct disk inner, struct disk *ret_disk)
{
    struct directory *d = mem_zalloc(sizeof *d);
    if (!d || take_key(d) < 0) {
        inner.ops->done(inner.ctx);
        mem_free(d);
        return -E_NOMEM;
    }
    d->inner = inner;
    buf_init(&d->clear, SEALED_BACKUPS_NAMES_MAX_BYTES);
    *ret_disk = (struct disk){&sealed_ops, d};
    return 0;
}

void sealed_backups_set_key(const struct disk *disk, const uint8_t key[SHA256_BYTES])
{
    struct directory *d = disk->ctx;
    if (d->has_at_rest_key)
        return;
    memcpy(d->at_rest_key, key, SHA256_BYTES);
    d->has_at_rest_key = true;
}

/* ---- backups from before there was a key ---- */

/* One that has an encrypted copy may be overwritten in part. */
static int list_if_clear(void *arg, const char *name)
{
    const struct listing *l = arg;
    const struct disk *inner = l->inner;
    struct disk_file *file;
    char start[1024];
    size_t n = 0;
    if (!str_ends(str_of(name), STR(".backup")) ||
        inner->ops->open(inner->ctx, name, false, &file) < 0)
        return 0;
    int rc = inner->ops->read(inner->ctx, file, 0, start, sizeof start, &n);
    inner->ops->close(inner->ctx, file);
    bool plain = has_encrypted_copy(inner, name);
    check_header(str_make(start, n), &plain);
    if (plain)
        buf_append(l->arg, name, strlen(name) + 1);
    return rc;
}

int sealed_backups_list_clear(const struct disk *inner, struct buf *out)
{
    struct listing listing = {.inner = inner, .arg = out};
    const int rc = inner->ops->list(inner->ctx, list_if_clear, &listing);
    return rc == 0 && out->failed ? -E_NOMEM : rc;
}

struct clear_source {
    struct disk_file *file;
    uint8_t *chunk;
};

static int copy_encrypted(void *ctx, const struct disk *sealed, struct disk_file *to)
{
    const struct clear_source *from = ctx;
    struct directory *d = sealed->ctx;
    size_t n = CHUNK_BYTES;
    int rc = 0;
    for (uint64_t at = 0; rc == 0 && n == CHUNK_BYTES; at += n) {
        rc = d->stop ? -E_CLOSED : INNER(d, read, from->file, at, from->chunk, CHUNK_BYTES, &n);
        if (rc == 0)
            rc = file_write(d, to, at, from->chunk, n);
    }
    return rc;
}

static int convert(struct directory *d, const char *name, uint8_t *chunk)
{
    struct disk_file *file;
    uint64_t size = 0;
    int rc = INNER(d, open, name, false, &file);
    if (rc < 0)
        return rc;
    if (has_encrypted_copy(&d->inner, name))
        rc = INNER(d, sync_dir);
    else
        rc = disk_replace_with(&(struct disk){&sealed_ops, d}, name, CONVERTING, copy_encrypted,
                               &(struct clear_source){file, chunk});
    if (rc == 0)
        rc = INNER(d, size, file, &size);
    mem_wipe(chunk, CHUNK_BYTES);
    for (uint64_t at = 0; rc == 0 && at < size; at += CHUNK_BYTES)
        rc = INNER(d, write, file, at, chunk, size - at < CHUNK_BYTES ? size - at : CHUNK_BYTES);
    if (rc == 0)
        rc = INNER(d, sync, file);
    INNER(d, close, file);
    return rc < 0 ? rc : INNER(d, unlink, name);
}

static void *convert_all(void *ctx)
{
    struct directory *d = ctx;
    CLEANUP_FREE uint8_t *chunk = mem_alloc(CHUNK_BYTES);
    struct str rest = buf_str(&d->clear), name;
    while (!d->stop && rest.n && str_split(&rest, 0, &name)) {
        const int rc = chunk ? convert(d, name.p, chunk) : -E_NOMEM;
        if (rc < 0 && rc != -E_CLOSED && rc != -E_NOT_FOUND)
            log_err("cannot encrypt the backup %s; the next start tries again: %s", name.p,
                    err_text(rc));
    }
    return NULL;
}

void sealed_backups_migrate(const struct disk *disk)
{
    struct directory *d = disk->ctx;
    int rc = take_key(d);
    if (rc == 0 && (!d->has_key || d->converting))
        return;
    buf_clear(&d->clear);
    if (rc == 0 && (rc = sealed_backups_list_clear(&d->inner, &d->clear)) == 0 &&
        buf_len(&d->clear))
        d->converting = (rc = thread_start(STACK_BYTES, convert_all, d, &d->thread)) == 0;
    if (rc < 0)
        log_err("cannot encrypt the stored backups; the next start tries again: %s", err_text(rc));
}
