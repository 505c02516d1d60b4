/* Writing the log: frames, marks, segments. See journal.h. */
#include "controlplane/store/disk/journal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"
#include "controlplane/store/disk/journal_int.h"

enum { PAGE_BYTES = 4096 };

/* Larger writes make larger folios, and each commit dirties a whole one. */
static const char zeros[PAGE_BYTES];
static const char magic[8] = {'K', 'E', 'E', 'L', 'L', 'O', 'G', '1'};

void journal_segment_name(char name[JOURNAL_NAME_MAX], uint64_t first_sequence)
{
    snprintf(name, JOURNAL_NAME_MAX, "log-%016" PRIx64, first_sequence);
}

bool journal_segment_parse(const char *name, uint64_t *ret_first_sequence)
{
    unsigned char raw[8];
    if (strlen(name) != 20 || memcmp(name, "log-", 4) != 0 ||
        hex_decode(raw, 8, str_make(name + 4, 16)))
        return false;
    uint64_t v = 0;
    for (int i = 0; i < 8; i++)
        v = v << 8 | raw[i];
    *ret_first_sequence = v;
    return true;
}

void journal_segment_head(char head[SEGMENT_HEAD], uint64_t log_id, const struct journal_segment *s)
{
    memcpy(head, magic, 8);
    put_u32(head + 8, s->sealed ? SEGMENT_SEALED : SEGMENT_PLAIN);
    put_u64(head + 16, log_id);
    put_u64(head + 24, s->first_sequence);
    put_u64(head + 32, s->before_index);
    put_u32(head + 12, crc32c(crc32c(0, head, 12), head + 16, SEGMENT_HEAD - 16));
}

static uint32_t frame_head_crc(const char *p, uint64_t log_id)
{
    char salt[8];
    put_u64(salt, log_id);
    return crc32c(crc32c(crc32c(0, salt, 8), p, 4), p + 8, FRAME_HEAD - 8);
}

void frame_head_encode(char *p, uint64_t log_id, const struct frame_head *h)
{
    put_u32(p, FRAME_MAGIC);
    put_u64(p + 8, h->sequence);
    put_u64(p + 16, h->offset);
    put_u32(p + 24, h->payload_size);
    put_u32(p + 28, h->payload_crc);
    put_u32(p + 4, frame_head_crc(p, log_id));
}

bool frame_head_decode(const char *p, uint64_t log_id, struct frame_head *ret_head)
{
    if (get_u32(p) != FRAME_MAGIC || get_u32(p + 4) != frame_head_crc(p, log_id))
        return false;
    *ret_head = (struct frame_head){get_u64(p + 8), get_u64(p + 16), get_u32(p + 24),
                                    get_u32(p + 28)};
    return ret_head->payload_size <= FRAME_PAYLOAD_MAX + SEAL_HEAD;
}

bool journal_segment_empty(const struct journal_segment *s)
{
    return s->bytes == SEGMENT_DATA_AT;
}

int journal_segment_add(struct journal *j, struct journal_segment s)
{
    if (j->segment_count == j->segment_capacity) {
        size_t capacity = j->segment_capacity ? j->segment_capacity * 2 : 8;
        struct journal_segment *p = mem_realloc(j->segments, capacity * sizeof(*p));
        if (!p)
            return -E_NOMEM;
        j->segments = p;
        j->segment_capacity = capacity;
    }
    j->segments[j->segment_count++] = s;
    return 0;
}

static struct journal_segment *active(const struct journal *j)
{
    return j->segment_count ? &j->segments[j->segment_count - 1] : NULL;
}

static int io_error(const struct journal *j, struct err *err, int rc, const char *what, uint64_t at)
{
    char name[JOURNAL_NAME_MAX] = "log";
    if (active(j))
        journal_segment_name(name, active(j)->first_sequence);
    return err_set(err, -rc, "store file %s, offset %" PRIu64 ": %s: %s", name, at, what,
                   err_text(rc));
}

static int segment_prepare(struct journal *j, struct disk_file *file,
                           const struct journal_segment *s, uint64_t frame_bytes)
{
    struct disk *d = j->disk;
    uint64_t size = j->segment_bytes;
    if (size < SEGMENT_DATA_AT + frame_bytes)
        size = SEGMENT_DATA_AT + frame_bytes;
    char head[SEGMENT_HEAD];
    journal_segment_head(head, j->log_id, s);
    /* A leftover of a crash in this very place may have contents. */
    int rc = d->ops->truncate(d->ctx, file, 0);
    if (!rc)
        rc = d->ops->allocate(d->ctx, file, size + JOURNAL_RESERVE_BYTES);
    if (rc == -E_UNSUPPORTED)
        rc = 0;
    if (!rc)
        rc = d->ops->write(d->ctx, file, 0, head, SEGMENT_HEAD);
    if (!rc)
        rc = d->ops->sync(d->ctx, file);
    if (!rc)
        rc = d->ops->sync_dir(d->ctx);
    j->syncs++;
    return rc;
}

