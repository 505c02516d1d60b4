/* Backups: reading, which believes nothing before it is checked. See backup.h. */
#include <inttypes.h>
#include <string.h>

#include "lib/codec/passphrase_text.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "controlplane/store/backup/backup_int.h"
#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"
#include "controlplane/store/value.h"

struct reader {
    const struct backup_source *source;
    const struct backup_visitor *visitor;
    const struct backup_writer *writer; /* of backup_verify; it lends aead */
    struct backup_info info;
    struct passphrase_forms passphrase;
    struct err *err;
    uint64_t at, number;
    struct sha256 sum;
    struct buf section, plain; /* head, payload and checksum; what was sealed */
    struct buf values;         /* what was compressed */
    uint8_t header_sum[SHA256_BYTES];
    bool have_header, have_seal, compressed, values_end;
    uint8_t master[SHA256_BYTES], id[BACKUP_SALT];
    struct crypto_aead *aead;
    size_t last_size; /* key of the newest value; 0: none yet */
    char last[STORE_KEY_MAX];
};

static int corrupt(struct reader *r, const char *what)
{
    return err_set(r->err, E_CORRUPT,
                   "backup %s, offset %" PRIu64 ": %s; it is corrupt or incomplete: use another backup",
                   r->source->name, r->at, what);
}

static int failed(struct reader *r, int rc)
{
    return err_set(r->err, -rc, "backup %s, offset %" PRIu64 ": reading: %s", r->source->name, r->at,
                   err_text(rc));
}

static int read_bytes(struct reader *r, struct buf *b, size_t n)
{
    size_t got = 0;
    char *p = buf_reserve(b, n);
    if (!p)
        return failed(r, -E_NOMEM);
    int rc = r->source->read(r->source->ctx, r->at, p, n, &got);
    if (rc < 0)
        return failed(r, rc);
    if (got < n)
        return corrupt(r, "unexpected end of file");
    buf_commit(b, n);
    r->at += n;
    return 0;
}

static int read_preamble(struct reader *r)
{
    buf_clear(&r->section);
    int rc = read_bytes(r, &r->section, BACKUP_PREAMBLE);
    if (rc < 0)
        return rc;
    const char *p = buf_str(&r->section).p;
    if (memcmp(p, backup_magic, sizeof backup_magic) != 0)
        return err_set(r->err, E_CORRUPT, "backup %s: not a backup file", r->source->name);
    uint32_t version = get_u32(p + 8), least = get_u32(p + 12);
    if (least > BACKUP_VERSION)
        return err_set(r->err, E_UNSUPPORTED,
                       "backup %s: format version %" PRIu32 " requires reader version %" PRIu32 " or later, but this "
                       "program supports up to %d: use a newer release",
                       r->source->name, version, least, BACKUP_VERSION);
    if (version < 1 || least < 1 || least > version)
        return corrupt(r, "an invalid version");
    r->info.version = version;
    sha256_update(&r->sum, p, BACKUP_PREAMBLE);
    return 0;
}

/* ---- sections ---- */

static bool take_text(struct str *rest, char text[BACKUP_TEXT])
{
    if (rest->n < 2)
        return false;
    size_t n = get_u16(rest->p);
    if (rest->n - 2 < n || n >= BACKUP_TEXT || memchr(rest->p + 2, 0, n))
        return false;
    memcpy(text, rest->p + 2, n);
    text[n] = 0;
    *rest = str_make(rest->p + 2 + n, rest->n - 2 - n);
    return true;
}

void backup_info_format_run(const struct backup_info *info, char ret_text[BACKUP_RUN_TEXT])
{
    char file[TIME_TEXT], run[TIME_TEXT];
    time_format(info->time_s * 1000000, file);
    time_format(info->origin.time_s * 1000000, run);
    if (info->origin.backup[0])
        STR_MUST_FORMAT(ret_text, BACKUP_RUN_TEXT, "%s %s %s", file, run, info->origin.backup);
    else
        STR_MUST_FORMAT(ret_text, BACKUP_RUN_TEXT, "%s", file);
}

