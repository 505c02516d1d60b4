/* The setup steps for a node in trouble: config-salvage, panic-record and panic-log. See
 * setup.h. */
#include <stdlib.h>
#include <unistd.h>

#include "drivers/boot/crash_record.h"
#include "drivers/boot/shutdown_record.h"
#include "drivers/boot/sysfs.h"
#include "kube/logs/log_files.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/fault_text.h"
#include "lib/codec/time.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "machine/init/operations/logs.h"
#include "machine/init/setup/setup_int.h"
#include "machine/rescue/salvage.h"

enum { ARENA_MAX_BYTES = 8 * 1024 * 1024, PARTS_MAX = 64 };
enum { DUMP_MAX_S = 5 }; /* between two records of one panic; a reboot takes longer */

int setup_config_salvage(struct setup *s, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(CONFIG_FILE_MOST);
    CLEANUP_FREE struct config *c = mem_alloc(sizeof *c);
    CLEANUP_BUF struct buf valid;
    size_t n;
    buf_init(&valid, CONFIG_FILE_MOST);
    if (!text || !c)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = logs_drop_rights(err);
    if (rc == 0)
        rc = file_read_fd(s->fd, text, CONFIG_FILE_MOST, &n, err);
    close(s->fd); /* it keeps the ESP mounted */
    if (rc == 0 && salvage_configuration(str_make(text, n), &valid) < 0)
        rc = err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        rc = config_parse("keelson.yaml", buf_str(&valid), c, err);
    if (rc < 0)
        return rc;
    config_put(s->result, c);
    return config_put_secrets(s->result, c, err);
}

/* The kernel writes its last messages as records that begin with "Panic#DUMP PartN", part 1 being
 * the newest. An oops that becomes a panic gives two dumps, of which the later has everything. */
struct dump {
    uint64_t number;
    int64_t time_s;
    struct str parts[PARTS_MAX];
};

static void add_record(struct dump *d, struct str text, int64_t time_s)
{
    struct str line, reason, number;
    uint64_t dump, part;
    if (!str_split(&text, '\n', &line) || !str_split(&line, '#', &reason) ||
        !str_split(&line, ' ', &number) || !text.p || !str_starts(line, STR("Part")) ||
        str_to_u64(number, &dump) < 0 ||
        str_to_u64(str_make(line.p + strlen("Part"), line.n - strlen("Part")), &part) < 0 ||
        part >= PARTS_MAX || dump < d->number)
        return;
    if (dump > d->number)
        *d = (struct dump){.number = dump, .time_s = time_s};
    d->parts[part] = text;
}

static int store_dump(struct arena *a, const struct dump *d, const char *state_dir, struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct log_files files;
    struct str line, reason;
    char time[TIME_TEXT], directory[START_PATH];
    int fd;
    STR_MUST_FORMAT(directory, sizeof directory, "%s/%s", state_dir, role_get(ROLE_LOG)->dir);
    buf_init(&text, LOG_FILE_MAX_BYTES);
    for (int part = PARTS_MAX - 1; part >= 0; part--)
        buf_append_str(&text, d->parts[part]);
    int rc = file_open_dir(FILE_HERE, directory, &fd, err);
    if (rc < 0)
        return rc;
    log_files_init(&files, fd, str_of(sysfs_text(a, "/proc/sys/kernel/random", "boot_id")));
    rc = log_files_add_panic(&files, buf_str(&text), d->time_s, err);
    close(fd);
    time_format(d->time_s * 1000000, time);
    if (rc == 0)
        log_warn("the kernel crashed at %s; the log of that boot ends with its last messages",
                 time);
    if (rc == -E_NOT_FOUND) /* of the system that this machine ran before */
        return 0;
    if (fault_text_panic(buf_str(&text), &line, &reason)) /* a boot goes on after an oops */
        shutdown_record_cause(state_dir, SHUTDOWN_PANIC);
    return rc;
}

/* The records are EFI variables, for which there is little room, so they are removed once they
 * are stored. Their names sort by time, and several boots may have left some. */
static int collect(const char *state_dir, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct dump dump = {0};
    arena_init(&a, ARENA_MAX_BYTES);
    const char *const *records = sysfs_list(&a, CRASH_RECORD_DIR "/dmesg-*");
    int rc = 0;
    for (const char *const *path = records; rc == 0 && *path; path++) {
        const int64_t time_s = file_time(FILE_HERE, *path);
        add_record(&dump, sysfs_bytes(&a, CRASH_RECORD_DIR, sysfs_name(*path)), time_s);
        if (path[1] && llabs(file_time(FILE_HERE, path[1]) - time_s) <= DUMP_MAX_S)
            continue;
        rc = dump.number ? store_dump(&a, &dump, state_dir, err) : 0;
        dump = (struct dump){0};
    }
    for (const char *const *path = records; rc == 0 && *path; path++)
        if (file_remove(FILE_HERE, *path) < 0)
            log_warn("cannot remove %s", *path);
    return rc;
}

int setup_panic_record(struct setup *s, struct err *err)
{
    (void)s;
    return crash_record_start(err);
}

int setup_panic_log(struct setup *s, struct err *err)
{
    int rc = 0;
    if (file_exists(FILE_HERE, CRASH_RECORD_DIR) && (rc = crash_record_mount(err)) == 0)
        rc = collect(s->in.directory, err);
    const bool by_watchdog = crash_record_has_watchdog_reset();
    if (s->in.checked &&
        shutdown_record_cause(s->in.directory, by_watchdog ? SHUTDOWN_WATCHDOG : SHUTDOWN_UNKNOWN))
        step_result_put(s->result, &(struct boot_result){.problem = STR("unclean shutdown")});
    return rc;
}
