/* See files.h. */
#include "controlplane/api/usage/files.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/disk_replace.h"

#define SUFFIX    ".v1"
#define TEMPORARY "compacting"

enum { FILE_MAX_BYTES = 64 * USAGE_RECORD_MAX_BYTES };

struct hour_file {
    uint32_t hour, sequence;
    bool compacted;
};

struct usage_files {
    struct disk disk;
    struct hour_file files[USAGE_FILES + 1]; /* by sequence number */
    size_t count;

    struct hour_file current; /* that samples go to; sequence 0: none */
    uint64_t written_minutes; /* a bit for each */
    uint64_t written_bytes;   /* up to the end of its last intact record */
    struct buf pending;
    uint64_t pending_minutes;
    uint32_t last_minute; /* of the last pending record */
    size_t last_offset;
    int flush_rc;
};

struct file_name {
    char text[16];
};

static struct file_name name_of(uint32_t hour)
{
    struct file_name name;
    STR_MUST_FORMAT(name.text, sizeof name.text, "%u" SUFFIX, hour);
    return name;
}

/* A file that does not exist is empty. */
static int read_file(struct usage_files *f, uint32_t hour, size_t max_bytes, struct buf *out)
{
    const struct disk d = f->disk;
    struct disk_file *file;
    uint64_t size = 0;
    buf_clear(out);
    int rc = d.ops->open(d.ctx, name_of(hour).text, false, &file);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : rc;
    rc = d.ops->size(d.ctx, file, &size);
    size_t n = size < max_bytes ? (size_t)size : max_bytes;
    if (rc == 0 && n) {
        char *to = buf_reserve(out, n);
        rc = to ? d.ops->read(d.ctx, file, 0, to, n, &n) : -E_NOMEM;
        if (rc == 0)
            buf_commit(out, n);
    }
    d.ops->close(d.ctx, file);
    return rc;
}

/* Replaces what the file has from an offset on, durably. */
static int write_file(struct usage_files *f, const char *name, uint64_t offset, struct str bytes)
{
    const struct disk d = f->disk;
    struct disk_file *file;
    int rc = d.ops->open(d.ctx, name, true, &file);
    if (rc < 0)
        return rc;
    rc = d.ops->truncate(d.ctx, file, offset);
    if (rc == 0)
        rc = d.ops->write(d.ctx, file, offset, bytes.p, bytes.n);
    if (rc == 0)
        rc = d.ops->sync(d.ctx, file);
    d.ops->close(d.ctx, file);
    return rc;
}

struct reader {
    struct buf bytes;
    struct str rest;
    uint32_t hour;
    uint64_t minutes; /* of the records so far */
    bool damaged;
};

static void reader_done(struct reader *r)
{
    buf_done(&r->bytes);
}
#define CLEANUP_READER __attribute__((cleanup(reader_done)))

static int reader_init(struct reader *r, struct usage_files *f, uint32_t hour, size_t max_bytes)
{
    *r = (struct reader){.hour = hour};
    buf_init(&r->bytes, 2 * FILE_MAX_BYTES);
    const int rc = read_file(f, hour, max_bytes, &r->bytes);
    r->rest = buf_str(&r->bytes);
    r->damaged = rc < 0;
    return rc;
}

static bool reader_next(struct reader *r, struct usage_record *record)
{
    while (usage_record_next(&r->rest, &r->damaged, record)) {
        const uint64_t minutes = ((1ULL << record->minutes) - 1) << record->minute % 60;
        if (record->minute / 60 == r->hour && !(r->minutes & minutes)) {
            r->minutes |= minutes;
            return true;
        }
    }
    return false;
}

static const struct hour_file *find(const struct usage_files *f, uint32_t hour)
{
    for (size_t i = 0; i < f->count; i++)
        if (f->files[i].hour == hour)
            return &f->files[i];
    return NULL;
}

/* Deletes the oldest file if there are too many. */
static void insert(struct usage_files *f, struct hour_file file)
{
    size_t i = f->count++;
    for (; i && f->files[i - 1].sequence > file.sequence; i--)
        f->files[i] = f->files[i - 1];
    f->files[i] = file;
    if (f->count <= USAGE_FILES)
        return;
    const struct file_name name = name_of(f->files[0].hour);
    const int rc = f->disk.ops->unlink(f->disk.ctx, name.text);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_warn("usage history: cannot delete %s: %s", name.text, err_text(rc));
    memmove(f->files, f->files + 1, --f->count * sizeof *f->files);
}

