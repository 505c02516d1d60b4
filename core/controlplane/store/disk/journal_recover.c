/*
 * Reading the log back: which segments count, every frame checked, a torn tail cut off, damage
 * before the tail refused. See journal.h for the format and why the two can be told apart.
 */
#include <inttypes.h>
#include <string.h>

#include "lib/base/mem.h"
#include "controlplane/store/crc32c.h"
#include "controlplane/store/disk/format.h"
#include "controlplane/store/disk/journal_int.h"

enum { WINDOW_BYTES = 256 * 1024 };

/* A sliding window over one file. */
struct window {
    struct disk *disk;
    struct disk_file *file;
    uint64_t file_size;
    uint64_t at; /* of data */
    size_t n, capacity;
    char *data;
};

struct recovery {
    struct journal *j;
    struct window w;
    char name[JOURNAL_NAME_MAX];
    uint64_t snapshot_index;
    struct journal_segment *segment; /* being read */
    uint64_t last_at, last_bytes;    /* its last frame, or its head */
    uint64_t leftover; /* first sequence of a segment that was being made; 0: none */
    journal_entry_fn *fn;
    void *ctx;
    struct err *err;
};

static int window_open(struct window *w, struct disk *d, const char *name)
{
    w->disk = d;
    w->at = w->n = 0;
    int rc = d->ops->open(d->ctx, name, false, &w->file);
    if (rc)
        return rc;
    rc = d->ops->size(d->ctx, w->file, &w->file_size);
    if (rc) {
        d->ops->close(d->ctx, w->file);
        w->file = NULL;
    }
    return rc;
}

static void window_close(struct window *w)
{
    if (w->file)
        w->disk->ops->close(w->disk->ctx, w->file);
    w->file = NULL;
    w->n = 0;
}

/* n bytes at `at`, which lie within the file. */
static int window_get(struct window *w, uint64_t at, size_t n, const char **ret_p)
{
    if (at < w->at || at + n > w->at + w->n) {
        size_t want = n > WINDOW_BYTES ? n : WINDOW_BYTES;
        if (want > w->capacity) {
            char *data = mem_realloc(w->data, want);
            if (!data)
                return -E_NOMEM;
            w->data = data;
            w->capacity = want;
        }
        w->n = 0;
        size_t got = 0;
        int rc = w->disk->ops->read(w->disk->ctx, w->file, at, w->data, want, &got);
        if (rc)
            return rc;
        w->at = at;
        w->n = got;
        if (got < n)
            return -E_IO;
    }
    *ret_p = w->data + (at - w->at);
    return 0;
}

static int read_error(struct recovery *r, int rc, uint64_t at)
{
    return err_set(r->err, -rc, "store file %s, offset %" PRIu64 ": reading: %s", r->name, at,
                   err_text(rc));
}

static int corrupt(struct recovery *r, uint64_t at, const char *what)
{
    r->j->damage.at = at;
    (void)journal_segment_parse(r->name, &r->j->damage.first_sequence);
    return err_set(r->err, E_CORRUPT,
                   "store file %s, offset %" PRIu64 ": %s; acknowledged data is corrupt. Restore the store directory "
                   "from a backup; or, to discard everything from that offset on, truncate this file to %" PRIu64 " "
                   "bytes and remove the later log files",
                   r->name, at, what, at);
}

static int entries_read(struct recovery *r, uint64_t at, const char *p, size_t n)
{
    const char *end = p + n;
    while (p < end) {
        if (end - p < ENTRY_HEAD)
            return corrupt(r, at, "a truncated entry inside a valid frame");
        struct raft_entry head = {
            .kind = (uint8_t)p[0],
            .size = get_u32(p + 4),
            .index = get_u64(p + 8),
            .term = get_u64(p + 16),
        };
        if (head.kind < RAFT_ENTRY_NOOP || head.kind > RAFT_ENTRY_MEMBERS)
            return corrupt(r, at, "an entry of an unknown kind");
        if (head.size > (size_t)(end - p) - ENTRY_HEAD)
            return corrupt(r, at, "an entry is longer than its frame");
        bool gap = head.index > r->j->last_index + 1 && head.index > r->snapshot_index + 1;
        if (head.index == 0 || gap)
            return corrupt(r, at, "entries are missing before this one");
        r->j->last_index = head.index;
        if (head.index > r->snapshot_index) {
            int rc = r->fn(r->ctx, &head, str_make(p + ENTRY_HEAD, head.size));
            if (rc == -E_CORRUPT)
                return corrupt(r, at, "an invalid entry");
            if (rc)
                return err_set(r->err, -rc, "store file %s, offset %" PRIu64 ": applying: %s",
                               r->name, at, err_text(rc));
        }
        p += frame_align(ENTRY_HEAD + head.size);
    }
    return 0;
}