int journal_segment_create(struct journal *j, uint64_t frame_bytes, struct err *err)
{
    struct disk *d = j->disk;
    struct journal_segment s = {j->next_sequence, j->last_index, SEGMENT_DATA_AT, j->seal != NULL, UINT32_MAX};
    char name[JOURNAL_NAME_MAX];
    journal_segment_name(name, s.first_sequence);
    struct disk_file *file = NULL;
    int rc = d->ops->open(d->ctx, name, true, &file);
    if (!rc) {
        rc = segment_prepare(j, file, &s, frame_bytes);
        if (!rc)
            rc = journal_segment_add(j, s);
        if (rc) {
            d->ops->close(d->ctx, file);
            if (rc == -E_NO_SPACE) /* an empty leftover is dropped at the next open too */
                (void)d->ops->unlink(d->ctx, name);
        }
    }
    if (rc)
        return err_set(err, -rc, "store file %s: create: %s", name, err_text(rc));
    if (j->file) {
        /* Gives back what was allocated but not used; nothing depends on it. */
        (void)d->ops->truncate(d->ctx, j->file, j->at);
        d->ops->close(d->ctx, j->file);
    }
    j->file = file;
    j->at = j->zeroed_to = SEGMENT_DATA_AT;
    j->no_space = false;
    return 0;
}

void journal_close(struct journal *j)
{
    if (j->file)
        j->disk->ops->close(j->disk->ctx, j->file);
    mem_free(j->segments);
    buf_done(&j->frame);
    *j = (struct journal){0};
}

/* Room for a frame in the active segment, or a new one. */
static int make_room(struct journal *j, uint64_t bytes, struct err *err)
{
    if (j->at + bytes <= j->segment_bytes)
        return 0;
    struct err new_err = {0};
    if (j->at == SEGMENT_DATA_AT) {
        /* An empty one takes any frame: another would have its sequence, and so its name. */
        int rc = j->disk->ops->allocate(j->disk->ctx, j->file, j->at + bytes + JOURNAL_RESERVE_BYTES);
        return rc && rc != -E_UNSUPPORTED ? io_error(j, err, rc, "making room", j->at) : 0;
    }
    int rc = journal_segment_create(j, bytes, &new_err);
    j->no_space = rc == -E_NO_SPACE;
    if (j->no_space && j->at + bytes <= j->segment_bytes + JOURNAL_RESERVE_BYTES)
        return 0;
    return rc ? err_set(err, -rc, "%s", new_err.text) : 0;
}

static size_t frame_heads(const struct journal *j, size_t count)
{
    return FRAME_HEAD + (j->seal && count ? SEAL_HEAD : 0);
}

static uint64_t frame_size(const struct journal *j, struct raft_entry *const *entries, size_t count)
{
    uint64_t bytes = frame_heads(j, count);
    for (size_t i = 0; i < count; i++)
        bytes += ENTRY_HEAD + frame_align(entries[i]->size);
    return bytes;
}

/* The rest of the page behind a frame of that size, if another such frame would not fit there. That
 * one would write two pages, which costs more than the filler. */
static size_t filler_size(const struct journal *j, uint64_t bytes)
{
    const uint64_t end = j->at + bytes, rest = -end % PAGE_BYTES;
    if (bytes > PAGE_BYTES / 2 || rest >= bytes || rest < ENTRY_HEAD || end + rest > j->segment_bytes)
        return 0;
    return (size_t)rest;
}

static void entry_head_append(struct buf *frame, const struct raft_entry *e, enum raft_entry_kind kind,
                              uint32_t size)
{
    char head[ENTRY_HEAD] = {(char)kind};
    put_u32(head + 4, size);
    put_u64(head + 8, e->index);
    put_u64(head + 16, e->term);
    buf_append(frame, head, ENTRY_HEAD);
}

/* A frame in j->frame with its heads still to be filled in. */
static int frame_build(struct journal *j, struct raft_entry *const *entries, size_t count, size_t filler)
{
    buf_clear(&j->frame);
    buf_append(&j->frame, zeros, frame_heads(j, count));
    if (filler) {
        entry_head_append(&j->frame, entries[0], RAFT_ENTRY_NOOP, (uint32_t)filler - ENTRY_HEAD);
        buf_append(&j->frame, zeros, filler - ENTRY_HEAD);
    }
    for (size_t i = 0; i < count; i++) {
        const struct raft_entry *e = entries[i];
        entry_head_append(&j->frame, e, e->kind, e->size);
        buf_append(&j->frame, e->bytes, e->size);
        buf_append(&j->frame, zeros, frame_align(e->size) - e->size);
    }
    return j->frame.failed ? -E_NOMEM : 0;
}

/* The next zeros, behind the frame, so that most syncs find their blocks already written, and the
 * mark its place. */
