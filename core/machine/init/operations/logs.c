/* Finds and reads a node's log. See logs.h. */
#include "machine/init/operations/logs.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/boot/sysfs.h"
#include "drivers/boot/tool.h"
#include "kernel-glue/boot/clock.h"
#include "kernel-glue/boot/confine.h"
#include "kube/logs/log_files.h"
#include "kube/logs/log_query.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/file.h"

#define JOURNALCTL "/usr/bin/journalctl"

enum {
    KMSG_RECORD_BYTES = 8192,
    SOURCE_MAX_BYTES = 2 * LOG_FILE_MAX_BYTES,
    JOURNALD_MAX_BYTES = 12 * 1024 * 1024,
    OUTPUT_MAX_BYTES = 16 * 1024 * 1024,
};

int logs_drop_rights(struct err *err)
{
    return confine_apply(&setup_reader_rights, -1, err);
}

static int add_part(struct arena *a, struct boot_log *log, enum log_format format, struct str text,
                    struct err *err)
{
    struct str copy = arena_str(a, text);
    if (!copy.p)
        return err_set(err, E_NOMEM, "read the log: out of memory");
    log->parts[log->part_count++] = (struct boot_log_part){format, copy};
    return 0;
}

/* A host's buffer can be of any size, so only its end is kept. */
int logs_add_kernel_messages(struct arena *a, int fd, struct boot_log *log, struct err *err)
{
    CLEANUP_BUF struct buf text;
    char record[KMSG_RECORD_BYTES];
    buf_init(&text, (size_t)2 * SOURCE_MAX_BYTES);
    for (ssize_t n; (n = read(fd, record, sizeof record)) > 0 || (n < 0 && errno == EPIPE);) {
        if (n > 0)
            buf_append(&text, record, (size_t)n);
        log->kernel_overrun |= n < 0 || buf_len(&text) > SOURCE_MAX_BYTES;
        while (buf_len(&text) > SOURCE_MAX_BYTES)
            buf_consume(&text, (size_t)str_find_byte(buf_str(&text), '\n') + 1);
    }
    log->now_us = clock_realtime_ns() / 1000;
    log->uptime_us = clock_monotonic_ns() / 1000;
    if (text.failed)
        return err_set(err, E_NOMEM, "/dev/kmsg: out of memory");
    return add_part(a, log, LOG_FORMAT_KMSG, buf_str(&text), err);
}

static int add_kernel_buffer(struct arena *a, struct boot_log *log, struct err *err)
{
    int fd, rc = file_open_nonblocking(FILE_HERE, "/dev/kmsg", &fd, err);
    if (rc < 0)
        return rc;
    rc = logs_add_kernel_messages(a, fd, log, err);
    close(fd);
    return rc;
}

/* ---- the appliance ---- */

static int open_files(const struct operation_call *call, struct log_files *f, struct err *err)
{
    const char *path = arena_printf(call->arena, "%s/journal", call->data_dir);
    int fd, rc = path ? file_open_dir(FILE_HERE, path, &fd, err) : -E_NOMEM;
    if (rc == 0)
        log_files_init(f, fd,
                       str_of(sysfs_text(call->arena, "/proc/sys/kernel/random", "boot_id")));
    return rc;
}

unsigned logs_earlier_boots(const struct operation_call *call)
{
    struct log_files f;
    if (!call->appliance || open_files(call, &f, NULL) < 0)
        return 0;
    unsigned count = log_files_earlier_boots(&f);
    close(f.dir_fd);
    return count;
}

static int add_stored(struct operation_call *call, int64_t boot, struct boot_log *log,
                      struct err *err)
{
    struct log_files f;
    int rc = open_files(call, &f, err);
    if (rc < 0)
        return err_wrap(err, rc, "earlier boots are on the state partition, which is not mounted");
    rc = log_files_read(&f, boot, call->arena, log, err);
    close(f.dir_fd);
    return rc;
}

/* The kernel's buffer has what the files lack when the state partition is full or broken. */
void logs_add_stored(struct operation_call *call, struct boot_log *log)
{
    struct err ignored = {0};
    add_stored(call, 0, log, &ignored);
}

static int read_appliance(struct operation_call *call, int64_t boot, struct boot_log *log,
                          struct err *err)
{
    if (boot)
        return add_stored(call, boot, log, err);
    logs_add_stored(call, log);
    return add_kernel_buffer(call->arena, log, err);
}

/* ---- a Linux host ---- */

