/* See log_files.h. */
#include "kube/logs/log_files.h"

#include "lib/base/str_buffer.h"
#include "lib/port/disk_dir.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

#define CURRENT "console"

enum { NAME_BYTES = 48, HEADER_BYTES = LOG_BOOT_ID_BYTES + 16, NUMBER_MAX = INT32_MAX };
enum { PANIC_CLOCK_SLACK_S = 2 };

/* In the order of their messages. A boot counts as moved once its .log is. */
enum { OLDER, NEWER, PANIC, FILES };
static const char *const suffixes[FILES] = {".log.1", ".log", ".panic"};

struct name {
    char text[NAME_BYTES];
};

/* number 0: the current files. */
static struct name name_of(int64_t number, int file)
{
    struct name name;
    if (number)
        STR_MUST_FORMAT(name.text, sizeof name.text, "boot-%lld%s", (long long)number,
                        suffixes[file]);
    else
        STR_MUST_FORMAT(name.text, sizeof name.text, CURRENT "%s", suffixes[file]);
    return name;
}

static struct str header_of(const struct log_files *f, char text[HEADER_BYTES])
{
    STR_MUST_FORMAT(text, HEADER_BYTES, "-- Boot %s --\n", f->boot_id);
    return str_of(text);
}

/* N of "boot-N.SUFFIX", or 0. */
static int64_t number_of(const char *name, struct str *ret_suffix)
{
    const char *dot = strchr(name, '.');
    const size_t prefix = strlen("boot-");
    int64_t number;
    if (!dot || !str_starts(str_of(name), STR("boot-")) ||
        str_to_i64(str_make(name + prefix, (size_t)(dot - name) - prefix), &number) < 0 ||
        number < 0 || number > NUMBER_MAX)
        return 0;
    *ret_suffix = str_of(dot);
    return number;
}

struct listing {
    int dir_fd;
    int64_t latest;
};

/* A directory that cannot be read counts as empty. */
static void list_files(struct listing *l, int (*visit)(void *listing, const char *name))
{
    struct disk dir;
    if (disk_dir_open(l->dir_fd, &dir) < 0)
        return;
    dir.ops->list(dir.ctx, visit, l);
    dir.ops->done(dir.ctx);
}

static int note_latest(void *listing, const char *name)
{
    struct listing *l = listing;
    struct str suffix = STR("");
    const int64_t number = number_of(name, &suffix);
    if (number > l->latest && str_is(suffix, suffixes[NEWER]))
        l->latest = number;
    return 0;
}

/* 0: there is no earlier boot. */
static int64_t latest_number(const struct log_files *f)
{
    struct listing l = {.dir_fd = f->dir_fd};
    list_files(&l, note_latest);
    return l.latest;
}

static int remove_if_old(void *listing, const char *name)
{
    const struct listing *l = listing;
    struct str suffix;
    const int64_t number = number_of(name, &suffix);
    if (number && number <= l->latest - LOG_EARLIER_BOOTS_MAX)
        (void)!file_remove(l->dir_fd, name); /* the next boot tries again */
    return 0;
}

static bool is_of_earlier_boot(const struct log_files *f, int file)
{
    char expected[HEADER_BYTES], found[HEADER_BYTES];
    int fd;
    if (file_open(f->dir_fd, name_of(0, file).text, &fd, NULL) < 0)
        return false;
    ssize_t n = fd_read_at(fd, 0, found, sizeof found);
    fd_close(fd);
    return n > 0 && !str_starts(str_make(found, (size_t)n), header_of(f, expected));
}

/* The current files are still those of the previous boot. */
static bool move_is_due(const struct log_files *f)
{
    return is_of_earlier_boot(f, NEWER) || is_of_earlier_boot(f, OLDER);
}

static int move_aside(const struct log_files *f, struct err *err)
{
    int64_t number = latest_number(f) + 1;
    int fd, rc = file_open_append(f->dir_fd, name_of(0, NEWER).text, 0600, &fd, err);
    if (rc < 0)
        return rc;
    fd_close(fd);
    for (int file = OLDER; file <= NEWER; file++) {
        rc = file_rename(f->dir_fd, name_of(0, file).text, name_of(number, file).text);
        if (rc < 0 && rc != -E_NOT_FOUND)
            return err_set(err, -rc, "rename %s: %s", name_of(0, file).text, err_text(rc));
    }
    list_files(&(struct listing){f->dir_fd, number}, remove_if_old);
    return 0;
}

static int open_current(struct log_files *f, struct err *err)
{
    int rc = file_open_append(f->dir_fd, name_of(0, NEWER).text, 0600, &f->fd, err);
    if (rc < 0)
        return rc;
    const int64_t end = fd_size(f->fd);
    f->size_bytes = end > 0 ? (size_t)end : 0;
    return 0;
}

void log_files_init(struct log_files *f, int dir_fd, struct str boot_id)
{
    *f = (struct log_files){.dir_fd = dir_fd, .fd = -1};
    str_shorten(f->boot_id, sizeof f->boot_id, boot_id);
}

void log_files_done(struct log_files *f)
{
    fd_close(f->fd);
    f->fd = -1;
}