/* The entries of a sealed payload at p, which they replace. */
static int payload_open(struct recovery *r, uint64_t at, char *p, size_t n)
{
    char where[FRAME_WHERE];
    uint32_t number = 0;
    frame_where(where, r->j->log_id, r->j->next_sequence, at);
    int rc = seal_open(r->j->seal, str_make(where, sizeof(where)), p, n, &number);
    if (rc == -E_NOT_FOUND)
        return err_set(r->err, E_PERM,
                       "store file %s, offset %" PRIu64 ": encrypted with key %" PRIu32 ", which is not in the store "
                       "file keys. Restore the store directory, including its file keys, from a single backup", r->name, at, number);
    if (rc == -E_CORRUPT)
        return corrupt(r, at, "a record failed authentication: it was modified after encryption");
    if (rc)
        return read_error(r, rc, at);
    if (r->segment->least_key > number)
        r->segment->least_key = number;
    return 0;
}

/* One frame at `at`: 1 read, 0 none here (or a mark), negative error. *ret_bytes: its length. */
static int frame_read(struct recovery *r, uint64_t at, uint64_t *ret_bytes)
{
    struct journal *j = r->j;
    const char *p;
    struct frame_head h;
    if (at + FRAME_HEAD > r->w.file_size)
        return 0;
    int rc = window_get(&r->w, at, FRAME_HEAD, &p);
    if (rc)
        return read_error(r, rc, at);
    if (!frame_head_decode(p, j->log_id, &h) || h.offset != at || h.sequence != j->next_sequence ||
        h.payload_size == 0 || at + FRAME_HEAD + h.payload_size > r->w.file_size)
        return 0;
    rc = window_get(&r->w, at, FRAME_HEAD + h.payload_size, &p);
    if (rc)
        return read_error(r, rc, at);
    if (crc32c(0, p + FRAME_HEAD, h.payload_size) != h.payload_crc)
        return 0;
    size_t head = FRAME_HEAD;
    if (r->segment->sealed) {
        rc = payload_open(r, at, r->w.data + (p - r->w.data) + FRAME_HEAD, h.payload_size);
        if (rc)
            return rc;
        head += SEAL_HEAD;
    }
    rc = entries_read(r, at, p + head, FRAME_HEAD + h.payload_size - head);
    if (rc)
        return rc;
    j->next_sequence++;
    *ret_bytes = frame_align(FRAME_HEAD + h.payload_size);
    return 1;
}

/*
 * Looks behind `at` for frames that prove an earlier one was durable. *ret_proof: where, 0 if
 * nowhere; *ret_dirty: something other than zeros or a mark is there.
 */
static int tail_scan(struct recovery *r, uint64_t at, uint64_t least_sequence, uint64_t *ret_proof,
                     bool *ret_dirty)
{
    static const char zeros[512];
    uint64_t proof = 0;
    bool dirty = false;
    for (uint64_t i = at; i < r->w.file_size && !proof;) {
        const char *p;
        uint64_t left = r->w.file_size - i;
        size_t n = left < sizeof(zeros) ? (size_t)left : sizeof(zeros);
        int rc = window_get(&r->w, i, n, &p);
        if (rc)
            return read_error(r, rc, i);
        if (memcmp(p, zeros, n) == 0) { /* most of what is allocated ahead */
            i += n;
            continue;
        }
        struct frame_head h;
        n = n < FRAME_HEAD ? n : FRAME_HEAD;
        size_t step = n < FRAME_ALIGN ? n : FRAME_ALIGN;
        if (memcmp(p, zeros, step) != 0) {
            bool good = n == FRAME_HEAD && frame_head_decode(p, r->j->log_id, &h);
            if (good && h.sequence >= least_sequence) /* even if it stands in a wrong place */
                proof = i;
            if (good && i == at && h.offset == at && h.payload_size == 0)
                step = FRAME_HEAD;
            else
                dirty = true;
        }
        i += step;
    }
    *ret_proof = proof;
    *ret_dirty = dirty;
    return 0;
}

