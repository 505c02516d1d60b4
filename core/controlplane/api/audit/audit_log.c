/* See audit_log.h. The thread never holds the lock while it uses the disk. */
#include "controlplane/api/audit/audit_log.h"

#include <inttypes.h>
#include <pthread.h>

#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/base/thread.h"
#include "lib/net/holder.h"

#define CURSOR_KEY "\"audit.keelson.dev/cursor\":\""
#define LINE_END   "\"}}\n"
#define SENT_FILE  "audit.sent"

enum { STACK_BYTES = 128 * 1024, WRITE_BYTES = 256 * 1024, SCAN_BYTES = 4096, TAIL_BYTES = 128 };
enum { BUFFER_BYTES = AUDIT_LOG_WAITING_BYTES / 4 * 5 + AUDIT_EVENT_BYTES + TAIL_BYTES };
enum { HOLDERS_FROM_BYTES = 64 * 1024 }; /* a shorter queue needs no holders */
enum { PREVIOUS, CURRENT, FILES };

static const char *const names[FILES] = {[PREVIOUS] = "audit.log.1", [CURRENT] = "audit.log"};

struct log_file {
    struct disk_file *handle; /* NULL: it does not exist */
    uint64_t position, size;  /* size: of its whole lines */
};

struct record { /* precedes an event that waits */
    uint64_t sequence, size;
};

struct audit_log {
    struct disk disk;
    uint64_t file_bytes;
    uint32_t run;
    bool torn; /* audit.log may be longer than its `size` */
    pthread_t thread;
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t wake;
    struct log_file files[FILES]; /* only the thread changes them */
    struct buf waiting;
    struct map held;      /* of `waiting`: a size_t for each holder. The thread does not use it */
    size_t largest_bytes; /* of a record in `waiting` */
    uint64_t sequence, dropped;
    int cause;
    struct audit_cursor sent; /* the thread only reads it */
    bool sent_changed, stop;
};

/* ---- cursors ---- */

bool audit_cursor_parse(struct str text, struct audit_cursor *ret_cursor)
{
    uint64_t numbers[3];
    struct str part;
    for (size_t i = 0; i < 3; i++)
        if (!str_split(&text, '-', &part) || part.n > 18 || str_to_u64(part, &numbers[i]) < 0)
            return false;
    if (text.p)
        return false;
    *ret_cursor = (struct audit_cursor){numbers[0], numbers[1], numbers[2]};
    return true;
}

struct audit_cursor audit_cursor_of(struct str lines)
{
    struct audit_cursor cursor = {0};
    if (!str_ends(lines, STR(LINE_END)))
        return cursor;
    size_t end = lines.n - strlen(LINE_END), start = end;
    while (start && lines.p[start - 1] != '"')
        start--;
    const bool found = str_ends(str_make(lines.p, start), STR(CURSOR_KEY)) &&
                       audit_cursor_parse(str_make(lines.p + start, end - start), &cursor);
    return found ? cursor : (struct audit_cursor){0};
}

static struct str format_cursor(struct audit_cursor c, const char *suffix,
                                char text[AUDIT_CURSOR_BYTES])
{
    STR_MUST_FORMAT(text, AUDIT_CURSOR_BYTES, "%" PRIu64 "-%" PRIu64 "-%" PRIu64 "%s", c.sequence,
                    c.offset, c.run, suffix);
    return str_of(text);
}

/* ---- the thread ---- */

static void close_file(struct audit_log *l, struct disk_file *handle)
{
    if (handle)
        l->disk.ops->close(l->disk.ctx, handle);
}

static int rotate(struct audit_log *l)
{
    const struct log_file full = l->files[CURRENT], oldest = l->files[PREVIOUS];
    int rc = l->disk.ops->rename(l->disk.ctx, names[CURRENT], names[PREVIOUS]);
    if (rc < 0 && rc != -E_NOT_FOUND) /* on a host, somebody may have moved it away */
        return rc;
    pthread_mutex_lock(&l->lock);
    l->files[PREVIOUS] = full;
    l->files[CURRENT] = (struct log_file){.position = full.position + full.size};
    pthread_mutex_unlock(&l->lock);
    close_file(l, oldest.handle);
    return 0;
}