/* Releases before 0.5.0 wrote none. */
static struct backup_origin origin_of(struct str rest)
{
    struct backup_origin o = {0};
    if (!take_text(&rest, o.cluster_id) || !take_text(&rest, o.backup) || rest.n < sizeof(uint64_t) ||
        get_u64(rest.p) > (uint64_t)BACKUP_TIME_MOST)
        return (struct backup_origin){0};
    o.time_s = (int64_t)get_u64(rest.p);
    return o;
}

static int read_header(struct reader *r, struct str payload)
{
    struct backup_info *i = &r->info;
    if (r->have_header || payload.n < BACKUP_HEADER_FIXED)
        return corrupt(r, "a bad header");
    struct str rest = str_make(payload.p + BACKUP_HEADER_FIXED, payload.n - BACKUP_HEADER_FIXED);
    uint32_t flags = get_u32(payload.p + 16);
    i->revision = (int64_t)get_u64(payload.p);
    i->time_s = (int64_t)get_u64(payload.p + 8);
    uint32_t known = BACKUP_SEALED | (i->version >= 2 ? BACKUP_COMPRESSED : 0);
    i->sealed = flags & BACKUP_SEALED;
    r->compressed = flags & BACKUP_COMPRESSED;
    if (i->revision < 1 || i->time_s < 0 || i->time_s > BACKUP_TIME_MOST || flags & ~known || !take_text(&rest, i->cluster) ||
        !take_text(&rest, i->program))
        return corrupt(r, "a bad header");
    i->origin = origin_of(rest);
    sha256_of(buf_str(&r->section), r->header_sum);
    r->have_header = true;
    return r->visitor->header ? r->visitor->header(r->visitor->ctx, i, r->err) : 0;
}

static int find_master_key(struct reader *r, struct str seal, uint32_t rounds)
{
    uint8_t check[SHA256_BYTES];
    if (!r->passphrase.count)
        return err_set(r->err, E_UNAUTHORIZED, "backup %s: it is encrypted: set backup.passphrase in keelson.yaml",
                       r->source->name);
    for (size_t i = 0; i < r->passphrase.count; i++) {
        int rc = crypto_pbkdf2(r->passphrase.at[i], str_make(seal.p + 4, BACKUP_SALT), rounds, r->master);
        if (rc == 0)
            rc = backup_derive(r->master, "check", r->id, check);
        if (rc < 0)
            return failed(r, rc);
        if (crypto_equal(check, seal.p + 4 + 2 * BACKUP_SALT, SHA256_BYTES)) {
            r->info.passphrase_form = i;
            return 0;
        }
    }
    return err_set(r->err, E_UNAUTHORIZED,
                   "backup %s: it is encrypted with a different passphrase (include any spaces that "
                   "backup.passphrase had around it)", r->source->name);
}

static int read_seal(struct reader *r, struct str payload)
{
    uint8_t key[SHA256_BYTES];
    if (!r->info.sealed || r->have_seal || payload.n != BACKUP_SEAL_BYTES)
        return corrupt(r, "a bad seal");
    uint32_t rounds = get_u32(payload.p);
    if (rounds < 1 || rounds > BACKUP_ROUNDS_MOST)
        return corrupt(r, "a bad seal");
    r->have_seal = true;
    memcpy(r->id, payload.p + 4 + BACKUP_SALT, BACKUP_SALT);
    if (r->writer) {
        r->aead = r->writer->aead;
        return 0;
    }
    int rc = find_master_key(r, payload, rounds);
    if (rc < 0)
        return rc;
    rc = backup_derive(r->master, "values", r->id, key);
    if (rc == 0)
        rc = crypto_aead_new(key, &r->aead);
    mem_wipe(key, sizeof key);
    return rc < 0 ? failed(r, rc) : 0;
}

static int read_keys(struct reader *r, struct str payload)
{
    if (!r->aead || r->info.has_keys || r->last_size || payload.n > BACKUP_KEYS_MOST)
        return corrupt(r, "keys in the wrong place");
    r->info.has_keys = true;
    if (r->writer)
        return 0;
    buf_clear(&r->plain);
    int rc = backup_keys_open(r->master, r->id, payload, &r->plain);
    if (rc == -E_CORRUPT)
        return corrupt(r, "keys that cannot be decrypted");
    if (rc < 0)
        return failed(r, rc);
    if (r->visitor->keys)
        rc = r->visitor->keys(r->visitor->ctx, buf_str(&r->plain), r->err);
    mem_wipe(r->plain.data, r->plain.cap);
    return rc;
}