/* Reads a segment's frames from its start; *ret_end is where they stop. */
static int segment_replay(struct recovery *r, struct journal_segment *s, bool last,
                          bool *ret_dirty)
{
    uint64_t at = SEGMENT_DATA_AT, bytes = 0;
    int rc;
    r->segment = s;
    r->last_at = 0;
    r->last_bytes = SEGMENT_HEAD;
    while ((rc = frame_read(r, at, &bytes)) > 0) {
        r->last_at = at;
        r->last_bytes = bytes;
        at += bytes;
    }
    if (rc < 0)
        return rc;
    s->bytes = at;
    r->j->written += at - SEGMENT_DATA_AT;
    *ret_dirty = false;
    if (!last)
        return 0; /* the next segment's first sequence tells whether that was all */
    uint64_t proof;
    rc = tail_scan(r, at, r->j->next_sequence + 1, &proof, ret_dirty);
    if (rc)
        return rc;
    if (proof)
        return corrupt(r, at, "a corrupt record followed by valid ones");
    return 0;
}

/* Reads a segment's header. 0, -E_CORRUPT (bad), -E_UNSUPPORTED (version) or an I/O error. */
static int segment_head_read(struct recovery *r, struct journal_segment *s)
{
    char head[SEGMENT_HEAD];
    const char *p;
    if (r->w.file_size < SEGMENT_HEAD)
        return -E_CORRUPT;
    int rc = window_get(&r->w, 0, SEGMENT_HEAD, &p);
    if (rc)
        return rc;
    s->before_index = get_u64(p + 32);
    s->sealed = get_u32(p + 8) == SEGMENT_SEALED;
    journal_segment_head(head, r->j->log_id, s);
    if (memcmp(head, p, SEGMENT_HEAD) == 0)
        return 0;
    bool intact = memcmp(p, head, 8) == 0 &&
                  get_u32(p + 12) == crc32c(crc32c(0, p, 12), p + 16, SEGMENT_HEAD - 16);
    return intact && !s->sealed && get_u32(p + 8) != SEGMENT_PLAIN ? -E_UNSUPPORTED : -E_CORRUPT;
}

static int segment_open(struct recovery *r, struct journal_segment *s)
{
    journal_segment_name(r->name, s->first_sequence);
    window_close(&r->w);
    int rc = window_open(&r->w, r->j->disk, r->name);
    if (rc)
        return err_set(r->err, -rc, "store file %s: open: %s", r->name, err_text(rc));
    return 0;
}

/* Checks all headers. A last segment without a good one, and without frames, was being made when
 * the machine stopped: it is dropped. */
static int segments_check(struct recovery *r)
{
    struct journal *j = r->j;
    for (size_t i = 0; i < j->segment_count; i++) {
        struct journal_segment *s = &j->segments[i];
        int rc = segment_open(r, s);
        if (rc)
            return rc;
        rc = segment_head_read(r, s);
        if (rc == -E_UNSUPPORTED)
            return err_set(r->err, E_UNSUPPORTED,
                           "store file %s, offset 8: unknown format version; use the release that wrote it, or a "
                           "newer one", r->name);
        if (rc && rc != -E_CORRUPT)
            return read_error(r, rc, 0);
        if (!rc && s->sealed && !j->seal)
            return err_set(r->err, E_PERM, "store file %s, offset 8: it is encrypted, and no key was given", r->name);
        if (!rc)
            continue;
        uint64_t proof = 1;
        bool dirty;
        if (i + 1 == j->segment_count) {
            rc = tail_scan(r, 0, 0, &proof, &dirty);
            if (rc)
                return rc;
        }
        if (proof)
            return corrupt(r, 0, "the log file header is corrupt");
        r->leftover = s->first_sequence;
        j->segment_count--;
    }
    return 0;
}

