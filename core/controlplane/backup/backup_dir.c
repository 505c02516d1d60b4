/*
 * See backup_dir.h. The loop's thread owns the list of files; the other one touches `job` only, between
 * `waits` and `finished`. It begins with the first job and stays: what memory a thread has kept for itself
 * (base/mem.c) would be lost with each.
 */
#include "controlplane/backup/backup_dir.h"

#include <pthread.h>
#include <stdio.h>

#include "controlplane/backup/sealed_backups.h"
#include "lib/base/arena.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/base/thread.h"
#include "lib/codec/time.h"
#include "lib/port/fd.h"

static const char unfinished[] = "unfinished", ending[] = ".backup";

enum {
    STACK_BYTES = 256 * 1024,
    OUT_MOST = 4 * 1024 * 1024, /* a piece with the largest value */
    SYNC_BYTES = 4 * 1024 * 1024, /* so that the store's own syncs never wait for much of ours */
    STAMP = 16, /* 20261218T013000Z */
    OWNER_MAX = 63, /* a DNS label; the rest of a file name has room for an impossible date */
    DAY_S = 86400,
    READ_BYTES = 64 * 1024,
    TAIL_BYTES = SHA256_BYTES + 4, /* a backup ends with the digest of all before it, and a CRC */
};

struct job {
    const struct disk *disk;
    enum { JOB_WRITE, JOB_APPEND, JOB_REMOVE, JOB_CHECK } kind;
    int64_t now_ms;
    struct backup_dir_piece piece;
    struct backup_file *checked; /* a copy of the list; an empty name: that file is gone */
    size_t checked_count;
    struct backup_file file;
    struct backup_writer writer;
    const char *temporary;
    uint64_t reserve_bytes;
    _Atomic bool stop;
    int rc;
    struct err err;
};

struct backup_dir {
    struct loop *loop;
    struct disk disk;
    struct backup_file *files;
    size_t count, capacity;
    int fds[2]; /* a pipe: a byte when the job is done */
    struct loop_fd fd;
    bool runs; /* the job is the thread's */
    struct job job;
    bool started;
    pthread_t thread;
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t wake;
    bool waits, finished, ends;
    backup_dir_done *done;
    void *ctx;
};

/* ---- names ---- */

void backup_file_name(char name[BACKUP_FILE_NAME], struct str backup, int64_t time_s)
{
    int64_t days = time_s / DAY_S, in_day = time_s % DAY_S, year;
    int month, day;
    time_civil_from_days(days, &year, &month, &day);
    STR_MUST_FORMAT(name, BACKUP_FILE_NAME, STR_FMT "-%04d%02d%02dT%02d%02d%02dZ%s", STR_ARG(backup), (int)year, month, day,
                    (int)(in_day / 3600), (int)(in_day / 60 % 60), (int)(in_day % 60), ending);
}

struct str backup_file_owner(const char *name)
{
    size_t n = strlen(name), rest = 1 + STAMP + strlen(ending);
    return str_make(name, n > rest ? n - rest : 0);
}

bool backup_file_time(const char *name, int64_t *ret_time_s)
{
    struct str backup = backup_file_owner(name);
    char again[BACKUP_FILE_NAME];
    int year, month, day, hour, minute, second;
    if (!backup.n || backup.n > OWNER_MAX ||
        sscanf(name + backup.n, "-%4d%2d%2dT%2d%2d%2dZ", &year, &month, &day, &hour, &minute, &second) != 6)
        return false;
    *ret_time_s = time_days_from_civil(year, month, day) * DAY_S + hour * 3600 + minute * 60 + second;
    backup_file_name(again, backup, *ret_time_s);
    return strcmp(again, name) == 0;
}

/* ---- the list, newest first ---- */

static int files_add(struct backup_dir *d, const struct backup_file *file)
{
    if (d->count == d->capacity) {
        size_t capacity = d->capacity ? 2 * d->capacity : 16;
        struct backup_file *files =
            d->count < BACKUP_DIR_FILES ? mem_realloc(d->files, capacity * sizeof *files) : NULL;
        if (!files)
            return d->count < BACKUP_DIR_FILES ? -E_NOMEM : -E_LIMIT;
        d->files = files;
        d->capacity = capacity;
    }
    size_t at = d->count++;
    for (; at && d->files[at - 1].time_s < file->time_s; at--)
        d->files[at] = d->files[at - 1];
    d->files[at] = *file;
    return 0;
}

