/* See bundle.h. */
#include "kube/logs/bundle.h"

#include "kube/logs/redact.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/archive/deflate.h"
#include "lib/codec/archive/tar_write.h"

enum { BLOCK_BYTES = 512, NOTES_MAX_BYTES = 32 * 1024 };
/* The notes with their header, and the two blocks that end the archive. */
enum { RESERVED_BYTES = NOTES_MAX_BYTES + 3 * BLOCK_BYTES };

static void put(struct bundle *b, const void *p, size_t n)
{
    if (b->rc == 0 && n)
        b->rc = deflate_piece(b->gzip, str_make(p, n), &b->archive);
    b->size_bytes += n;
}

static void put_file(struct bundle *b, const char *name, struct str text)
{
    char path[100];
    STR_MUST_FORMAT(path, sizeof path, "support-bundle/%.80s", name);
    const struct tar_header h = tar_file_header(path, 0644, (uint32_t)text.n, (uint32_t)b->time_s);
    put(b, &h, sizeof h);
    put(b, text.p, text.n);
    put(b, tar_padding(text.n).p, tar_padding(text.n).n);
}

void bundle_init(struct bundle *b, int64_t time_s)
{
    *b = (struct bundle){.time_s = time_s};
    buf_init(&b->archive, BUNDLE_MAX_BYTES + BUNDLE_MAX_BYTES / 8);
    buf_init(&b->notes, NOTES_MAX_BYTES);
    b->rc = deflate_new_gzip(&b->gzip);
}

void bundle_done(struct bundle *b)
{
    deflate_free(b->gzip);
    buf_done(&b->archive);
    buf_done(&b->notes);
}

void bundle_note(struct bundle *b, const char *name, const char *why)
{
    buf_printf(&b->notes, "%s: ", name);
    redact_append(&b->notes, str_of(why));
    buf_putc(&b->notes, '\n');
}

void bundle_add(struct bundle *b, const char *name, struct str text)
{
    CLEANUP_BUF struct buf redacted;
    buf_init(&redacted, 4 * text.n + BLOCK_BYTES);
    size_t used = b->size_bytes + RESERVED_BYTES + (size_t)2 * BLOCK_BYTES;
    if (used >= BUNDLE_MAX_BYTES) {
        bundle_note(b, name, "omitted: the bundle is full");
        return;
    }
    size_t room = BUNDLE_MAX_BYTES - used;
    if (room > BUNDLE_FILE_MAX_BYTES)
        room = BUNDLE_FILE_MAX_BYTES;
    /* Before it is cut, which could separate a secret from what identifies it. */
    redact_append(&redacted, text);
    if (redacted.failed) {
        bundle_note(b, name, "omitted: out of memory");
        return;
    }
    if (buf_len(&redacted) > room) {
        buf_consume(&redacted, buf_len(&redacted) - room);
        bundle_note(b, name, "too large: only its end is included");
    }
    put_file(b, name, buf_str(&redacted));
}

int bundle_finish(struct bundle *b, struct err *err)
{
    put_file(b, "notes.txt", buf_str(&b->notes));
    put(b, tar_end_mark().p, tar_end_mark().n);
    if (b->rc == 0)
        b->rc = deflate_end(b->gzip, &b->archive);
    return b->rc < 0 ? err_set(err, -b->rc, "compress the bundle: %s", err_text(b->rc)) : 0;
}
