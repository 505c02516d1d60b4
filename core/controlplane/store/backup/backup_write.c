/* Backups: writing. See backup.h. */
#include <string.h>

#include "controlplane/store/backup/backup_int.h"
#include "lib/base/str_buffer.h"
#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"
#include "controlplane/store/replace.h"
#include "controlplane/store/value.h"

int backup_writer_init(struct backup_writer *w, const struct backup_options *o)
{
    struct crypto_aead *aead = NULL;
    if (o->seal) {
        int rc = crypto_aead_new(o->seal->values_key, &aead);
        if (rc < 0)
            return rc;
    }
    *w = (struct backup_writer){.snapshot = store_snapshot_ref(o->snapshot),
                                .aead = aead,
                                .compress = o->compress,
                                .origin = o->origin,
                                .time_s = o->time_s};
    if (o->seal)
        w->seal = *o->seal;
    mem_wipe(w->seal.values_key, sizeof w->seal.values_key);
    str_shorten(w->cluster, sizeof w->cluster, o->cluster);
    str_shorten(w->program, sizeof w->program, o->program);
    sha256_init(&w->sum);
    buf_init(&w->plain, BACKUP_SECTION_MOST);
    buf_init(&w->compressed, BACKUP_SECTION_MOST);
    return 0;
}

void backup_writer_done(struct backup_writer *w)
{
    if (w->snapshot)
        store_snapshot_release(w->snapshot);
    crypto_aead_free(w->aead);
    buf_done(&w->plain);
    buf_done(&w->compressed);
    *w = (struct backup_writer){0};
}

/* ---- sections ---- */

static void section_head(struct backup_writer *w, uint32_t kind, size_t size,
                         char head[BACKUP_SECTION_HEAD])
{
    put_u32(head, kind);
    put_u32(head + 4, (uint32_t)size);
    put_u64(head + 8, w->number++);
}

/* What lies in out from `from` on is counted; crc: of it the section's, behind. */
static void section_end(struct backup_writer *w, struct buf *out, size_t from)
{
    char crc[4];
    if (out->failed)
        return;
    put_u32(crc, crc32c(0, buf_str(out).p + from, buf_len(out) - from));
    buf_append(out, crc, 4);
    if (!out->failed)
        sha256_update(&w->sum, buf_str(out).p + from, buf_len(out) - from);
}

static void section_put(struct backup_writer *w, struct buf *out, uint32_t kind, struct str payload)
{
    char head[BACKUP_SECTION_HEAD];
    size_t from = buf_len(out);
    section_head(w, kind, payload.n, head);
    buf_append(out, head, sizeof head);
    buf_append_str(out, payload);
    section_end(w, out, from);
}

static void put_text(struct buf *b, const char *text)
{
    char size[2];
    put_u16(size, (uint16_t)strlen(text));
    buf_append(b, size, 2);
    buf_puts(b, text);
}

static void put_header(struct backup_writer *w, struct buf *out)
{
    char fixed[BACKUP_HEADER_FIXED];
    put_u64(fixed, (uint64_t)store_snapshot_revision(w->snapshot));
    put_u64(fixed + 8, (uint64_t)w->time_s);
    put_u32(fixed + 16, (w->aead ? BACKUP_SEALED : 0) | (w->compress ? BACKUP_COMPRESSED : 0));
    buf_clear(&w->plain);
    buf_append(&w->plain, fixed, sizeof fixed);
    put_text(&w->plain, w->cluster);
    put_text(&w->plain, w->program);
    put_text(&w->plain, w->origin.cluster_id);
    put_text(&w->plain, w->origin.backup);
    put_u64(fixed, (uint64_t)w->origin.time_s);
    buf_append(&w->plain, fixed, sizeof(uint64_t));
    size_t from = buf_len(out);
    section_put(w, out, BACKUP_HEADER, buf_str(&w->plain));
    if (!out->failed)
        sha256_of(str_make(buf_str(out).p + from, buf_len(out) - from), w->header_sum);
}

static void put_seal(struct backup_writer *w, struct buf *out)
{
    char bytes[BACKUP_SEAL_BYTES];
    put_u32(bytes, w->seal.rounds);
    memcpy(bytes + 4, w->seal.salt, BACKUP_SALT);
    memcpy(bytes + 4 + BACKUP_SALT, w->seal.id, BACKUP_SALT);
    memcpy(bytes + 4 + 2 * BACKUP_SALT, w->seal.check, SHA256_BYTES);
    section_put(w, out, BACKUP_SEAL, str_make(bytes, sizeof bytes));
    if (w->seal.keys.n)
        section_put(w, out, BACKUP_KEYS, w->seal.keys);
}