static void files_drop(struct backup_dir *d, const char *name)
{
    for (size_t i = 0; i < d->count; i++)
        if (strcmp(d->files[i].name, name) == 0) {
            memmove(&d->files[i], &d->files[i + 1], (--d->count - i) * sizeof d->files[0]);
            return;
        }
}

const struct backup_file *backup_dir_file(const struct backup_dir *d, struct str backup, int64_t since_s, bool older,
                                          size_t n)
{
    for (size_t i = 0; i < d->count; i++)
        if (str_eq(backup_file_owner(d->files[i].name), backup) && (d->files[i].time_s < since_s) == older && n-- == 0)
            return &d->files[i];
    return NULL;
}

const struct backup_file **backup_dir_files(const struct backup_dir *d, struct str backup, struct arena *a, size_t *ret_count)
{
    const struct backup_file **files = arena_alloc(a, (d->count + 1) * sizeof(const struct backup_file *));
    *ret_count = 0;
    for (size_t i = 0; files && i < d->count; i++)
        if (str_eq(backup_file_owner(d->files[i].name), backup))
            files[(*ret_count)++] = &d->files[i];
    return files;
}

bool backup_dir_suspect(struct backup_dir *d, const char *name)
{
    for (size_t i = 0; i < d->count; i++)
        if (strcmp(d->files[i].name, name) == 0) {
            d->files[i].verify_ms = 0;
            return !d->files[i].damaged;
        }
    return false;
}

void backup_dir_owners(const struct backup_dir *d, void (*fn)(void *ctx, struct str backup), void *ctx)
{
    for (size_t i = 0; i < d->count; i++)
        fn(ctx, backup_file_owner(d->files[i].name));
}

/* ---- what is there ---- */

struct source {
    const struct disk *disk;
    struct disk_file *file;
    const _Atomic bool *stop; /* or NULL */
    int64_t revision;
    bool encrypted;
};

static int source_read(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n)
{
    struct source *s = ctx;
    if (s->stop && *s->stop)
        return -E_CLOSED;
    return s->disk->ops->read(s->disk->ctx, s->file, at, p, n, ret_n);
}

/* All that is wanted: reading ends here. */
static int header_seen(void *ctx, const struct backup_info *info, struct err *err)
{
    struct source *s = ctx;
    (void)err;
    s->revision = info->revision;
    s->encrypted = info->sealed;
    return -E_EOF;
}

static int found(void *ctx, const char *name)
{
    struct backup_dir *d = ctx;
    struct backup_file file = {0};
    struct source source = {.disk = &d->disk};
    struct backup_source bytes = {source_read, &source, name};
    struct backup_visitor visitor = {.header = header_seen, .ctx = &source};
    struct err why = {0};
    if (!backup_file_time(name, &file.time_s))
        return 0;
    int rc = d->disk.ops->open(d->disk.ctx, name, false, &source.file);
    if (rc < 0)
        return rc;
    rc = d->disk.ops->size(d->disk.ctx, source.file, &file.size_bytes);
    if (rc == 0 && backup_read(&bytes, STR(""), &visitor, NULL, &why) != -E_EOF)
        log_warn("%s: skipped", why.text);
    d->disk.ops->close(d->disk.ctx, source.file);
    if (rc < 0 || !source.revision)
        return rc;
    if (!str_format(file.name, sizeof file.name, "%s", name))
        return -E_LIMIT;
    file.revision = source.revision;
    file.encrypted = source.encrypted;
    return files_add(d, &file);
}

/* ---- the thread ---- */