static int remove_torn_end(struct audit_log *l)
{
    const struct log_file *f = &l->files[CURRENT];
    int rc = l->torn ? l->disk.ops->truncate(l->disk.ctx, f->handle, f->size) : 0;
    l->torn = rc < 0;
    return rc;
}

static int prepare_file(struct audit_log *l)
{
    struct log_file *f = &l->files[CURRENT];
    int rc = remove_torn_end(l);
    if (rc == 0 && f->size >= l->file_bytes)
        rc = rotate(l);
    if (rc == 0 && !f->handle) /* readers ignore the handle of an empty file */
        rc = l->disk.ops->open(l->disk.ctx, names[CURRENT], true, &f->handle);
    return rc;
}

static void take_line(struct audit_log *l, struct buf *records, struct buf *lines)
{
    struct record record;
    char text[AUDIT_CURSOR_BYTES];
    memcpy(&record, buf_str(records).p, sizeof record);
    const struct str unclosed = str_make(buf_str(records).p + sizeof record, record.size - 2);
    buf_append_str(lines, unclosed);
    buf_puts(lines, str_ends(unclosed, STR("{")) ? CURSOR_KEY : "," CURSOR_KEY);
    const struct audit_cursor cursor = {record.sequence, l->files[CURRENT].size + buf_len(lines),
                                        l->run};
    buf_append_str(lines, format_cursor(cursor, LINE_END, text));
    buf_consume(records, sizeof record + record.size);
}

/* Writes or drops at least one record. */
static void write_lines(struct audit_log *l, struct buf *records)
{
    struct log_file *f = &l->files[CURRENT];
    CLEANUP_BUF struct buf lines = {.max_bytes = BUFFER_BYTES};
    uint64_t count = 0;
    int rc = prepare_file(l);
    do {
        take_line(l, records, &lines);
        count++;
    } while (buf_len(records) && buf_len(&lines) < WRITE_BYTES &&
             f->size + buf_len(&lines) < l->file_bytes);
    if (lines.failed)
        rc = -E_NOMEM;
    if (rc == 0) {
        rc = l->disk.ops->write(l->disk.ctx, f->handle, f->size, lines.data, buf_len(&lines));
        l->torn = rc < 0;
    }
    pthread_mutex_lock(&l->lock);
    if (rc == 0) {
        f->size += buf_len(&lines);
    } else {
        l->dropped += count;
        l->cause = rc;
    }
    pthread_mutex_unlock(&l->lock);
}

/* After a failure, the next process sends some events again. */
static void write_sent(struct audit_log *l, struct audit_cursor cursor)
{
    char text[AUDIT_CURSOR_BYTES] = {0};
    struct disk_file *handle = NULL;
    format_cursor(cursor, "", text);
    if (l->disk.ops->open(l->disk.ctx, SENT_FILE, true, &handle) == 0)
        l->disk.ops->write(l->disk.ctx, handle, 0, text, sizeof text);
    close_file(l, handle);
}

static void *thread_main(void *arg)
{
    struct audit_log *l = arg;
    for (bool stop = false; !stop;) {
        pthread_mutex_lock(&l->lock);
        while (!l->stop && !l->sent_changed && !buf_len(&l->waiting))
            pthread_cond_wait(&l->wake, &l->lock);
        struct buf records = l->waiting;
        const struct audit_cursor sent = l->sent;
        const bool sent_changed = l->sent_changed;
        buf_init(&l->waiting, BUFFER_BYTES);
        l->sent_changed = false;
        stop = l->stop;
        pthread_mutex_unlock(&l->lock);
        while (buf_len(&records))
            write_lines(l, &records);
        buf_done(&records);
        if (sent_changed)
            write_sent(l, sent);
    }
    return NULL;
}

/* ---- opening ---- */

static int read_exactly(struct audit_log *l, const struct log_file *f, uint64_t offset, char *to,
                        size_t size)
{
    size_t n = 0;
    int rc = l->disk.ops->read(l->disk.ctx, f->handle, offset, to, size, &n);
    return rc == 0 && n < size ? -E_IO : rc;
}