static int compact(struct usage_files *f, const struct hour_file *file)
{
    CLEANUP_READER struct reader reader;
    CLEANUP_BUF struct buf rows = {0}, out = {0};
    struct usage_record r,
        sum = {.minute = file->hour * 60, .sequence = file->sequence, .minutes = 60};
    struct usage_table table;
    struct usage_row row;
    int rc = reader_init(&reader, f, file->hour, FILE_MAX_BYTES);
    if (rc < 0)
        return rc;
    usage_table_init(&table);
    for (; reader_next(&reader, &r); sum.sampled += r.sampled)
        while (usage_rows_next(&r.rows, &row))
            usage_table_add(&table, row.key, row.of);
    if (reader.damaged)
        log_warn("usage history: %s is damaged; %u of its minutes remain", name_of(file->hour).text,
                 sum.sampled);
    buf_init(&rows, USAGE_RECORD_MAX_BYTES);
    buf_init(&out, USAGE_RECORD_MAX_BYTES);
    usage_rows_write(&rows, &table);
    usage_table_done(&table);
    sum.rows = buf_str(&rows);
    usage_record_write(&out, &sum);
    if (rows.failed || out.failed)
        return -E_NOMEM;
    return disk_replace(&f->disk, name_of(file->hour).text, TEMPORARY, buf_str(&out));
}

static void compact_old(struct usage_files *f)
{
    for (size_t i = 0; i + USAGE_MINUTE_FILES < f->count; i++) {
        struct hour_file *file = &f->files[i];
        const int rc = file->compacted ? 0 : compact(f, file);
        file->compacted = rc == 0;
        if (rc < 0)
            log_warn("usage history: cannot compact %s: %s; the next attempt is in an hour",
                     name_of(file->hour).text, err_text(rc));
    }
}

static int write_pending(struct usage_files *f)
{
    const struct disk d = f->disk;
    uint64_t free_bytes = 0;
    int rc = d.ops->free_bytes(d.ctx, &free_bytes);
    if (rc < 0 || free_bytes < USAGE_SPARE_BYTES + buf_len(&f->pending))
        return rc < 0 ? rc : -E_NO_SPACE;
    if (!find(f, f->current.hour)) {
        insert(f, f->current);
        compact_old(f);
    }
    rc = write_file(f, name_of(f->current.hour).text, f->written_bytes, buf_str(&f->pending));
    return rc < 0 || f->written_bytes ? rc : d.ops->sync_dir(d.ctx);
}

static void flush(struct usage_files *f)
{
    if (!f->pending_minutes)
        return;
    f->flush_rc = f->pending.failed ? -E_NOMEM : write_pending(f);
    if (f->flush_rc == 0) {
        f->written_minutes |= f->pending_minutes;
        f->written_bytes += buf_len(&f->pending);
    }
    f->pending_minutes = 0;
    buf_clear(&f->pending);
}

static int select_hour(struct usage_files *f, uint32_t hour)
{
    CLEANUP_READER struct reader reader;
    struct usage_record r;
    flush(f);
    const int rc = reader_init(&reader, f, hour, FILE_MAX_BYTES);
    if (rc < 0)
        return rc;
    const struct hour_file *known = find(f, hour);
    const uint32_t next = f->count ? f->files[f->count - 1].sequence + 1 : 1;
    f->current = known ? *known : (struct hour_file){.hour = hour, .sequence = next};
    for (f->written_bytes = 0; reader_next(&reader, &r);)
        f->written_bytes = buf_len(&reader.bytes) - reader.rest.n;
    f->written_minutes = reader.minutes;
    return 0;
}

int usage_files_add(struct usage_files *f, uint32_t minute, struct str rows, struct err *err)
{
    const uint32_t hour = minute / 60;
    const uint64_t bit = 1ULL << minute % 60;
    const int rc = f->current.sequence && f->current.hour == hour ? 0 : select_hour(f, hour);
    if (rc < 0)
        return err_set(err, -rc, "cannot read %s: %s", name_of(hour).text, err_text(rc));
    const uint64_t taken = f->written_minutes | f->pending_minutes;
    if (f->pending_minutes && minute == f->last_minute)
        buf_truncate(&f->pending, f->last_offset);
    else if (taken >> minute % 60 == 1)
        return 0; /* a restart within the newest minute */
    else if (taken & bit)
        return err_set(err, E_CONFLICT,
                       "the clock was set back to a time that already has samples; recording "
                       "resumes after it");
    else if (__builtin_popcountll(f->pending_minutes) == USAGE_FLUSH_MINUTES)
        flush(f);
    f->last_minute = minute;
    f->last_offset = buf_len(&f->pending);
    f->pending_minutes |= bit;
    usage_record_write(&f->pending,
                       &(struct usage_record){minute, f->current.sequence, 1, 1, rows});
    if (f->pending.failed)
        flush(f);
    if (f->flush_rc == -E_NO_SPACE)
        return err_set(err, E_NO_SPACE, "the disk is full; recording resumes with %d MiB free",
                       USAGE_SPARE_BYTES >> 20);
    return f->flush_rc < 0
               ? err_set(err, -f->flush_rc, "cannot write samples: %s", err_text(f->flush_rc))
               : 0;
}