/* -E_CORRUPT: it does not match its own trailer. That needs no passphrase. */
static int digest(struct source *s, struct backup_file *f)
{
    CLEANUP_FREE uint8_t *piece = mem_alloc(READ_BYTES);
    uint8_t sum[SHA256_BYTES];
    struct sha256 whole;
    size_t n = 0;
    if (!piece || f->size_bytes < TAIL_BYTES)
        return piece ? -E_CORRUPT : -E_NOMEM;
    const uint64_t end = f->size_bytes - TAIL_BYTES;
    sha256_init(&whole);
    for (uint64_t at = 0; at < end; at += n) {
        const int rc = source_read(s, at, piece, end - at < READ_BYTES ? end - at : READ_BYTES, &n);
        if (rc < 0 || !n)
            return rc < 0 ? rc : -E_CORRUPT;
        sha256_update(&whole, piece, n);
    }
    struct sha256 before_tail = whole;
    sha256_final(&before_tail, sum);
    const int rc = source_read(s, end, piece, TAIL_BYTES, &n);
    if (rc < 0 || n != TAIL_BYTES || memcmp(piece, sum, sizeof sum) != 0)
        return rc < 0 ? rc : -E_CORRUPT;
    sha256_update(&whole, piece, n);
    sha256_final(&whole, sum);
    hex_encode(f->sha256, sum, sizeof sum);
    return 0;
}

/* Updates *f from the disk, unless it has its size and was verified recently. */
static int verify(struct job *j, const char *name, struct backup_file *f)
{
    struct source source = {.disk = j->disk, .stop = &j->stop};
    const struct backup_source bytes = {source_read, &source, name};
    const struct backup_visitor visitor = {.header = header_seen, .ctx = &source};
    const uint64_t known_bytes = f->size_bytes;
    struct err why = {0};
    int rc = j->disk->ops->open(j->disk->ctx, name, false, &source.file);
    if (rc < 0)
        return rc;
    rc = j->disk->ops->size(j->disk->ctx, source.file, &f->size_bytes);
    if (f->size_bytes != known_bytes)
        f->verify_ms = 0;
    if (rc == 0 && f->verify_ms <= j->now_ms && (rc = backup_read(&bytes, STR(""), &visitor, NULL, &why)) == -E_EOF &&
        (rc = digest(&source, f)) == 0) {
        f->revision = source.revision;
        f->encrypted = source.encrypted;
        f->damaged = false;
        f->verify_ms = j->now_ms + DAY_S * INT64_C(1000);
    }
    j->disk->ops->close(j->disk->ctx, source.file);
    return rc;
}

static void check_file(struct job *j, struct backup_file *f)
{
    int rc = verify(j, f->name, f);
    if (rc < 0) /* sealed_backups_migrate may have replaced it meanwhile */
        rc = verify(j, f->name, f);
    if (rc == 0 || j->stop)
        return;
    if (!f->damaged)
        log_warn("this node's copy of %s is unusable: %s", f->name, err_text(rc));
    f->damaged = true;
    f->sha256[0] = 0;
    f->verify_ms = rc == -E_CORRUPT ? j->now_ms + DAY_S * INT64_C(1000) : 0;
    if (rc == -E_NOT_FOUND)
        f->name[0] = 0;
}

/* Before each piece, since the size of a compressed backup is not known in advance. */
static int room_check(struct job *j, size_t bytes)
{
    enum { MIB = 1024 * 1024 };
    uint64_t left = 0;
    int rc = j->disk->ops->free_bytes(j->disk->ctx, &left);
    if (rc < 0 || left >= bytes + j->reserve_bytes)
        return rc;
    return err_set(&j->err, E_NO_SPACE, "the backup would leave less than %.0f MiB of the disk free: keep fewer backups, "
                                        "or free up space", (double)j->reserve_bytes / MIB);
}

static int write_all(struct job *j, struct disk_file *file, struct buf *out)
{
    const struct disk_ops *ops = j->disk->ops;
    uint64_t unsynced = 0;
    int more = 1;
    while (more) {
        buf_clear(out);
        more = backup_writer_next(&j->writer, out);
        if (j->stop || more < 0)
            return j->stop ? -E_CLOSED : more;
        int rc = room_check(j, buf_len(out));
        if (rc == 0)
            rc = ops->write(j->disk->ctx, file, j->file.size_bytes, buf_str(out).p, buf_len(out));
        j->file.size_bytes += buf_len(out);
        unsynced += buf_len(out);
        if (rc == 0 && (!more || unsynced >= SYNC_BYTES)) {
            rc = ops->sync(j->disk->ctx, file);
            unsynced = 0;
        }
        if (rc < 0)
            return rc;
    }
    return 0;
}