static int zero_ahead(struct journal *j, uint64_t end)
{
    uint64_t least = end + FRAME_HEAD, to = end + JOURNAL_ZERO_BYTES;
    if (least <= j->zeroed_to)
        return 0;
    if (to > j->segment_bytes)
        to = j->segment_bytes;
    if (to < least)
        to = least;
    for (uint64_t at = end; at < to;) {
        size_t n = to - at < sizeof(zeros) ? (size_t)(to - at) : sizeof(zeros);
        int rc = j->disk->ops->write(j->disk->ctx, j->file, at, zeros, n);
        if (rc)
            return rc;
        at += n;
    }
    j->zeroed_to = to;
    return 0;
}

void frame_where(char where[FRAME_WHERE], uint64_t log_id, uint64_t sequence, uint64_t offset)
{
    put_u64(where, log_id);
    put_u64(where + 8, sequence);
    put_u64(where + 16, offset);
}

static void frame_seal(struct journal *j)
{
    char where[FRAME_WHERE];
    struct journal_segment *s = active(j);
    frame_where(where, j->log_id, j->next_sequence, j->at);
    seal_bytes(j->seal, str_make(where, sizeof(where)), j->frame.data + j->frame.head + FRAME_HEAD,
               buf_len(&j->frame) - FRAME_HEAD - SEAL_HEAD);
    if (s->least_key > seal_number(j->seal))
        s->least_key = seal_number(j->seal);
}

static int frame_write(struct journal *j, struct err *err)
{
    struct str frame = buf_str(&j->frame);
    if (j->seal && frame.n > FRAME_HEAD)
        frame_seal(j);
    struct frame_head h = {
        .sequence = j->next_sequence,
        .offset = j->at,
        .payload_size = (uint32_t)(frame.n - FRAME_HEAD),
        .payload_crc = crc32c(0, frame.p + FRAME_HEAD, frame.n - FRAME_HEAD),
    };
    frame_head_encode(j->frame.data + j->frame.head, j->log_id, &h);
    int rc = j->disk->ops->write(j->disk->ctx, j->file, j->at, frame.p, frame.n);
    if (rc)
        return io_error(j, err, rc, "writing", j->at);
    return 0;
}

int journal_append(struct journal *j, struct raft_entry *const *entries, size_t count,
                   struct err *err)
{
    ASSERT(count > 0);
    const uint64_t bytes = frame_size(j, entries, count);
    int rc = make_room(j, bytes, err);
    if (rc)
        return rc;
    rc = frame_build(j, entries, count, filler_size(j, bytes));
    if (rc)
        return err_set(err, -rc, "store log: %s", err_text(rc));
    rc = frame_write(j, err);
    if (rc)
        return rc;
    uint64_t at = j->at;
    j->next_sequence++;
    j->at += buf_len(&j->frame);
    j->written += buf_len(&j->frame);
    active(j)->bytes = j->at;
    rc = zero_ahead(j, j->at);
    if (rc && rc != -E_NO_SPACE)
        return io_error(j, err, rc, "writing zeros", j->at);
    rc = j->disk->ops->sync(j->disk->ctx, j->file);
    if (rc)
        return io_error(j, err, rc, "fsync", at);
    j->syncs++;
    j->last_index = entries[count - 1]->index;
    if (j->frame.cap > 16 * 1024) /* or an idle store would keep the memory of its largest batch */
        buf_done(&j->frame);
    return 0;
}

int journal_mark(struct journal *j, struct err *err)
{
    /* Only inside what is written anyway; a missing mark proves nothing. */
    if (j->at + FRAME_HEAD > j->zeroed_to)
        return 0;
    if (frame_build(j, NULL, 0, 0))
        return 0;
    return frame_write(j, err);
}

int journal_trim(struct journal *j, uint64_t index, struct err *err)
{
    size_t drop = 0;
    while (drop + 1 < j->segment_count && j->segments[drop + 1].before_index <= index)
        drop++;
    for (size_t i = 0; i < drop; i++) {
        char name[JOURNAL_NAME_MAX];
        journal_segment_name(name, j->segments[i].first_sequence);
        int rc = j->disk->ops->unlink(j->disk->ctx, name);
        if (rc && rc != -E_NOT_FOUND)
            return err_set(err, -rc, "store file %s: removing it: %s", name, err_text(rc));
    }
    if (drop) {
        j->segment_count -= drop;
        memmove(j->segments, j->segments + drop, j->segment_count * sizeof(j->segments[0]));
    }
    return 0;
}

uint32_t journal_least_key(const struct journal *j)
{
    uint32_t least = UINT32_MAX;
    for (size_t i = 0; i < j->segment_count; i++)
        if (least > j->segments[i].least_key)
            least = j->segments[i].least_key;
    return least;
}

bool journal_plain(const struct journal *j)
{
    for (size_t i = 0; i < j->segment_count; i++)
        if (!j->segments[i].sealed && !journal_segment_empty(&j->segments[i]))
            return true;
    return false;
}

uint64_t journal_bytes(const struct journal *j)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < j->segment_count; i++)
        bytes += j->segments[i].bytes;
    return bytes;
}
