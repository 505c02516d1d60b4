/* The disk thread. See worker.h. */
#include "controlplane/store/disk/worker.h"

#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/base/thread.h"
#include "lib/port/fd.h"
#include "controlplane/store/disk/journal_int.h"

enum { STACK_BYTES = 256 * 1024 };

int worker_perform(struct worker *w, const struct worker_job *job, struct err *err)
{
    int rc = 0;
    if (job->save_hard)
        rc = hard_save(w->disk, &w->hard, job->hard, job->others, job->removed, err);
    if (!rc && job->count)
        rc = journal_append(&w->journal, job->entries, job->count, err);
    if (!job->save_hard && !job->count)
        rc = journal_mark(&w->journal, err);
    return rc;
}

struct worker_room worker_room(const struct worker *w)
{
    const struct journal *j = &w->journal;
    struct worker_room room = {.log_bytes = j->at < j->segment_bytes ? j->segment_bytes - j->at : 0};
    if (!w->reserve)
        return room;
    struct reserve_room spares = reserve_room(w->reserve);
    room.log_bytes += spares.segments * (j->segment_bytes - SEGMENT_DATA_AT);
    room.snapshot_bytes = spares.snapshot_bytes;
    if (spares.needs_compaction && j->segment_count > 1)
        room.compact_index = j->segments[1].before_index;
    return room;
}

/* With the lock held. It is released meanwhile, or the caller would wake only to wait for it. */
static void tell(struct worker *w)
{
    uint64_t free_bytes = 0;
    if (w->disk->ops->free_bytes(w->disk->ctx, &free_bytes) == 0)
        w->report.free_bytes = free_bytes;
    /* What is free is worth nothing while the next segment does not fit. */
    if (w->journal.no_space && free_bytes < 2 * w->journal.segment_bytes)
        w->report.free_bytes = 0;
    w->report.room = worker_room(w);
    w->reserve_due = w->reserve != NULL;
    w->report.sealing = worker_sealing(w);
    w->report.log_bytes = journal_bytes(&w->journal);
    w->report.log_written = w->journal.written;
    w->report.syncs = w->journal.syncs;
    if (w->fds[1] >= 0) {
        char byte = 0;
        pthread_mutex_unlock(&w->lock);
        /* A full pipe is readable, which is all that matters. */
        fd_write(w->fds[1], &byte, 1);
        pthread_mutex_lock(&w->lock);
    }
}

static void fail(struct worker *w, int rc, const struct err *err)
{
    w->failed = true;
    w->report.rc = rc;
    w->report.err = *err;
}

/* The log is out of segments, and the reserve has room for the snapshot that frees some. */
static bool compaction_helps(const struct worker *w)
{
    struct worker_room room = worker_room(w);
    return w->journal.no_space && room.compact_index &&
           (w->snapshot_wanted || room.snapshot_bytes >= w->job.snapshot_bytes);
}

static void run_job(struct worker *w)
{
    struct err err = {0};
    pthread_mutex_unlock(&w->lock);
    if (w->reserve)
        reserve_set_snapshot_bytes(w->reserve, w->job.snapshot_bytes);
    int rc = w->failed ? 0 : worker_perform(w, &w->job, &err);
    pthread_mutex_lock(&w->lock);
    w->report.job_again = rc == -E_NOMEM || (rc == -E_NO_SPACE && compaction_helps(w));
    if (rc && !w->report.job_again)
        fail(w, rc, &err);
    w->job_waits = false;
    w->report.job_done = !w->report.job_again;
    tell(w);
}

static int snapshot_go_on(struct worker *w, struct err *err)
{
    int rc;
    if (!w->snapshot.file) {
        rc = snapfile_begin(&w->snapshot, w->disk, w->seal, &w->snapshot_meta, w->snapshot_root, err);
        return rc ? rc : 1;
    }
    rc = snapfile_step(&w->snapshot, err);
    if (!rc)
        w->snapshot_key = w->snapshot.least_key;
    if (!rc)
        rc = snapfile_trim(w->disk, w->snapshot_meta.index, err);
    if (!rc)
        rc = journal_trim(&w->journal, w->snapshot_meta.index, err);
    return rc;
}

/* It must gain on the log, because it holds every value that is replaced meanwhile. */
static void run_snapshot(struct worker *w, uint64_t logged_bytes)
{
    struct err err = {0};
    const uint64_t to = w->snapshot.file ? w->snapshot.at + 2 * logged_bytes : 0;
    pthread_mutex_unlock(&w->lock);
    int rc = snapshot_go_on(w, &err);
    while (rc > 0 && w->snapshot.at < to)
        rc = snapshot_go_on(w, &err);
    pthread_mutex_lock(&w->lock);
    if (rc > 0)
        return;
    w->snapshot_wanted = false;
    w->report.snapshot_done = true;
    w->report.snapshot_ok = rc == 0;
    if (rc && rc != -E_NO_SPACE && rc != -E_NOMEM)
        fail(w, rc, &err);
    tell(w);
}

static void run_seal(struct worker *w)
{
    struct err err = {0};
    struct seal *next = w->seal_next;
    w->seal_next = NULL;
    uint32_t least = journal_least_key(&w->journal);
    if (least > w->snapshot_key)
        least = w->snapshot_key;
    if (w->snapshot.file && least > w->snapshot.least_key)
        least = w->snapshot.least_key;
    pthread_mutex_unlock(&w->lock);
    int rc = seal_change(w->seal, next, w->disk, least, &err);
    pthread_mutex_lock(&w->lock);
    w->report.seal_done = true;
    w->report.seal_rc = rc;
    if (rc && rc != -E_NO_SPACE && rc != -E_NOMEM)
        fail(w, rc, &err);
    tell(w);
}