int usage_files_query(struct usage_files *f, const struct usage_query *q,
                      struct usage_result *result)
{
    struct usage_record r;
    bool damaged = false;
    for (size_t i = 0; i < f->count; i++) {
        const uint32_t hour = f->files[i].hour;
        const int64_t start_s = (int64_t)hour * USAGE_HOUR_S;
        if (start_s >= q->window.end_s || start_s + USAGE_HOUR_S <= q->window.start_s)
            continue;
        CLEANUP_READER struct reader reader;
        const bool current = f->current.sequence && f->current.hour == hour;
        if (reader_init(&reader, f, hour, current ? f->written_bytes : FILE_MAX_BYTES) == -E_NOMEM)
            return -E_NOMEM;
        while (reader_next(&reader, &r))
            usage_result_add(result, q, &r);
        if (reader.damaged)
            STR_MUST_COPY(result->damaged, sizeof result->damaged, str_of(name_of(hour).text));
    }
    for (struct str rest = buf_str(&f->pending); usage_record_next(&rest, &damaged, &r);)
        usage_result_add(result, q, &r);
    return result->totals.arena.failed ? -E_NOMEM : 0;
}

static int list_hour(void *ctx, const char *name)
{
    struct buf *hours = ctx;
    struct str rest = str_of(name), digits;
    uint64_t number;
    if (str_split(&rest, '.', &digits) && str_to_u64(digits, &number) == 0 &&
        number < UINT32_MAX / 60 && cstr_eq(name, name_of((uint32_t)number).text))
        buf_append(hours, &(uint32_t){(uint32_t)number}, sizeof(uint32_t));
    return hours->failed ? -E_NOMEM : 0;
}

/* A file without any intact record has no sequence number, and is deleted. */
static int index_file(struct usage_files *f, uint32_t hour)
{
    CLEANUP_READER struct reader head, whole = {0};
    struct usage_record r = {.sequence = 1}; /* one that cannot be read now counts as the oldest */
    int rc = reader_init(&head, f, hour, USAGE_RECORD_HEAD_BYTES);
    if (rc == 0 && !usage_record_head(head.rest, &r) &&
        (rc = reader_init(&whole, f, hour, FILE_MAX_BYTES)) == 0 && !reader_next(&whole, &r)) {
        log_warn("usage history: %s has no intact record, and is deleted", name_of(hour).text);
        if (f->disk.ops->unlink(f->disk.ctx, name_of(hour).text) == 0)
            return 0;
    }
    if (rc == -E_NOMEM)
        return rc;
    insert(f, (struct hour_file){hour, r.sequence, r.minutes == 60});
    return 0;
}

int usage_files_open(struct disk disk, struct usage_files **ret_files)
{
    CLEANUP_BUF struct buf hours = {0};
    struct usage_files *f = mem_zalloc(sizeof *f);
    if (!f) {
        disk.ops->done(disk.ctx);
        return -E_NOMEM;
    }
    f->disk = disk;
    buf_init(&f->pending, USAGE_FLUSH_MINUTES * USAGE_RECORD_MAX_BYTES);
    buf_init(&hours, FILE_MAX_BYTES);
    int rc = disk.ops->list(disk.ctx, list_hour, &hours);
    for (uint32_t hour; rc == 0 && buf_len(&hours); buf_consume(&hours, sizeof hour)) {
        memcpy(&hour, buf_str(&hours).p, sizeof hour);
        rc = index_file(f, hour);
    }
    if (rc < 0)
        usage_files_close(f);
    else
        *ret_files = f;
    return rc;
}

void usage_files_close(struct usage_files *f)
{
    if (!f)
        return;
    flush(f);
    if (f->flush_rc < 0)
        log_warn("usage history: cannot write the last samples: %s", err_text(f->flush_rc));
    f->disk.ops->done(f->disk.ctx);
    buf_done(&f->pending);
    mem_free(f);
}