static int list_fn(void *arg, const char *name)
{
    struct journal *j = arg;
    uint64_t first;
    if (!journal_segment_parse(name, &first))
        return 0;
    int rc = journal_segment_add(j, (struct journal_segment){first, 0, SEGMENT_DATA_AT, false, UINT32_MAX});
    if (rc)
        return rc;
    for (size_t i = j->segment_count - 1; i > 0; i--) {
        struct journal_segment *s = &j->segments[i];
        if (s[-1].first_sequence <= s->first_sequence)
            break;
        struct journal_segment t = s[-1];
        s[-1] = *s;
        *s = t;
    }
    return 0;
}

/* What was read last may be in the machine's cache only: the process that wrote it ended before its
 * sync, or that sync failed, and then the kernel takes the pages for written and no later sync
 * keeps them. All before it was durable when it was written. */
static int write_again(struct recovery *r)
{
    const char *p;
    r->w.n = 0; /* what was sealed has been opened there */
    int rc = window_get(&r->w, r->last_at, (size_t)r->last_bytes, &p);
    return rc ? rc : r->j->disk->ops->write(r->j->disk->ctx, r->w.file, r->last_at, p, (size_t)r->last_bytes);
}

/* Makes the last segment the active one, its tail clean. */
static int activate(struct recovery *r, bool dirty)
{
    struct journal *j = r->j;
    struct disk *d = j->disk;
    struct journal_segment *s = &j->segments[j->segment_count - 1];
    int rc = write_again(r);
    j->file = r->w.file;
    r->w.file = NULL;
    j->at = j->zeroed_to = s->bytes;
    if (!rc && dirty)
        rc = d->ops->truncate(d->ctx, j->file, j->at);
    if (!rc) /* from here on it counts as durable */
        rc = d->ops->sync(d->ctx, j->file);
    j->syncs++;
    if (rc)
        return read_error(r, rc, j->at);
    /* Asked again after a cut. Without room the store still opens; writing then says so. */
    (void)d->ops->allocate(d->ctx, j->file, j->segment_bytes + JOURNAL_RESERVE_BYTES);
    return 0;
}

/* *ret_dirty: something is behind the end of the last segment, which stays open in r->w. */
static int replay_all(struct recovery *r, bool *ret_dirty)
{
    struct journal *j = r->j;
    /* Segments before the last one that begins at or before the snapshot are leftovers of a trim. */
    size_t start = 0;
    for (size_t i = 0; i < j->segment_count; i++)
        if (j->segments[i].before_index <= r->snapshot_index)
            start = i;
    if (j->segments[start].before_index > r->snapshot_index) {
        journal_segment_name(r->name, j->segments[start].first_sequence);
        return err_set(r->err, E_CORRUPT,
                       "store file %s, offset 32: the log begins at entry %" PRIu64 " but the "
                       "snapshot ends at %" PRIu64 ": a log file or snapshot is missing. Restore "
                       "the store directory from a backup",
                       r->name, j->segments[start].before_index + 1, r->snapshot_index);
    }
    bool dirty = false;
    j->next_sequence = j->segments[start].first_sequence;
    j->last_index = j->segments[start].before_index;
    for (size_t i = start; i < j->segment_count; i++) {
        struct journal_segment *s = &j->segments[i];
        if (s->first_sequence != j->next_sequence) {
            uint64_t at = j->segments[i - 1].bytes;
            return corrupt(r, at, "records are missing before the next log file");
        }
        int rc = segment_open(r, s);
        if (!rc)
            rc = segment_replay(r, s, i + 1 == j->segment_count, &dirty);
        if (rc)
            return rc;
    }
    if (j->last_index < r->snapshot_index)
        j->last_index = r->snapshot_index;
    *ret_dirty = dirty;
    return 0;
}

/* A plain log goes on in a sealed segment. */
static int take_over(struct recovery *r)
{
    struct journal *j = r->j;
    struct journal_segment *s = &j->segments[j->segment_count - 1];
    if (!j->seal || s->sealed)
        return 0;
    if (!journal_segment_empty(s)) {
        int rc = journal_segment_create(j, 0, r->err);
        return rc ? err_wrap(r->err, rc, "starting a new log file to enable encryption") : 0;
    }
    /* A new one would have its name: its head, which lies in one sector, is written anew. */
    char head[SEGMENT_HEAD];
    s->sealed = true;
    journal_segment_head(head, j->log_id, s);
    int rc = j->disk->ops->write(j->disk->ctx, j->file, 0, head, SEGMENT_HEAD);
    if (!rc)
        rc = j->disk->ops->sync(j->disk->ctx, j->file);
    j->syncs++;
    return rc ? err_set(r->err, -rc, "store file %s, offset 0: writing: %s", r->name, err_text(rc)) : 0;
}