/* Lowers f->size to the end of the last whole line, and continues that line's sequence. */
static int find_last_line(struct audit_log *l, struct log_file *f)
{
    char bytes[SCAN_BYTES];
    while (f->size) {
        const size_t n = f->size < sizeof bytes ? (size_t)f->size : sizeof bytes;
        int rc = read_exactly(l, f, f->size - n, bytes, n);
        if (rc < 0)
            return rc;
        if (bytes[n - 1] == '\n') {
            l->sequence = audit_cursor_of(str_make(bytes, n)).sequence;
            break;
        }
        for (size_t i = n; i && bytes[i - 1] != '\n'; i--)
            f->size--;
    }
    return 0;
}

static int open_file(struct audit_log *l, size_t which)
{
    struct log_file *f = &l->files[which];
    int rc = l->disk.ops->open(l->disk.ctx, names[which], false, &f->handle);
    if (rc == 0)
        rc = l->disk.ops->size(l->disk.ctx, f->handle, &f->size);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? 0 : rc;
    const uint64_t size = f->size;
    rc = find_last_line(l, f);
    if (which == CURRENT && f->size < size) {
        l->torn = true;
        l->sequence++;
        l->dropped++;
        l->cause = -E_EOF;
    }
    return rc;
}

static struct audit_cursor read_sent(struct audit_log *l)
{
    char text[AUDIT_CURSOR_BYTES + 1] = {0};
    struct log_file f = {0};
    struct audit_cursor cursor;
    const bool found = l->disk.ops->open(l->disk.ctx, SENT_FILE, false, &f.handle) == 0 &&
                       read_exactly(l, &f, 0, text, AUDIT_CURSOR_BYTES) == 0 &&
                       audit_cursor_parse(str_of(text), &cursor);
    close_file(l, f.handle);
    return found ? cursor : (struct audit_cursor){0};
}

static void destroy(struct audit_log *l)
{
    for (size_t i = 0; i < FILES; i++)
        close_file(l, l->files[i].handle);
    map_done(&l->held, mem_free);
    pthread_cond_destroy(&l->wake);
    pthread_mutex_destroy(&l->lock);
    mem_free(l);
}

int audit_log_new(struct disk disk, uint64_t file_bytes, uint32_t run, struct audit_log **ret,
                  struct err *err)
{
    struct audit_log *l = mem_alloc(sizeof *l);
    if (!l)
        return err_set(err, E_NOMEM, "out of memory");
    *l = (struct audit_log){.disk = disk, .file_bytes = file_bytes, .run = run};
    buf_init(&l->waiting, BUFFER_BYTES);
    pthread_mutex_init(&l->lock, NULL);
    pthread_cond_init(&l->wake, NULL);
    l->sent = read_sent(l);
    int rc = open_file(l, PREVIOUS);
    l->files[CURRENT].position = l->files[PREVIOUS].size;
    if (rc == 0)
        rc = open_file(l, CURRENT);
    if (rc == 0)
        rc = thread_start(STACK_BYTES, thread_main, l, &l->thread);
    if (rc < 0) {
        destroy(l);
        return err_set(err, -rc, "audit.log: %s", err_text(rc));
    }
    *ret = l;
    return 0;
}

void audit_log_free(struct audit_log *l)
{
    if (!l)
        return;
    const struct disk disk = l->disk;
    pthread_mutex_lock(&l->lock);
    l->stop = true;
    pthread_cond_signal(&l->wake);
    pthread_mutex_unlock(&l->lock);
    pthread_join(l->thread, NULL);
    destroy(l);
    disk.ops->done(disk.ctx);
}

/* ---- for the event loop ---- */

static size_t held_bytes(const struct audit_log *l, const char *holder)
{
    const size_t *held = map_get(&l->held, str_of(holder));
    return held ? *held : 0;
}