int log_files_open(struct log_files *f, int64_t *ret_sequence, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct boot_log log = {0};
    struct log_reader reader;
    struct log_record record;
    arena_init(&a, (size_t)2 * FILES * LOG_FILE_MAX_BYTES);
    int rc = move_is_due(f) ? move_aside(f, err) : 0;
    if (rc == 0)
        rc = log_files_read(f, 0, &a, &log, err);
    if (rc == 0)
        rc = open_current(f, err);
    if (rc < 0)
        return rc;
    for (log_reader_init(&reader, &log); log_reader_next(&reader, &record);)
        continue;
    *ret_sequence = reader.last.sequence;
    return 0;
}

static int write_whole(struct log_files *f, struct str text, struct err *err)
{
    const int rc = fd_write_all(f->fd, text, err);
    if (rc == 0) {
        f->size_bytes += text.n;
        return 0;
    }
    (void)!fd_truncate(f->fd, (int64_t)f->size_bytes);
    return err_wrap(err, rc, "%s", name_of(0, NEWER).text);
}

int log_files_append(struct log_files *f, struct str lines, struct err *err)
{
    char header[HEADER_BYTES];
    int rc = 0;
    if (f->fd >= 0 && f->size_bytes + lines.n > LOG_FILE_MAX_BYTES) {
        if ((rc = file_rename(f->dir_fd, name_of(0, NEWER).text, name_of(0, OLDER).text)) < 0)
            return err_set(err, -rc, "rename %s: %s", name_of(0, NEWER).text, err_text(rc));
        log_files_done(f);
    }
    if (f->fd < 0)
        rc = open_current(f, err);
    if (rc == 0 && !f->size_bytes)
        rc = write_whole(f, header_of(f, header), err);
    return rc < 0 ? rc : write_whole(f, lines, err);
}

int log_files_sync(struct log_files *f, struct err *err)
{
    const int rc = f->fd < 0 ? 0 : fd_sync(f->fd, err);
    return rc < 0 ? err_wrap(err, rc, "%s", name_of(0, NEWER).text) : 0;
}

int log_files_add_panic(struct log_files *f, struct str text, int64_t time_s, struct err *err)
{
    int64_t latest = latest_number(f), chosen = latest;
    if (!latest)
        return err_set(err, E_NOT_FOUND, "no earlier boot is stored");
    /* Boots that did not get this far may lie between. Their files were written after the panic. */
    for (int64_t number = latest; number > 0 && number > latest - LOG_EARLIER_BOOTS_MAX; number--)
        if (file_time(f->dir_fd, name_of(number, NEWER).text) <= time_s + PANIC_CLOCK_SLACK_S) {
            chosen = number;
            break;
        }
    return file_write_atomic(f->dir_fd, name_of(chosen, PANIC).text, text, 0600, err);
}

unsigned log_files_earlier_boots(const struct log_files *f)
{
    unsigned count = 0;
    for (int64_t number = latest_number(f);
         number > 0 && file_exists(f->dir_fd, name_of(number, NEWER).text); number--)
        count++;
    return count + move_is_due(f);
}

int log_file_read_tail(int fd, size_t max_bytes, struct arena *a, struct str *ret_text,
                       struct err *err)
{
    const int64_t end = fd_size(fd);
    if (end < 0)
        return err_set(err, (int)-end, "stat: %s", err_text((int)end));
    size_t size = (size_t)end < max_bytes ? (size_t)end : max_bytes;
    off_t from = end - (off_t)size;
    char *bytes = arena_alloc(a, size + 1);
    if (!bytes)
        return err_set(err, E_NOMEM, "out of memory");
    ssize_t n = fd_read_at(fd, from, bytes, size);
    if (n < 0)
        return err_set(err, (int)-n, "read: %s", err_text((int)n));
    while (n > 0 && bytes[n - 1] != '\n')
        n--;
    struct str text = str_make(bytes, (size_t)n);
    size_t partial = from ? (size_t)(str_find_byte(text, '\n') + 1) : 0;
    *ret_text = str_make(text.p + partial, text.n - partial);
    return 0;
}

static int read_part(const struct log_files *f, int64_t number, int file, struct arena *a,
                     struct boot_log *log, struct err *err)
{
    struct boot_log_part *part = &log->parts[log->part_count];
    struct name name = name_of(number, file);
    int fd;
    if (!file_exists(f->dir_fd, name.text))
        return 0;
    int rc = file_open(f->dir_fd, name.text, &fd, err);
    if (rc < 0)
        return rc;
    rc = log_file_read_tail(fd, LOG_FILE_MAX_BYTES, a, &part->text, err);
    fd_close(fd);
    if (rc < 0)
        return err_wrap(err, rc, "%s", name.text);
    part->format = file == PANIC ? LOG_FORMAT_PSTORE : LOG_FORMAT_STORED;
    log->part_count++;
    return 0;
}

int log_files_read(const struct log_files *f, int64_t boot, struct arena *a, struct boot_log *log,
                   struct err *err)
{
    unsigned kept = boot ? log_files_earlier_boots(f) : 0;
    if (boot < -(int64_t)kept)
        return err_set(err, E_NOT_FOUND, "there is no log of boot %lld: the node has %u earlier %s",
                       (long long)boot, kept, kept == 1 ? "boot" : "boots");
    int64_t back = -boot - move_is_due(f);
    int64_t number = back > 0 ? latest_number(f) + 1 - back : 0;
    int rc = 0;
    for (int file = OLDER; rc == 0 && back >= 0 && file < FILES; file++)
        rc = read_part(f, number, file, a, log, err);
    return rc;
}
