/* See history.h. Each thread frees what it has allocated, because lib/base/mem.c counts by thread.
 */
#include "controlplane/api/usage/history.h"

#include <semaphore.h>

#include "controlplane/api/usage/files.h"
#include "lib/base/log.h"
#include "lib/base/mem_cache.h"
#include "lib/base/thread.h"

enum { STACK_BYTES = 128 * 1024, POLL_MAX_MS = 100 };

enum job { JOB_NONE, JOB_ADD, JOB_READ, JOB_FREE_RESULT, JOB_EXIT };

struct minute_rows {
    uint32_t minute;
    struct buf rows;
};

struct usage_history {
    struct loop *loop;
    struct loop_timer timer; /* polls for the end of a job */
    int64_t poll_ms;
    struct list reads;
    struct usage_read *reading; /* NULL: cancelled */
    struct minute_rows queued;
    struct err failure;
    bool started;
    pthread_t thread;
    sem_t begun, ended;

    /* Between `begun` and `ended`, only the thread may change these. */
    enum job job;
    struct usage_directory directory;
    struct usage_files *files;
    struct minute_rows adding;
    struct usage_query query;
    struct usage_result result;
    struct err err;
};

static void perform(struct usage_history *h)
{
    struct disk disk;
    int rc = 0;
    if (h->job == JOB_FREE_RESULT) {
        usage_result_done(&h->result);
        return;
    }
    if (!h->files && (rc = h->directory.open(h->directory.ctx, &disk, &h->err)) == 0)
        rc = usage_files_open(disk, &h->files);
    if (rc == 0 && h->job == JOB_ADD)
        rc = usage_files_add(h->files, h->adding.minute, buf_str(&h->adding.rows), &h->err);
    else if (rc == 0 && (rc = usage_result_init(&h->result, &h->query)) == 0)
        rc = usage_files_query(h->files, &h->query, &h->result);
    if (rc < 0 && !h->err.code)
        err_set(&h->err, -rc, "cannot read its files: %s", err_text(rc));
}

static void wait_for(sem_t *semaphore)
{
    while (sem_wait(semaphore) < 0) { /* interrupted by a signal */
    }
}

static void *thread_main(void *ctx)
{
    struct usage_history *h = ctx;
    for (wait_for(&h->begun); h->job != JOB_EXIT; wait_for(&h->begun)) {
        perform(h);
        mem_cache_release();
        sem_post(&h->ended);
    }
    usage_result_done(&h->result);
    usage_files_close(h->files);
    mem_cache_release();
    return NULL;
}

static void begin(struct usage_history *h, enum job job)
{
    const int rc = h->started ? 0 : thread_start(STACK_BYTES, thread_main, h, &h->thread);
    h->started = rc == 0;
    h->job = job;
    h->err = (struct err){0};
    if (rc < 0)
        err_set(&h->err, -rc, "cannot start a thread: %s", err_text(rc));
    sem_post(h->started ? &h->begun : &h->ended);
    loop_timer_set(h->loop, &h->timer, h->poll_ms = 1);
}

static void begin_next(struct usage_history *h)
{
    if (h->job != JOB_NONE)
        return;
    if (buf_len(&h->queued.rows)) {
        const struct minute_rows previous = h->adding;
        h->adding = h->queued;
        h->queued = previous;
        buf_clear(&h->queued.rows);
        begin(h, JOB_ADD);
    } else if ((h->reading = LIST_FIRST(&h->reads, struct usage_read, link))) {
        list_remove(&h->reading->link);
        h->query = h->reading->query;
        begin(h, JOB_READ);
    }
}

static void set_failure(struct usage_history *h, const struct err *err)
{
    if (err->code && err->code != h->failure.code)
        log_warn("usage history: %s", err->text);
    else if (!err->code && h->failure.code)
        log_info("usage history: recording has resumed");
    h->failure = *err;
}

static void on_poll(void *ctx)
{
    struct usage_history *h = ctx;
    if (sem_trywait(&h->ended) < 0) {
        h->poll_ms += h->poll_ms < POLL_MAX_MS;
        loop_timer_set(h->loop, &h->timer, h->poll_ms);
        return;
    }
    if (h->job == JOB_READ) {
        if (h->reading)
            h->reading->done(h->reading->ctx, h->err.code ? NULL : &h->result, &h->err);
        begin(h, JOB_FREE_RESULT);
        return;
    }
    if (h->job == JOB_ADD)
        set_failure(h, &h->err);
    h->job = JOB_NONE;
    begin_next(h);
}

void usage_history_add(struct usage_history *h, uint32_t minute, struct str rows)
{
    struct err err = {0};
    if (buf_len(&h->queued.rows) && h->queued.minute != minute)
        err_set(&err, E_TIMEOUT, "the disk has not responded for a minute");
    h->queued.minute = minute;
    buf_clear(&h->queued.rows);
    buf_append_str(&h->queued.rows, rows);
    if (h->queued.rows.failed)
        err_set(&err, E_NOMEM, "out of memory");
    if (err.code)
        set_failure(h, &err);
    begin_next(h);
}

const char *usage_history_failure(const struct usage_history *h)
{
    return h->failure.code ? h->failure.text : NULL;
}

void usage_history_read(struct usage_history *h, struct usage_read *read)
{
    list_push_back(&h->reads, &read->link);
    begin_next(h);
}

void usage_history_cancel(struct usage_history *h, struct usage_read *read)
{
    list_remove(&read->link);
    if (h->reading == read)
        h->reading = NULL;
}

int usage_history_new(struct loop *loop, struct usage_directory directory,
                      struct usage_history **ret_history)
{
    struct usage_history *h = mem_zalloc(sizeof *h);
    if (!h)
        return -E_NOMEM;
    h->loop = loop;
    h->directory = directory;
    loop_timer_init(&h->timer, on_poll, h);
    list_init(&h->reads);
    buf_init(&h->queued.rows, USAGE_RECORD_MAX_BYTES);
    buf_init(&h->adding.rows, USAGE_RECORD_MAX_BYTES);
    sem_init(&h->begun, 0, 0);
    sem_init(&h->ended, 0, 0);
    *ret_history = h;
    return 0;
}

void usage_history_free(struct usage_history *h)
{
    if (!h)
        return;
    while (h->job != JOB_NONE) {
        wait_for(&h->ended);
        h->job = JOB_NONE;
        begin_next(h);
    }
    if (h->started) {
        begin(h, JOB_EXIT);
        pthread_join(h->thread, NULL);
    }
    loop_timer_cancel(h->loop, &h->timer);
    sem_destroy(&h->begun);
    sem_destroy(&h->ended);
    buf_done(&h->queued.rows);
    buf_done(&h->adding.rows);
    mem_free(h);
}