/* ---- values ---- */

static int visit_value(struct reader *r, const char *head, struct str key, struct str bytes)
{
    struct store_value *v;
    int rc = store_value_new(key, bytes, r->visitor->attach_free, &v);
    if (rc < 0)
        return failed(r, rc);
    v->create_revision = (int64_t)get_u64(head + 6);
    v->mod_revision = (int64_t)get_u64(head + 14);
    v->version = (int64_t)get_u64(head + 22);
    rc = r->visitor->value(r->visitor->ctx, v, r->err);
    store_value_unref(v);
    return rc;
}

static int take_value(struct reader *r, struct str *rest)
{
    const char *p = rest->p;
    if (rest->n < BACKUP_VALUE_HEAD)
        return corrupt(r, "a truncated value");
    size_t key_size = get_u16(p), size = get_u32(p + 2), left = rest->n - BACKUP_VALUE_HEAD;
    int64_t created = (int64_t)get_u64(p + 6), modified = (int64_t)get_u64(p + 14),
            version = (int64_t)get_u64(p + 22);
    struct str key = str_make(p + BACKUP_VALUE_HEAD, key_size);
    if (key_size == 0 || key_size > STORE_KEY_MAX || size > LIMIT_OBJECT_BYTES || left < key_size ||
        left - key_size < size)
        return corrupt(r, "a truncated value");
    if (created < 1 || modified < created || modified > r->info.revision || version < 1)
        return corrupt(r, "a value with invalid revisions");
    if (r->last_size && str_cmp(str_make(r->last, r->last_size), key) >= 0)
        return corrupt(r, "keys out of order");
    memcpy(r->last, key.p, key_size);
    r->last_size = key_size;
    r->info.values++;
    *rest = str_make(key.p + key_size + size, left - key_size - size);
    return r->visitor->value ? visit_value(r, p, key, str_make(key.p + key_size, size)) : 0;
}

static int decompress(struct reader *r, struct str *payload)
{
    buf_clear(&r->values);
    int rc = zstd_frame_decompress(*payload, BACKUP_VALUES_MAX_BYTES, &r->values);
    if (rc < 0)
        return rc == -E_CORRUPT ? corrupt(r, "values that cannot be decompressed") : failed(r, rc);
    *payload = buf_str(&r->values);
    return 0;
}

static int read_values(struct reader *r, struct str payload)
{
    if (r->values_end || r->info.sealed != (r->aead != NULL))
        return corrupt(r, "values in the wrong place");
    if (r->aead) {
        char extra[BACKUP_SECTION_HEAD + SHA256_BYTES];
        uint8_t nonce[AEAD_NONCE_BYTES];
        memcpy(extra, buf_str(&r->section).p, BACKUP_SECTION_HEAD);
        memcpy(extra + BACKUP_SECTION_HEAD, r->header_sum, SHA256_BYTES);
        backup_nonce(r->number, nonce);
        buf_clear(&r->plain);
        int rc = crypto_aead_open(r->aead, nonce, str_make(extra, sizeof extra), payload, &r->plain);
        if (rc == -E_CORRUPT)
            return corrupt(r, "values that cannot be decrypted");
        if (rc < 0)
            return failed(r, rc);
        payload = buf_str(&r->plain);
    }
    r->values_end = payload.n == 0;
    int rc = r->compressed && payload.n ? decompress(r, &payload) : 0;
    while (payload.n && rc == 0)
        rc = take_value(r, &payload);
    return rc;
}

static int read_trailer(struct reader *r, struct str payload)
{
    uint8_t sum[SHA256_BYTES];
    char more;
    size_t got = 0;
    sha256_final(&r->sum, sum);
    if (payload.n != BACKUP_TRAILER_BYTES || !r->values_end || get_u64(payload.p) != r->number ||
        get_u64(payload.p + 8) != r->info.values)
        return corrupt(r, "a trailer that does not match the contents");
    if (memcmp(payload.p + 16, sum, SHA256_BYTES) != 0 ||
        (r->writer && memcmp(r->writer->file_sum, sum, SHA256_BYTES) != 0))
        return corrupt(r, "SHA-256 checksum mismatch");
    int rc = r->source->read(r->source->ctx, r->at, &more, 1, &got);
    if (rc < 0)
        return failed(r, rc);
    return got ? corrupt(r, "data after the trailer") : 0;
}