static int leftover_remove(struct recovery *r)
{
    if (!r->leftover)
        return 0;
    journal_segment_name(r->name, r->leftover);
    window_close(&r->w);
    int rc = r->j->disk->ops->unlink(r->j->disk->ctx, r->name);
    return rc ? err_set(r->err, -rc, "store file %s: removing it: %s", r->name, err_text(rc)) : 0;
}

/* Everything was read and is good, or there is nothing: from here on files change. */
static int begin(struct recovery *r, uint32_t snapshot_key, bool dirty)
{
    struct journal *j = r->j;
    uint32_t least = journal_least_key(j);
    int rc = j->seal ? seal_keys_write(j->seal, j->disk, least < snapshot_key ? least : snapshot_key, r->err) : 0;
    if (!rc && j->segment_count > 0)
        rc = activate(r, dirty);
    if (!rc)
        rc = leftover_remove(r);
    if (rc)
        return rc;
    if (j->segment_count > 0)
        return take_over(r);
    j->next_sequence = 1;
    j->last_index = r->snapshot_index;
    return journal_segment_create(j, 0, r->err);
}

int journal_open(struct journal *j, const struct journal_options *o, journal_entry_fn *fn, void *ctx,
                 struct err *err)
{
    bool dirty = false;
    *j = (struct journal){.disk = o->disk, .seal = o->seal, .log_id = o->log_id, .segment_bytes = o->segment_bytes};
    buf_init(&j->frame, JOURNAL_FRAME_MAX);
    struct recovery r = {.j = j, .snapshot_index = o->snapshot_index, .fn = fn, .ctx = ctx, .err = err};
    int rc = j->disk->ops->list(j->disk->ctx, list_fn, j);
    if (rc)
        err_set(err, -rc, "store directory: listing: %s", err_text(rc));
    else
        rc = segments_check(&r);
    if (!rc && j->segment_count > 0)
        rc = replay_all(&r, &dirty);
    else if (!rc && !o->fresh)
        rc = err_set(err, E_CORRUPT, "store directory: the log files are missing. Restore the "
                                     "store directory from a backup, or move it away to start "
                                     "empty");
    if (!rc)
        rc = begin(&r, o->snapshot_key, dirty);
    window_close(&r.w);
    mem_free(r.w.data);
    if (rc) {
        struct journal_damage damage = j->damage;
        journal_close(j);
        j->damage = damage;
    }
    return rc;
}

struct cutting {
    const struct journal_damage *damage;
    bool found;
    char name[JOURNAL_NAME_MAX];
};

static int behind_fn(void *arg, const char *name)
{
    struct cutting *c = arg;
    uint64_t first;
    bool whole_file = c->damage->at < SEGMENT_DATA_AT;
    if (!c->found && journal_segment_parse(name, &first) &&
        (first > c->damage->first_sequence || (whole_file && first == c->damage->first_sequence))) {
        c->found = true;
        journal_segment_name(c->name, first);
    }
    return 0;
}

static int file_cut(struct disk *d, const char *name, uint64_t at)
{
    struct disk_file *file;
    int rc = d->ops->open(d->ctx, name, false, &file);
    if (rc)
        return rc;
    rc = d->ops->truncate(d->ctx, file, at);
    if (!rc)
        rc = d->ops->sync(d->ctx, file);
    d->ops->close(d->ctx, file);
    return rc;
}

int journal_cut(struct disk *d, const struct journal_damage *damage, struct err *err)
{
    struct cutting c;
    int rc;
    do {
        c = (struct cutting){.damage = damage};
        rc = d->ops->list(d->ctx, behind_fn, &c);
        if (!rc && c.found)
            rc = d->ops->unlink(d->ctx, c.name);
    } while (!rc && c.found);
    if (!rc && damage->at >= SEGMENT_DATA_AT) {
        journal_segment_name(c.name, damage->first_sequence);
        rc = file_cut(d, c.name, damage->at);
    }
    if (!rc)
        rc = d->ops->sync_dir(d->ctx);
    return rc ? err_set(err, -rc, "store file %s: discarding corrupt data: %s", c.name, err_text(rc))
              : 0;
}