/* Opens the file again, so that nothing comes from the buffers that it was written with. */
static int read_back(struct job *j)
{
    struct source source = {.disk = j->disk, .stop = &j->stop};
    const struct backup_source bytes = {source_read, &source, j->file.name};
    struct err why = {0};
    int rc = j->disk->ops->open(j->disk->ctx, j->temporary, false, &source.file);
    if (rc < 0)
        return rc;
    rc = backup_verify(&bytes, &j->writer, &why);
    j->disk->ops->close(j->disk->ctx, source.file);
    if (rc != -E_CORRUPT)
        return rc;
    log_err("%s", why.text);
    return err_set(&j->err, E_CORRUPT, "the backup did not read back as it was written, and was discarded: check the "
                                       "node's disk and memory");
}

/* Gives the temporary file its name. One that has the name may be stored in another form (sealed_backups.h). */
static int publish(struct job *j)
{
    const struct disk_ops *ops = j->disk->ops;
    const char *expected = j->piece.expected.sha256;
    int rc = verify(j, j->temporary, &j->file);
    if (rc == -E_CORRUPT || (rc == 0 && expected[0] && !cstr_eq(expected, j->file.sha256)))
        return err_set(&j->err, E_CORRUPT, "%s has a wrong digest, and was discarded: check the node's disk and memory",
                       j->file.name);
    if (rc == 0 && ((rc = ops->unlink(j->disk->ctx, j->file.name)) == 0 || rc == -E_NOT_FOUND))
        rc = ops->rename(j->disk->ctx, j->temporary, j->file.name);
    return rc < 0 ? rc : ops->sync_dir(j->disk->ctx);
}

static int append(struct job *j)
{
    const struct disk_ops *ops = j->disk->ops;
    const struct backup_dir_piece *p = &j->piece;
    struct disk_file *file;
    int rc = room_check(j, p->at ? p->bytes.n : p->expected.size_bytes);
    if (rc < 0 || (rc = ops->open(j->disk->ctx, j->temporary, true, &file)) < 0)
        return rc;
    if (!p->at)
        rc = ops->truncate(j->disk->ctx, file, 0);
    if (rc == 0 && p->bytes.n && (rc = ops->write(j->disk->ctx, file, p->at, p->bytes.p, p->bytes.n)) == 0)
        rc = ops->sync(j->disk->ctx, file);
    ops->close(j->disk->ctx, file);
    return rc == 0 && p->last ? publish(j) : rc;
}

static int write_file(struct job *j)
{
    const struct disk_ops *ops = j->disk->ops;
    struct disk_file *file;
    struct buf out CLEANUP_BUF;
    buf_init(&out, OUT_MOST);
    int rc = room_check(j, 0);
    if (rc == 0)
        rc = ops->open(j->disk->ctx, j->temporary, true, &file);
    if (rc < 0)
        return rc;
    rc = ops->truncate(j->disk->ctx, file, 0);
    if (rc == 0)
        rc = write_all(j, file, &out);
    ops->close(j->disk->ctx, file);
    if (rc == 0)
        rc = read_back(j);
    return rc < 0 ? rc : publish(j);
}

static void perform(struct job *j)
{
    if (j->kind == JOB_CHECK)
        for (size_t i = 0; i < j->checked_count; i++)
            check_file(j, &j->checked[i]);
    else if (j->kind == JOB_REMOVE)
        j->rc = j->disk->ops->unlink(j->disk->ctx, j->file.name);
    else if ((j->rc = j->kind == JOB_WRITE ? write_file(j) : append(j)) < 0)
        j->disk->ops->unlink(j->disk->ctx, j->temporary);
    if (j->rc == -E_NOT_FOUND && j->kind != JOB_REMOVE)
        err_set(&j->err, E_NOT_FOUND, "the directory store/backups was deleted: restart Keelson on this node");
    if (j->rc < 0 && !j->err.code)
        err_set(&j->err, -j->rc, "%s: %s", j->file.name, err_text(j->rc));
}