static int dispatch(struct reader *r, uint32_t kind, struct str payload)
{
    if (!r->have_header && kind != BACKUP_HEADER)
        return corrupt(r, "it does not begin with a header");
    switch (kind) {
    case BACKUP_HEADER:
        return read_header(r, payload);
    case BACKUP_SEAL:
        return read_seal(r, payload);
    case BACKUP_KEYS:
        return read_keys(r, payload);
    case BACKUP_VALUES:
        return read_values(r, payload);
    default:
        if (kind & (uint32_t)BACKUP_OPTIONAL)
            return 0;
        return err_set(r->err, E_UNSUPPORTED,
                       "backup %s, offset %" PRIu64 ": unknown section type %" PRIu32 ": use a newer release",
                       r->source->name, r->at, kind);
    }
}

/* 1 more sections; 0 that was the last. */
static int read_section(struct reader *r)
{
    buf_clear(&r->section);
    int rc = read_bytes(r, &r->section, BACKUP_SECTION_HEAD);
    if (rc < 0)
        return rc;
    uint32_t kind = get_u32(buf_str(&r->section).p), size = get_u32(buf_str(&r->section).p + 4);
    if (size > BACKUP_SECTION_MOST)
        return corrupt(r, "a bad section");
    if ((rc = read_bytes(r, &r->section, (size_t)size + 4)) < 0)
        return rc;
    const char *p = buf_str(&r->section).p;
    size_t n = BACKUP_SECTION_HEAD + (size_t)size;
    if (get_u32(p + n) != crc32c(0, p, n) || get_u64(p + 8) != r->number)
        return corrupt(r, "a bad section");
    struct str payload = str_make(p + BACKUP_SECTION_HEAD, size);
    if (kind == BACKUP_TRAILER) {
        sha256_update(&r->sum, p, size >= 16 ? BACKUP_SECTION_HEAD + 16 : n);
        return read_trailer(r, payload);
    }
    sha256_update(&r->sum, p, n + 4);
    rc = dispatch(r, kind, payload);
    r->number++;
    return rc < 0 ? rc : 1;
}

static int read_all(const struct backup_source *source, struct str passphrase, const struct backup_writer *writer,
                    const struct backup_visitor *visitor, struct backup_info *ret_info, struct err *err)
{
    static const struct backup_visitor nobody;
    struct reader *r = mem_zalloc(sizeof *r);
    if (!r)
        return err_set(err, E_NOMEM, "backup %s: %s", source->name, err_text(E_NOMEM));
    r->source = source;
    r->visitor = visitor ? visitor : &nobody;
    passphrase_forms_init(&r->passphrase, passphrase);
    r->writer = writer;
    r->err = err;
    sha256_init(&r->sum);
    buf_init(&r->section, BACKUP_SECTION_HEAD + BACKUP_SECTION_MOST + 4);
    buf_init(&r->plain, BACKUP_SECTION_MOST);
    buf_init(&r->values, BACKUP_VALUES_MAX_BYTES);
    int rc = read_preamble(r);
    if (rc == 0) {
        while ((rc = read_section(r)) > 0)
            ;
    }
    if (rc == 0 && ret_info) {
        r->info.bytes = r->at;
        *ret_info = r->info;
    }
    buf_done(&r->section);
    buf_done(&r->plain);
    buf_done(&r->values);
    if (!writer)
        crypto_aead_free(r->aead);
    mem_free_secret(r, sizeof *r);
    return rc;
}

int backup_read(const struct backup_source *source, struct str passphrase,
                const struct backup_visitor *visitor, struct backup_info *ret_info, struct err *err)
{
    return read_all(source, passphrase, NULL, visitor, ret_info, err);
}

int backup_verify(const struct backup_source *source, const struct backup_writer *w, struct err *err)
{
    return read_all(source, STR(""), w, NULL, NULL, err);
}