static void run_reserve(struct worker *w)
{
    pthread_mutex_unlock(&w->lock);
    bool more = reserve_step(w->reserve);
    pthread_mutex_lock(&w->lock);
    w->reserve_due = more;
}

static void *thread_main(void *arg)
{
    struct worker *w = arg;
    pthread_mutex_lock(&w->lock);
    while (!w->stop) {
        if (w->seal_next && !w->failed) {
            run_seal(w);
            continue; /* it has released the lock, so a signal may have found nobody waiting */
        }
        bool snapshot = w->snapshot_wanted && !w->failed;
        bool reserve = w->reserve_due && !w->failed;
        if (!w->job_waits && !snapshot && !reserve) {
            pthread_cond_wait(&w->wake, &w->lock);
            continue;
        }
        const uint64_t written = w->journal.written;
        if (w->job_waits)
            run_job(w);
        if (snapshot && !w->stop)
            run_snapshot(w, w->journal.written - written);
        if (reserve && !w->stop && !w->failed)
            run_reserve(w);
    }
    pthread_mutex_unlock(&w->lock);
    return NULL;
}

/* Signals are the loop's thread's business. */
int worker_begin(struct worker *w, struct disk *d, bool synchronous)
{
    w->disk = d;
    w->synchronous = synchronous;
    w->reserve_due = w->reserve != NULL;
    w->fds[0] = w->fds[1] = -1;
    int rc = synchronous ? 0 : fd_pipe(FD_READER_NONBLOCKING | FD_WRITER_NONBLOCKING, w->fds);
    if (rc < 0)
        return rc;
    pthread_mutex_init(&w->lock, NULL);
    pthread_cond_init(&w->wake, NULL);
    rc = synchronous ? 0 : thread_start(STACK_BYTES, thread_main, w, &w->thread);
    if (rc) {
        pthread_mutex_destroy(&w->lock);
        pthread_cond_destroy(&w->wake);
        fd_close(w->fds[0]);
        fd_close(w->fds[1]);
        return rc;
    }
    w->started = true;
    return 0;
}

void worker_stop(struct worker *w)
{
    if (w->started) {
        pthread_mutex_lock(&w->lock);
        w->stop = true;
        pthread_cond_signal(&w->wake);
        pthread_mutex_unlock(&w->lock);
        if (!w->synchronous) {
            pthread_join(w->thread, NULL);
            fd_close(w->fds[0]);
            fd_close(w->fds[1]);
        }
        pthread_mutex_destroy(&w->lock);
        pthread_cond_destroy(&w->wake);
        w->started = false;
        struct err err;
        if (!w->failed && journal_mark(&w->journal, &err) < 0)
            log_debug("%s", err.text); /* nothing that was promised depends on it */
    }
    snapfile_abort(&w->snapshot);
    seal_free(w->seal_next);
    if (w->journal.disk)
        journal_close(&w->journal);
    if (w->disk)
        hard_close(w->disk, &w->hard);
}

int worker_fd(const struct worker *w)
{
    return w->fds[0];
}

void worker_submit(struct worker *w)
{
    pthread_mutex_lock(&w->lock);
    ASSERT(!w->job_waits);
    w->job_waits = true;
    pthread_mutex_unlock(&w->lock);
    pthread_cond_signal(&w->wake); /* after unlocking, or the thread would wake only to wait */
}

void worker_snapshot(struct worker *w, const struct snapfile_meta *meta,
                     const struct tree_node *root)
{
    pthread_mutex_lock(&w->lock);
    ASSERT(!w->snapshot_wanted);
    w->snapshot_wanted = true;
    w->snapshot_meta = *meta;
    w->snapshot_root = root;
    pthread_cond_signal(&w->wake);
    pthread_mutex_unlock(&w->lock);
}

void worker_seal(struct worker *w, struct seal *next)
{
    pthread_mutex_lock(&w->lock);
    ASSERT(w->seal && !w->seal_next);
    w->seal_next = next;
    pthread_cond_signal(&w->wake);
    pthread_mutex_unlock(&w->lock);
}

struct worker_sealing worker_sealing(const struct worker *w)
{
    if (!w->seal)
        return (struct worker_sealing){0};
    const struct seal_key *k = seal_newest(w->seal);
    return (struct worker_sealing){k->number, k->generation, k->made_s, seal_count(w->seal)};
}

bool worker_turn(struct worker *w)
{
    ASSERT(w->synchronous);
    pthread_mutex_lock(&w->lock);
    bool snapshot = w->snapshot_wanted && !w->failed, job = w->job_waits, seal = w->seal_next && !w->failed;
    if (seal)
        run_seal(w);
    const uint64_t written = w->journal.written;
    if (job)
        run_job(w);
    if (snapshot)
        run_snapshot(w, w->journal.written - written);
    while (w->reserve_due && !w->failed)
        run_reserve(w);
    pthread_mutex_unlock(&w->lock);
    return job || snapshot || seal;
}

bool worker_collect(struct worker *w, struct worker_report *ret_report)
{
    char drain[64];
    if (w->fds[0] >= 0)
        while (fd_read(w->fds[0], drain, sizeof(drain)) == (ssize_t)sizeof(drain))
            ;
    pthread_mutex_lock(&w->lock);
    *ret_report = w->report;
    w->report.job_done = w->report.job_again = w->report.snapshot_done = w->report.seal_done = false;
    pthread_mutex_unlock(&w->lock);
    return ret_report->job_done || ret_report->job_again || ret_report->snapshot_done ||
           ret_report->seal_done || ret_report->rc;
}