static void *thread_main(void *arg)
{
    struct backup_dir *d = arg;
    char byte = 0;
    pthread_mutex_lock(&d->lock);
    while (!d->ends) {
        if (!d->waits) {
            pthread_cond_wait(&d->wake, &d->lock);
            continue;
        }
        d->waits = false;
        pthread_mutex_unlock(&d->lock);
        perform(&d->job);
        pthread_mutex_lock(&d->lock);
        d->finished = true;
        fd_write(d->fds[1], &byte, 1); /* the pipe is empty: there is one job at a time */
    }
    pthread_mutex_unlock(&d->lock);
    return NULL;
}

/* ---- jobs ---- */

static void job_end(struct backup_dir *d)
{
    d->runs = false;
    backup_writer_done(&d->job.writer);
    mem_free(d->job.checked);
}

static bool job_finished(struct backup_dir *d)
{
    pthread_mutex_lock(&d->lock);
    bool finished = d->finished;
    d->finished = false;
    pthread_mutex_unlock(&d->lock);
    return finished;
}

static void take_checked(struct backup_dir *d)
{
    d->count = 0;
    for (size_t i = 0; i < d->job.checked_count; i++) {
        struct backup_file *f = &d->job.checked[i];
        if (!d->files[i].verify_ms) /* suspected meanwhile */
            f->verify_ms = 0;
        if (f->name[0])
            d->files[d->count++] = *f;
    }
}

static void on_done(void *ctx, unsigned events)
{
    struct backup_dir *d = ctx;
    char byte;
    (void)events;
    if (fd_read(d->fds[0], &byte, 1) != 1 || !job_finished(d))
        return;
    struct job *j = &d->job;
    const bool added = j->rc == 0 && (j->kind == JOB_WRITE || j->piece.last);
    if (j->kind == JOB_CHECK)
        take_checked(d);
    job_end(d);
    if (added || (j->kind == JOB_REMOVE && (j->rc == 0 || j->rc == -E_NOT_FOUND)))
        files_drop(d, j->file.name);
    if (added && (j->rc = files_add(d, &j->file)) < 0)
        err_set(&j->err, -j->rc, "%s: %s", j->file.name, err_text(j->rc));
    const struct err err = j->err; /* done may begin the next job */
    d->done(d->ctx, j->rc, &err);
}

static int job_begin(struct backup_dir *d, backup_dir_done *done, void *ctx)
{
    int rc = d->started ? 0 : thread_start(STACK_BYTES, thread_main, d, &d->thread);
    if (rc < 0)
        return rc;
    d->started = true;
    d->job.disk = &d->disk;
    d->job.now_ms = loop_now_ms(d->loop);
    d->done = done;
    d->ctx = ctx;
    d->runs = true;
    pthread_mutex_lock(&d->lock);
    d->waits = true;
    pthread_cond_signal(&d->wake);
    pthread_mutex_unlock(&d->lock);
    return 0;
}

static int prepare_file(struct backup_dir *d, const struct backup_dir_order *order)
{
    if (d->runs || d->count >= BACKUP_DIR_FILES)
        return d->runs ? -E_BUSY : -E_LIMIT;
    d->job = (struct job){.temporary = order->encrypt_at_rest ? SEALED_BACKUPS_AT_REST : unfinished};
    d->job.reserve_bytes = order->reserve_bytes > BACKUP_SPARE_BYTES ? order->reserve_bytes : BACKUP_SPARE_BYTES;
    d->job.file.time_s = order->time_s;
    backup_file_name(d->job.file.name, order->backup, order->time_s);
    return 0;
}

int backup_dir_append(struct backup_dir *d, const struct backup_dir_order *order, const struct backup_dir_piece *piece,
                      backup_dir_done *done, void *ctx)
{
    const int rc = prepare_file(d, order);
    if (rc < 0)
        return rc;
    d->job.kind = JOB_APPEND;
    d->job.piece = *piece;
    return job_begin(d, done, ctx);
}

