/* See keys_backup.h. Packed, little-endian: u32 rounds, salt, id, check, values key, sealed keys. */
#include "controlplane/keys/keys_backup.h"

#include <string.h>

#include "lib/ipc/start_msg.h"
#include "controlplane/keys/key_bundle.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { STACK_BYTES = 256 * 1024 };
enum { PACKED_HEAD = 4 + 2 * BACKUP_SALT + SHA256_BYTES + AEAD_KEY_BYTES };

static void forget_passphrase(struct keys_backup *b)
{
    if (b->passphrase.data)
        mem_wipe(b->passphrase.data, b->passphrase.cap);
    buf_done(&b->passphrase);
}

int keys_backup_open(struct keys_backup *b, int fd, struct err *err)
{
    size_t n = 0;
    *b = (struct keys_backup){.there = fd >= 0};
    buf_init(&b->passphrase, CONFIG_PASSPHRASE);
    if (fd < 0)
        return 0;
    char *room = buf_reserve(&b->passphrase, CONFIG_PASSPHRASE);
    int rc = room ? file_read_fd(fd, room, CONFIG_PASSPHRASE, &n, err) : err_set(err, E_NOMEM, "out of memory");
    fd_close(fd);
    if (rc < 0)
        return err_wrap(err, rc, "the passphrase of backups");
    buf_commit(&b->passphrase, n);
    crypto_random(b->salt, sizeof b->salt);
    return 0;
}

static void join(struct keys_backup *b)
{
    if (b->deriving)
        pthread_join(b->thread, NULL);
    b->deriving = false;
}

void keys_backup_done(struct keys_backup *b)
{
    join(b);
    forget_passphrase(b);
    mem_wipe(b->master, sizeof b->master);
}

static void *thread_main(void *ctx)
{
    struct keys_backup *b = ctx;
    b->result = crypto_pbkdf2(buf_str(&b->passphrase), str_make(b->salt, sizeof b->salt), BACKUP_ROUNDS, b->master);
    return NULL;
}

int keys_backup_derive(struct keys_backup *b)
{
    if (!b->there || b->derived)
        return 0;
    if (!b->deriving) {
        b->result = -E_AGAIN;
        if (thread_start(STACK_BYTES, thread_main, b, &b->thread) < 0)
            return -E_NOMEM;
        b->deriving = true;
    }
    int rc = b->result;
    if (rc != -E_AGAIN)
        join(b);
    if (rc == 0) {
        forget_passphrase(b);
        b->derived = true;
    }
    return rc;
}

static void pack(const struct backup_seal *s, struct buf *out)
{
    uint8_t rounds[4] = {(uint8_t)s->rounds, (uint8_t)(s->rounds >> 8), (uint8_t)(s->rounds >> 16),
                         (uint8_t)(s->rounds >> 24)};
    buf_append(out, rounds, sizeof rounds);
    buf_append(out, s->salt, sizeof s->salt);
    buf_append(out, s->id, sizeof s->id);
    buf_append(out, s->check, sizeof s->check);
    buf_append(out, s->values_key, sizeof s->values_key);
}

int keys_backup_seal(struct keys_backup *b, int dir_fd, struct buf *out, struct err *err)
{
    struct backup_seal seal;
    CLEANUP_BUF struct buf bundle;
    buf_init(&bundle, KEY_BUNDLE_MOST);
    if (!b->there)
        return 0;
    int rc = key_bundle_read(dir_fd, &bundle, err);
    if (rc == 0) {
        rc = backup_seal_new(b->master, b->salt, BACKUP_ROUNDS, &seal);
        if (rc == 0) {
            pack(&seal, out);
            rc = backup_keys_seal(b->master, &seal, buf_str(&bundle), out);
        }
        mem_wipe(&seal, sizeof seal);
        if (rc < 0 || out->failed)
            rc = err_set(err, E_NOMEM, "encrypting the keys: %s", err_text(E_NOMEM));
    }
    if (bundle.data)
        mem_wipe(bundle.data, bundle.cap);
    return rc;
}

int keys_backup_unpack(struct str packed, struct backup_seal *ret_seal)
{
    const uint8_t *p = (const uint8_t *)packed.p;
    if (packed.n < PACKED_HEAD || packed.n > PACKED_HEAD + BACKUP_KEYS_MOST)
        return -E_SYNTAX;
    *ret_seal = (struct backup_seal){
        .rounds = p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24,
        .keys = str_make(packed.p + PACKED_HEAD, packed.n - PACKED_HEAD)};
    p += 4;
    memcpy(ret_seal->salt, p, BACKUP_SALT);
    memcpy(ret_seal->id, p + BACKUP_SALT, BACKUP_SALT);
    memcpy(ret_seal->check, p + 2 * BACKUP_SALT, SHA256_BYTES);
    memcpy(ret_seal->values_key, p + 2 * BACKUP_SALT + SHA256_BYTES, AEAD_KEY_BYTES);
    return 0;
}
