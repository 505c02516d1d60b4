/* See volume_archive.h. */
#include "lib/port/volume_archive.h"

#include <inttypes.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/archive/tar_write.h"

#define COMMENT "36 comment=keelson volume archive 1\n"

static void make_header(char ret_header[VOLUME_ARCHIVE_HEADER_BYTES])
{
    const struct tar_header h = tar_global_header(sizeof COMMENT - 1);
    memset(ret_header, 0, VOLUME_ARCHIVE_HEADER_BYTES);
    memcpy(ret_header, &h, sizeof h);
    memcpy(ret_header + sizeof h, COMMENT, sizeof COMMENT);
}

static void make_trailer(struct sha256 *hash, const struct volume_archive_notes *notes,
                         char ret_trailer[VOLUME_ARCHIVE_TRAILER_BYTES])
{
    uint8_t digest[SHA256_BYTES];
    char errors[24] = "";
    if (notes->errors)
        STR_MUST_FORMAT(errors, sizeof errors, " %" PRIu64, notes->errors);
    memset(ret_trailer, 0, VOLUME_ARCHIVE_TRAILER_BYTES);
    STR_MUST_FORMAT(ret_trailer, VOLUME_ARCHIVE_TRAILER_BYTES,
                    "keelson %" PRIu64 " %" PRIu64 " %" PRIu64 "%s sha256:", notes->changed,
                    notes->omitted, notes->unlinked, errors);
    const size_t n = strlen(ret_trailer);
    sha256_update(hash, ret_trailer, n);
    sha256_final(hash, digest);
    hex_encode(ret_trailer + n, digest, sizeof digest);
    ret_trailer[n + 2 * sizeof digest] = '\n';
}

void volume_archive_put_header(struct buf *out)
{
    char header[VOLUME_ARCHIVE_HEADER_BYTES];
    make_header(header);
    buf_append(out, header, sizeof header);
}

void volume_archive_put_trailer(struct buf *out, struct sha256 *hash,
                                const struct volume_archive_notes *notes)
{
    char trailer[VOLUME_ARCHIVE_TRAILER_BYTES];
    make_trailer(hash, notes, trailer);
    buf_append(out, trailer, sizeof trailer);
}

void volume_archive_check_init(struct volume_archive_check *c)
{
    *c = (struct volume_archive_check){0};
    sha256_init(&c->hash);
    make_header(c->header);
}

static size_t min_size(size_t a, size_t b)
{
    return a < b ? a : b;
}

int volume_archive_check_feed(struct volume_archive_check *c, struct str bytes, struct err *err)
{
    if (!bytes.n)
        return 0;
    if (c->size_bytes < sizeof c->header &&
        memcmp(c->header + c->size_bytes, bytes.p,
               min_size(bytes.n, sizeof c->header - c->size_bytes)) != 0)
        return err_set(err, E_INVALID, "this is not an archive that keelson volume export wrote");
    c->size_bytes += bytes.n;
    const size_t kept_new = min_size(bytes.n, sizeof c->last);
    const size_t kept_old = min_size(c->last_bytes, sizeof c->last - kept_new);
    sha256_update(&c->hash, c->last, c->last_bytes - kept_old);
    sha256_update(&c->hash, bytes.p, bytes.n - kept_new);
    memmove(c->last, c->last + c->last_bytes - kept_old, kept_old);
    memcpy(c->last + kept_old, bytes.p + bytes.n - kept_new, kept_new);
    c->last_bytes = kept_old + kept_new;
    return 0;
}

static bool take_number(struct str *rest, uint64_t *ret_value)
{
    struct str word;
    return str_split(rest, ' ', &word) && str_to_u64(word, ret_value) == 0;
}

int volume_archive_check_finish(struct volume_archive_check *c,
                                struct volume_archive_notes *ret_notes, struct err *err)
{
    char expected[VOLUME_ARCHIVE_TRAILER_BYTES];
    struct volume_archive_notes notes;
    struct str rest = str_make(c->last, c->last_bytes), word;
    if (c->size_bytes < sizeof c->header + sizeof c->last || !str_split(&rest, ' ', &word) ||
        !str_is(word, "keelson") || !take_number(&rest, &notes.changed) ||
        !take_number(&rest, &notes.omitted) || !take_number(&rest, &notes.unlinked))
        return err_set(err, E_INVALID,
                       "the archive is truncated: it ends after %" PRIu64
                       " bytes without its checksum",
                       c->size_bytes);
    if (!take_number(&rest, &notes.errors))
        notes.errors = 0;
    make_trailer(&c->hash, &notes, expected);
    if (memcmp(expected, c->last, sizeof expected) != 0)
        return err_set(err, E_INVALID, "the archive is damaged: its checksum does not match");
    if (notes.errors && !c->allow_incomplete)
        return err_set(err, E_INVALID,
                       "the archive is incomplete: its " VOLUME_ARCHIVE_ERRORS
                       " lists what could not be read (errors: %" PRIu64 "). "
                       "--allow-incomplete imports it anyway",
                       notes.errors);
    *ret_notes = notes;
    return 0;
}