int backup_dir_check(struct backup_dir *d, backup_dir_done *done, void *ctx)
{
    if (d->runs || !d->count)
        return d->runs ? -E_BUSY : -E_NOT_FOUND;
    d->job = (struct job){.kind = JOB_CHECK, .checked = mem_alloc(d->count * sizeof *d->files), .checked_count = d->count};
    if (!d->job.checked)
        return -E_NOMEM;
    memcpy(d->job.checked, d->files, d->count * sizeof *d->files);
    const int rc = job_begin(d, done, ctx);
    if (rc < 0)
        job_end(d);
    for (size_t i = 0; rc == 0 && i < d->count; i++)
        d->files[i].verify_ms = INT64_MAX;
    return rc;
}

int backup_dir_write(struct backup_dir *d, const struct backup_dir_order *order, struct backup_writer *writer,
                     backup_dir_done *done, void *ctx)
{
    int rc = prepare_file(d, order);
    if (rc == 0) {
        d->job.kind = JOB_WRITE;
        d->job.writer = *writer;
        rc = job_begin(d, done, ctx);
    }
    if (rc < 0)
        backup_writer_done(writer);
    else
        mem_wipe(writer, sizeof *writer);
    return rc;
}

int backup_dir_remove(struct backup_dir *d, const struct backup_file *file, backup_dir_done *done, void *ctx)
{
    if (d->runs)
        return -E_BUSY;
    d->job = (struct job){.kind = JOB_REMOVE, .file = *file};
    return job_begin(d, done, ctx);
}

bool backup_dir_busy(const struct backup_dir *d)
{
    return d->runs;
}

/* ---- beginning and end ---- */

struct disk *backup_dir_disk(struct backup_dir *d)
{
    return &d->disk;
}

int backup_dir_open(struct loop *loop, struct disk disk, struct backup_dir **ret_dir, struct err *err)
{
    struct backup_dir *d = mem_zalloc(sizeof *d);
    if (!d) {
        disk.ops->done(disk.ctx);
        return err_set(err, E_NOMEM, "backups: out of memory");
    }
    d->loop = loop;
    d->disk = disk;
    d->fds[0] = d->fds[1] = -1;
    pthread_mutex_init(&d->lock, NULL);
    pthread_cond_init(&d->wake, NULL);
    loop_fd_init(&d->fd, on_done, d);
    int rc = fd_pipe(FD_READER_NONBLOCKING | FD_WRITER_NONBLOCKING, d->fds);
    if (rc == 0)
        rc = loop_fd_add(loop, &d->fd, d->fds[0], POLL_IN);
    if (rc == 0) {
        *ret_dir = d;
        return 0;
    }
    backup_dir_free(d);
    return err_set(err, -rc, "directory of backups: %s", err_text(rc));
}

int backup_dir_load(struct backup_dir *d, struct err *err)
{
    int rc = d->disk.ops->unlink(d->disk.ctx, unfinished);
    if (rc == 0 || rc == -E_NOT_FOUND)
        rc = d->disk.ops->unlink(d->disk.ctx, SEALED_BACKUPS_AT_REST);
    if (rc == 0 || rc == -E_NOT_FOUND)
        rc = d->disk.ops->list(d->disk.ctx, found, d);
    return rc < 0 ? err_set(err, -rc, "directory of backups: %s", err_text(rc)) : 0;
}

void backup_dir_stop(struct backup_dir *d)
{
    if (!d->started)
        return;
    d->job.stop = true;
    pthread_mutex_lock(&d->lock);
    d->ends = true;
    pthread_cond_signal(&d->wake);
    pthread_mutex_unlock(&d->lock);
    pthread_join(d->thread, NULL);
    d->started = d->ends = d->waits = d->finished = false;
    if (d->runs)
        job_end(d);
}

void backup_dir_free(struct backup_dir *d)
{
    if (!d)
        return;
    backup_dir_stop(d);
    loop_fd_remove(d->loop, &d->fd);
    for (int i = 0; i < 2; i++)
        fd_close(d->fds[i]);
    d->disk.ops->done(d->disk.ctx);
    pthread_cond_destroy(&d->wake);
    pthread_mutex_destroy(&d->lock);
    mem_free(d->files);
    mem_free(d);
}