/* The innermost service in this process's cgroup path. */
static struct str own_unit(struct arena *a)
{
    struct str rest = sysfs_bytes(a, "/proc/self", "cgroup"), line, part;
    struct str unit = STR("keelson.service");
    while (str_split(&rest, '\n', &line))
        while (str_split(&line, '/', &part))
            if (str_ends(part, STR(".service")))
                unit = part;
    return unit;
}

static int read_journald(struct arena *a, int64_t boot, struct boot_log *log, struct err *err)
{
    CLEANUP_BUF struct buf output;
    struct str unit = own_unit(a);
    const char *argv[] = {JOURNALCTL,
                          "--no-pager",
                          "--quiet",
                          "--no-hostname",
                          "--output=short-unix",
                          "--lines=10000",
                          arena_printf(a, "--boot=%" PRId64, boot),
                          arena_printf(a, "_SYSTEMD_UNIT=" STR_FMT, STR_ARG(unit)),
                          "+",
                          "_TRANSPORT=kernel",
                          NULL};
    buf_init(&output, JOURNALD_MAX_BYTES);
    int status = a->failed ? err_set(err, E_NOMEM, "out of memory") : tool_run(argv, &output, err);
    struct str text = buf_str(&output);
    if (status < 0)
        return status;
    if (status > 0)
        return err_set(err, boot ? E_NOT_FOUND : E_IO, "journalctl, boot %" PRId64 ": " STR_FMT,
                       boot, STR_ARG(str_trim(text)));
    if (output.failed)
        return err_set(err, E_TOO_LARGE, "the output of journalctl exceeds %d MiB",
                       JOURNALD_MAX_BYTES >> 20);
    return add_part(a, log, LOG_FORMAT_JOURNALD, text, err);
}

static int add_standard_error(struct arena *a, struct boot_log *log, struct err *err)
{
    struct boot_log_part *part = &log->parts[log->part_count];
    int fd, rc = file_open(FILE_HERE, "/proc/self/fd/2", &fd, err);
    if (rc < 0)
        return rc;
    rc = log_file_read_tail(fd, SOURCE_MAX_BYTES, a, &part->text, err);
    close(fd);
    part->format = LOG_FORMAT_STDERR;
    log->part_count += rc == 0;
    return rc;
}

bool logs_go_to_journald(const struct stat *standard_error)
{
    return S_ISSOCK(standard_error->st_mode) &&
           file_exists(FILE_HERE, "/run/systemd/journal/socket") &&
           file_exists(FILE_HERE, JOURNALCTL);
}

static int read_host(struct arena *a, int64_t boot, struct boot_log *log, struct err *err)
{
    struct err why = {0};
    struct stat st;
    if (fstat(STDERR_FILENO, &st) < 0)
        return err_set_errno(err, "standard error");
    if (logs_go_to_journald(&st))
        return read_journald(a, boot, log, err);
    if (boot)
        return err_set(err, E_UNSUPPORTED,
                       "boot: earlier boots are not available on a Linux host where Keelson does "
                       "not log to the systemd journal");
    if (add_kernel_buffer(a, log, &why) < 0)
        log->kernel_missing =
            arena_printf(a, "the kernel's log is not available on this host: %s", why.text);
    if (S_ISREG(st.st_mode))
        return add_standard_error(a, log, err);
    log->processes_missing = LOGS_PROCESSES_MISSING;
    return 0;
}

int logs_read_boot(struct operation_call *call, int64_t boot, struct boot_log *ret_log,
                   struct err *err)
{
    struct boot_log log = {0};
    int rc = call->appliance ? read_appliance(call, boot, &log, err)
                             : read_host(call->arena, boot, &log, err);
    if (rc == 0)
        *ret_log = log;
    return rc;
}

int operation_read_log(struct operation_call *call, struct err *err)
{
    CLEANUP_BUF struct buf out;
    struct boot_log log;
    struct log_query query;
    int64_t boot = json_path_i64(call->arguments, "boot", 0);
    unsigned earlier_boots = boot ? 0 : logs_earlier_boots(call);
    buf_init(&out, OUTPUT_MAX_BYTES);
    int rc = boot > 0 ? err_set(err, E_INVALID, "boot must be less than 1")
                      : logs_read_boot(call, boot, &log, err);
    if (rc != 0 || (rc = logs_drop_rights(err)) < 0)
        return rc;
    rc = log_query_parse(call->arena, json_path_str(call->arguments, "path"),
                         json_path_str(call->arguments, "query"), &query, err);
    if (rc == 0 && query.name_count)
        rc = log_query_run(&query, &log, &out, err);
    else if (rc == 0)
        log_query_list(&log, earlier_boots, &out);
    if (rc == 0 && out.failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    return rc < 0 ? rc : file_memory("log", buf_str(&out), &call->output_fd, err);
}
