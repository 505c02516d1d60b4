/* See spool.h. The file holds the full blocks, each with its tag; the last one stays in memory. */
#include "cmd/cli/spool.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"

enum { BLOCK_BYTES = 16 * 1024 };

struct block {
    char bytes[BLOCK_BYTES];
    uint8_t tag[AEAD_TAG_BYTES];
};

struct spool {
    struct workstation_output file;
    char name[PATH_MAX];
    struct crypto_aead *aead;
    uint64_t size_bytes;
    struct block last, loaded;
};

static void make_nonce(uint64_t index, uint8_t ret_nonce[AEAD_NONCE_BYTES])
{
    memset(ret_nonce, 0, AEAD_NONCE_BYTES);
    memcpy(ret_nonce, &index, sizeof index);
}

int spool_open_plain(struct workstation_output *file, char name[PATH_MAX], struct err *err)
{
    const char *dir = getenv("TMPDIR");
    char id[37];
    crypto_uuid(id);
    STR_MUST_FORMAT(name, PATH_MAX, "%.4000s/keelson-%s", dir && dir[0] ? dir : "/tmp", id);
    const int rc = workstation_output_open(file, name, err);
    return rc < 0 ? err_wrap(err, rc, "set TMPDIR to a writable directory") : 0;
}

int spool_new(struct spool **ret_spool, struct err *err)
{
    uint8_t key[AEAD_KEY_BYTES];
    struct spool *s = mem_zalloc(sizeof *s);
    crypto_random(key, sizeof key);
    int rc = s ? crypto_aead_new(key, &s->aead) : -E_NOMEM;
    mem_wipe(key, sizeof key);
    if (rc < 0) {
        mem_free(s);
        return err_set(err, -rc, "cannot encrypt a temporary file: %s", err_text(rc));
    }
    if ((rc = spool_open_plain(&s->file, s->name, err)) < 0) {
        crypto_aead_free(s->aead);
        mem_free(s);
        return rc;
    }
    *ret_spool = s;
    return 0;
}

void spool_free(struct spool *s)
{
    if (!s)
        return;
    workstation_output_close(&s->file);
    crypto_aead_free(s->aead);
    mem_free_secret(s, sizeof *s);
}

uint64_t spool_size(const struct spool *s)
{
    return s->size_bytes;
}

int spool_append(struct spool *s, struct str bytes, struct err *err)
{
    uint8_t nonce[AEAD_NONCE_BYTES];
    while (bytes.n) {
        const size_t used = s->size_bytes % BLOCK_BYTES;
        const size_t n = bytes.n < BLOCK_BYTES - used ? bytes.n : BLOCK_BYTES - used;
        make_nonce(s->size_bytes / BLOCK_BYTES, nonce);
        memcpy(s->last.bytes + used, bytes.p, n);
        bytes = str_make(bytes.p + n, bytes.n - n);
        s->size_bytes += n;
        if (used + n < BLOCK_BYTES)
            break;
        crypto_aead_seal_at(s->aead, nonce, STR(""), s->last.bytes, BLOCK_BYTES, s->last.tag);
        const int rc = workstation_output_write(&s->file, str_make(&s->last, sizeof s->last), err);
        if (rc < 0)
            return err_wrap(err, rc, "set TMPDIR to a directory with more room");
    }
    return 0;
}

static int load(struct spool *s, uint64_t index)
{
    uint8_t nonce[AEAD_NONCE_BYTES];
    struct block *b = &s->loaded;
    const ssize_t got = pread(s->file.fd, b, sizeof *b, (off_t)(index * sizeof *b));
    if (got != (ssize_t)sizeof *b)
        return got < 0 ? -err_from_errno(errno) : -E_IO;
    make_nonce(index, nonce);
    return crypto_aead_open_at(s->aead, nonce, STR(""), b->bytes, BLOCK_BYTES, b->tag);
}

int spool_read(struct spool *s, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    const uint64_t left = at < s->size_bytes ? s->size_bytes - at : 0;
    const size_t total = n < left ? n : (size_t)left;
    for (size_t done = 0, step; done < total; done += step) {
        const uint64_t index = (at + done) / BLOCK_BYTES;
        const size_t skip = (at + done) % BLOCK_BYTES;
        const bool is_last = index == s->size_bytes / BLOCK_BYTES;
        const int rc = is_last ? 0 : load(s, index);
        if (rc < 0)
            return rc;
        step = total - done < BLOCK_BYTES - skip ? total - done : BLOCK_BYTES - skip;
        memcpy((char *)p + done, (is_last ? s->last.bytes : s->loaded.bytes) + skip, step);
    }
    *ret_n = total;
    return 0;
}