/* The largest record does not count, so that any event fits and none fills the queue. */
static bool has_room(struct audit_log *l, const char *holder, size_t bytes)
{
    if (!buf_len(&l->waiting)) {
        map_done(&l->held, mem_free);
        l->largest_bytes = 0;
    }
    return holder_allows(holder, AUDIT_LOG_WAITING_BYTES, buf_len(&l->waiting) - l->largest_bytes,
                         held_bytes(l, holder),
                         bytes < l->largest_bytes ? bytes : l->largest_bytes);
}

static void count_record(struct audit_log *l, const char *holder, size_t bytes)
{
    l->largest_bytes = bytes > l->largest_bytes ? bytes : l->largest_bytes;
    if (buf_len(&l->waiting) < HOLDERS_FROM_BYTES)
        return;
    size_t *held = map_get(&l->held, str_of(holder));
    if (!held && (held = mem_zalloc(sizeof *held)) &&
        map_set(&l->held, str_of(holder), held, NULL) < 0)
        mem_free(held);
    else if (held)
        *held += bytes;
}

bool audit_log_append(struct audit_log *l, const char *holder, struct str event)
{
    ASSERT(!event.n || str_ends(event, STR("}}")));
    pthread_mutex_lock(&l->lock);
    const struct record record = {++l->sequence, event.n};
    const bool full = !has_room(l, holder, sizeof record + event.n);
    const bool has_most = full && held_bytes(l, holder) > buf_len(&l->waiting) / 2;
    if (!full && event.n && buf_reserve(&l->waiting, sizeof record + event.n)) {
        buf_append(&l->waiting, &record, sizeof record);
        buf_append_str(&l->waiting, event);
        count_record(l, holder, sizeof record + event.n);
        pthread_cond_signal(&l->wake);
    } else {
        l->waiting.failed = false;
        l->dropped++;
        l->cause = full ? -E_BUSY : -E_NOMEM;
    }
    pthread_mutex_unlock(&l->lock);
    return has_most;
}

struct audit_log_state audit_log_state(struct audit_log *l)
{
    const struct log_file *f = &l->files[CURRENT];
    pthread_mutex_lock(&l->lock);
    const struct audit_log_state state = {l->files[PREVIOUS].position, f->position,
                                          f->position + f->size, l->dropped, l->cause};
    pthread_mutex_unlock(&l->lock);
    return state;
}

int audit_log_read(struct audit_log *l, uint64_t position, size_t max_bytes, struct buf *out)
{
    int rc = -E_NOT_FOUND;
    pthread_mutex_lock(&l->lock);
    for (const struct log_file *f = l->files; f < l->files + FILES; f++) {
        if (position < f->position || position >= f->position + f->size)
            continue;
        const uint64_t offset = position - f->position;
        const size_t n = f->size - offset < max_bytes ? (size_t)(f->size - offset) : max_bytes;
        char *to = buf_reserve(out, n);
        rc = to ? read_exactly(l, f, offset, to, n) : -E_NOMEM;
        if (rc == 0)
            buf_commit(out, n);
    }
    pthread_mutex_unlock(&l->lock);
    return rc;
}

int audit_log_find(struct audit_log *l, struct audit_cursor cursor, uint64_t *ret_position)
{
    char text[AUDIT_CURSOR_BYTES], stored[AUDIT_CURSOR_BYTES];
    const size_t n = format_cursor(cursor, LINE_END, text).n;
    int rc = -E_NOT_FOUND;
    pthread_mutex_lock(&l->lock);
    for (const struct log_file *f = l->files; f < l->files + FILES && rc == -E_NOT_FOUND; f++) {
        if (cursor.offset + n > f->size || (rc = read_exactly(l, f, cursor.offset, stored, n)) < 0)
            continue;
        if (memcmp(stored, text, n) == 0)
            *ret_position = f->position + cursor.offset + n;
        else
            rc = -E_NOT_FOUND;
    }
    pthread_mutex_unlock(&l->lock);
    return rc;
}

void audit_log_set_sent(struct audit_log *l, struct audit_cursor cursor)
{
    pthread_mutex_lock(&l->lock);
    l->sent = cursor;
    l->sent_changed = true;
    pthread_cond_signal(&l->wake);
    pthread_mutex_unlock(&l->lock);
}

struct audit_cursor audit_log_sent(const struct audit_log *l)
{
    return l->sent;
}