static void begin(struct backup_writer *w, struct buf *out)
{
    char preamble[BACKUP_PREAMBLE];
    memcpy(preamble, backup_magic, 8);
    put_u32(preamble + 8, w->compress ? BACKUP_VERSION : 1);
    put_u32(preamble + 12, w->compress ? BACKUP_VERSION : 1);
    buf_append(out, preamble, sizeof preamble);
    sha256_update(&w->sum, preamble, sizeof preamble);
    put_header(w, out);
    if (w->aead)
        put_seal(w, out);
}

/* ---- values ---- */

static bool add_value(void *ctx, struct store_value *v)
{
    struct backup_writer *w = ctx;
    struct str key = store_value_key(v);
    char head[BACKUP_VALUE_HEAD];
    if (str_is(key, BACKUP_CLUSTER_ID_KEY) || str_is(key, BACKUP_RESTORED_RUN_KEY) || replace_is_in_area(key))
        return true;
    put_u16(head, (uint16_t)v->key_size);
    put_u32(head + 2, v->size);
    put_u64(head + 6, (uint64_t)v->create_revision);
    put_u64(head + 14, (uint64_t)v->mod_revision);
    put_u64(head + 22, (uint64_t)v->version);
    buf_append(&w->plain, head, sizeof head);
    store_value_append(&w->plain, v);
    /* The least key behind this one is it and a zero byte. */
    memcpy(w->next, key.p, key.n);
    w->next[key.n] = 0;
    w->next_size = key.n + 1;
    w->values++;
    return !w->plain.failed && buf_len(&w->plain) < BACKUP_PIECE_BYTES;
}

static int put_sealed(struct backup_writer *w, struct str payload, struct buf *out)
{
    char extra[BACKUP_SECTION_HEAD + SHA256_BYTES];
    uint8_t nonce[AEAD_NONCE_BYTES];
    size_t from = buf_len(out);
    backup_nonce(w->number, nonce);
    section_head(w, BACKUP_VALUES, payload.n + AEAD_TAG_BYTES, extra);
    memcpy(extra + BACKUP_SECTION_HEAD, w->header_sum, SHA256_BYTES);
    buf_append(out, extra, BACKUP_SECTION_HEAD);
    int rc = crypto_aead_seal(w->aead, nonce, str_make(extra, sizeof extra), payload, out);
    if (rc < 0)
        return rc;
    section_end(w, out, from);
    return 0;
}

/* One section; an empty one is the last. */
static int put_values(struct backup_writer *w, struct buf *out)
{
    buf_clear(&w->plain);
    store_snapshot_range(w->snapshot, str_make(w->next, w->next_size), STR(""), add_value, w);
    if (w->plain.failed)
        return -E_NOMEM;
    struct str payload = buf_str(&w->plain);
    if (!payload.n) {
        w->at = BACKUP_AT_TRAILER;
    } else if (w->compress) {
        buf_clear(&w->compressed);
        int rc = zstd_frame_compress(payload, &w->compressed);
        if (rc < 0)
            return rc;
        payload = buf_str(&w->compressed);
    }
    if (w->aead)
        return put_sealed(w, payload, out);
    section_put(w, out, BACKUP_VALUES, payload);
    return 0;
}

static void put_trailer(struct backup_writer *w, struct buf *out)
{
    char head[BACKUP_SECTION_HEAD + BACKUP_TRAILER_BYTES];
    char *payload = head + BACKUP_SECTION_HEAD;
    uint64_t sections = w->number;
    section_head(w, BACKUP_TRAILER, BACKUP_TRAILER_BYTES, head);
    put_u64(payload, sections);
    put_u64(payload + 8, w->values);
    sha256_update(&w->sum, head, BACKUP_SECTION_HEAD + 16);
    sha256_final(&w->sum, w->file_sum);
    memcpy(payload + 16, w->file_sum, SHA256_BYTES);
    size_t from = buf_len(out);
    buf_append(out, head, sizeof head);
    if (out->failed)
        return;
    char crc[4];
    put_u32(crc, crc32c(0, buf_str(out).p + from, sizeof head));
    buf_append(out, crc, 4);
}

int backup_writer_next(struct backup_writer *w, struct buf *out)
{
    int rc = 0;
    if (w->at == BACKUP_AT_HEADER) {
        begin(w, out);
        w->at = BACKUP_AT_VALUES;
    } else if (w->at == BACKUP_AT_VALUES) {
        rc = put_values(w, out);
    } else if (w->at == BACKUP_AT_TRAILER) {
        put_trailer(w, out);
        w->at = BACKUP_AT_END;
    }
    if (rc < 0 || out->failed || w->plain.failed)
        return rc < 0 ? rc : -E_NOMEM;
    return w->at != BACKUP_AT_END;
}
