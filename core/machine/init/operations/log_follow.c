/* Follows a node's log. See repair.h. Its sources are opened once, and then read without rights. */
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/repair/output.h"
#include "kernel-glue/abi/path.h"
#include "kube/logs/log_files.h"
#include "kube/logs/log_query.h"
#include "lib/port/file.h"
#include "machine/init/operations/logs.h"
#include "machine/init/operations/repair.h"

enum {
    FILE_POLL_MS = 250,
    FILE_READ_BYTES = 2 * LOG_FILE_MAX_BYTES,
    ROUND_MAX_BYTES = 16 * 1024 * 1024,
};

struct sources {
    int kernel_fd, file_fd; /* either may be -1 */
    off_t file_offset;
};

static void sources_close(struct sources *s)
{
    path_close(&s->kernel_fd);
    path_close(&s->file_fd);
}

static int open_on_host(struct sources *s, struct boot_log *log, struct err *err)
{
    struct stat st;
    if (fstat(STDERR_FILENO, &st) < 0)
        return err_set_errno(err, "standard error");
    if (logs_go_to_journald(&st))
        return err_set(err, E_UNSUPPORTED,
                       "this host's log is in the systemd journal: run journalctl --follow there");
    if (file_open_nonblocking(FILE_HERE, "/dev/kmsg", &s->kernel_fd, NULL) < 0)
        log->kernel_missing = "the kernel's log is not available on this host";
    if (!S_ISREG(st.st_mode)) {
        log->processes_missing = LOGS_PROCESSES_MISSING;
        return 0;
    }
    s->file_offset = st.st_size > FILE_READ_BYTES ? st.st_size - FILE_READ_BYTES : 0;
    return file_open(FILE_HERE, "/proc/self/fd/2", &s->file_fd, err);
}

/* Takes whole lines only. */
static int add_file_lines(struct arena *a, struct sources *s, struct boot_log *log, struct err *err)
{
    struct stat st;
    if (fstat(s->file_fd, &st) < 0)
        return err_set_errno(err, "standard error");
    if (st.st_size < s->file_offset) /* it has been rotated */
        s->file_offset = 0;
    const off_t left = st.st_size - s->file_offset;
    const size_t size = left < FILE_READ_BYTES ? (size_t)left : FILE_READ_BYTES;
    char *text = arena_alloc(a, size + 1);
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    const ssize_t n = pread(s->file_fd, text, size, s->file_offset);
    if (n < 0)
        return err_set_errno(err, "standard error");
    const char *last = memrchr(text, '\n', (size_t)n);
    const size_t taken = last ? (size_t)(last + 1 - text) : n == FILE_READ_BYTES ? (size_t)n : 0;
    s->file_offset += (off_t)taken;
    log->parts[log->part_count++] = (struct boot_log_part){LOG_FORMAT_STDERR, {text, taken}};
    return 0;
}

/* Adds what is new to `log`, and writes the lines of it that match. */
static int write_round(struct sources *s, const struct log_query *q, struct boot_log *log,
                       int out_fd, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf out;
    arena_init(&a, ROUND_MAX_BYTES);
    buf_init(&out, ROUND_MAX_BYTES);
    int rc = s->kernel_fd >= 0 ? logs_add_kernel_messages(&a, s->kernel_fd, log, err) : 0;
    if (rc == 0 && s->file_fd >= 0)
        rc = add_file_lines(&a, s, log, err);
    if (rc == 0 && q->is_file && log->kernel_overrun)
        buf_puts(&out, "-- messages are missing here --\n");
    if (rc == 0)
        rc = log_query_run(q, log, &out, err);
    return rc < 0 ? rc : output_write(out_fd, buf_str(&out), err);
}

static int parse_query(struct operation_call *call, struct log_query *ret_query, struct err *err)
{
    const int rc = log_query_parse(call->arena, STR("/"), json_path_str(call->arguments, "query"),
                                   ret_query, err);
    if (rc < 0)
        return rc;
    if (!ret_query->name_count || ret_query->is_file || ret_query->boot)
        return err_set(err, E_INVALID, "query must name a log of this boot");
    for (size_t i = 0; i < ret_query->name_count; i++)
        if (!log_query_name_known(ret_query->names[i]))
            return err_set(err, E_NOT_FOUND, "log not found for " STR_FMT,
                           STR_ARG(ret_query->names[i]));
    return 0;
}

int operation_follow_log(struct operation_call *call, struct err *err)
{
    __attribute__((cleanup(sources_close))) struct sources s = {.kernel_fd = -1, .file_fd = -1};
    struct boot_log log = {0};
    struct log_query q;
    int rc = repair_begin(call, err);
    if (rc == 0 && call->appliance) {
        logs_add_stored(call, &log);
        rc = file_open_nonblocking(FILE_HERE, "/dev/kmsg", &s.kernel_fd, err);
    } else if (rc == 0) {
        rc = open_on_host(&s, &log, err);
    }
    if (rc < 0 || (rc = logs_drop_rights(err)) < 0 || (rc = parse_query(call, &q, err)) < 0)
        return rc;
    while ((rc = write_round(&s, &q, &log, call->input_fd, err)) == 0 &&
           (rc = output_wait(call->input_fd, s.kernel_fd, s.file_fd >= 0 ? FILE_POLL_MS : -1,
                             err)) == 0) {
        log = (struct boot_log){0};
        q.tail_lines = -1;
        q.is_file = true; /* no note that there are no entries */
    }
    return rc;
}
