/* See log_role.h. */
#include "cmd/main/log_role.h"

#include <errno.h>
#include <unistd.h>

#include "kernel-glue/boot/clock.h"
#include "kernel-glue/boot/confine.h"
#include "kube/logs/log_files.h"
#include "lib/base/log.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/file.h"

enum { RECORD_MAX_BYTES = 8192, TURN_MAX_RECORDS = 256, BATCH_BYTES = 16 * 1024 };
enum { SYNC_DELAY_MS = 2000 };

struct journal {
    struct role_env *env;
    struct log_files files;
    int kmsg_fd;
    struct loop_fd watch;
    struct loop_timer sync;
    int64_t stored_sequence; /* by an earlier process of this boot; -1: nothing */
    bool caught_up;
    bool failing;
};

/* On the console only: a message in the log would be one more that cannot be stored. */
static void report(struct journal *j, int rc, const struct err *err)
{
    if ((rc < 0) != j->failing)
        role_env_status(j->env, "%s", rc < 0 ? err->text : "");
    j->failing = rc < 0;
}

static void sync_files(void *ctx)
{
    struct journal *j = ctx;
    struct err err = {0};
    int rc = log_files_sync(&j->files, &err);
    if (rc < 0)
        report(j, rc, &err);
}

static void flush(struct journal *j, struct buf *batch)
{
    struct err err = {0};
    if (buf_len(batch))
        report(j, log_files_append(&j->files, buf_str(batch), &err), &err);
    buf_clear(batch);
}

/* The kernel's timestamps drift away from the clock, so they date only the backlog. */
static void add(struct journal *j, struct str text, struct buf *batch)
{
    struct log_record r;
    struct str line;
    if (!str_split(&text, '\n', &line) || !log_record_parse(LOG_FORMAT_KMSG, line, &r) ||
        r.sequence <= j->stored_sequence)
        return;
    int64_t age_us = j->caught_up ? 0 : clock_monotonic_ns() / 1000 - r.uptime_us;
    r.time_us = clock_realtime_ns() / 1000 - (age_us > 0 ? age_us : 0);
    log_record_store(&r, batch);
    /* A warning may be the last message before a hang or a power cut. */
    if (j->caught_up && r.priority % 8 <= LOG_WARN && !loop_timer_armed(&j->sync))
        loop_timer_set(j->env->loop, &j->sync, SYNC_DELAY_MS);
}

static void readable(void *ctx, unsigned events)
{
    struct journal *j = ctx;
    CLEANUP_BUF struct buf batch;
    char record[RECORD_MAX_BYTES];
    (void)events;
    buf_init(&batch, (size_t)2 * BATCH_BYTES);
    for (int i = 0; i < TURN_MAX_RECORDS; i++) {
        ssize_t n = read(j->kmsg_fd, record, sizeof record);
        if (n < 0 && errno == EPIPE) /* overwritten: the next read is the oldest that is left */
            continue;
        if (n <= 0) {
            j->caught_up = true;
            break;
        }
        add(j, str_make(record, (size_t)n), &batch);
        if (buf_len(&batch) >= BATCH_BYTES)
            flush(j, &batch);
    }
    flush(j, &batch);
}

static int start(struct journal *j, int dir_fd, struct err *err)
{
    char boot_id[LOG_BOOT_ID_BYTES];
    size_t n;
    int rc =
        file_read(FILE_HERE, "/proc/sys/kernel/random/boot_id", boot_id, sizeof boot_id, &n, err);
    if (rc < 0)
        return rc;
    log_files_init(&j->files, dir_fd, str_trim(str_make(boot_id, n)));
    if ((rc = file_open_nonblocking(FILE_HERE, "/dev/kmsg", &j->kmsg_fd, err)) < 0 ||
        (rc = confine_apply(role_rights(ROLE_LOG), dir_fd, err)) < 0 ||
        (rc = log_files_open(&j->files, &j->stored_sequence, err)) < 0)
        return rc;
    rc = loop_fd_add(j->env->loop, &j->watch, j->kmsg_fd, POLL_IN);
    return rc < 0 ? err_set(err, -rc, "/dev/kmsg: %s", err_text(rc)) : 0;
}

int log_role_run(struct role_env *env, struct err *err)
{
    struct journal j = {.env = env, .files = {.fd = -1}, .kmsg_fd = -1};
    int dir_fd = role_env_socket(env, ROLE_SOCKET_DIR);
    if (dir_fd < 0)
        return err_set(err, E_NOT_FOUND, "log directory");
    loop_fd_init(&j.watch, readable, &j);
    loop_timer_init(&j.sync, sync_files, &j);
    int rc = start(&j, dir_fd, err);
    if (rc == 0) {
        role_env_ready(env);
        rc = role_env_loop(env, err);
        readable(&j, POLL_IN); /* the last messages of the processes that stopped before */
        loop_fd_remove(env->loop, &j.watch);
    }
    loop_timer_cancel(env->loop, &j.sync);
    log_files_done(&j.files);
    close(dir_fd);
    if (j.kmsg_fd >= 0)
        close(j.kmsg_fd);
    return rc;
}
