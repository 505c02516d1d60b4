/* See supplement.h. */
#include "drivers/restic/supplement.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drivers/volume/file_copy.h"
#include "drivers/volume/part.h"
#include "kernel-glue/abi/path_walk.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/utf8.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

#define LEFT_OUT "\0\0\0"
#define MISSING  "some link targets that are not UTF-8, or trusted.* or security.* attributes, "

enum { XATTR_BYTES = 64 * 1024 }; /* the kernel's limit, of the names and of a value */
enum { GIB = 1024 * 1024 * 1024, STAT_BLOCK_BYTES = 512 };
enum { MAX_HOLES_GIB = 256, MAX_HOLES_PER_BYTE = 10 }; /* their sum, with the volume's size */

bool restic_supplement_has_text(struct str text)
{
    return !utf8_valid(text) || str_find(text, STR("\xef\xbf\xbd")) >= 0;
}

bool restic_supplement_has_xattr(const char *name)
{
    const struct str s = str_of(name);
    if (!file_copy_keeps_xattr(name) || str_is(s, "security.capability"))
        return false;
    return str_starts(s, STR("trusted.")) || str_starts(s, STR("security.")) ||
           restic_supplement_has_text(s);
}

/* ---- writing ---- */

struct writer {
    struct buf records;
    struct restic_watchdog *watchdog;
    struct err *warning, *err;
    int64_t hole_bytes, sparsest_hole_bytes;
    char top[PATH_MAX], sparsest[PATH_MAX];
    char names[XATTR_BYTES], value[XATTR_BYTES];
};

/* Relative to the volume, in `buffer`; or NULL. */
static const char *directory_of(const struct writer *w, int dir_fd, char buffer[PATH_MAX])
{
    return file_real_path(dir_fd, buffer, PATH_MAX) ? path_below(w->top, buffer) : NULL;
}

static void add_record(struct writer *w, int dir_fd, const char *file, const char *name,
                       size_t value_bytes)
{
    char directory[PATH_MAX];
    const size_t before = buf_len(&w->records);
    const char *below = directory_of(w, dir_fd, directory);
    if (below) {
        buf_printf(&w->records, "%s%s%s%c%s%c", below, below[0] ? "/" : "", file, 0, name, 0);
        char *encoded = buf_reserve(&w->records, base64_encoded_size(value_bytes));
        if (encoded)
            buf_commit(&w->records, base64_encode(encoded, w->value, value_bytes) + 1);
    }
    if (below && !w->records.failed)
        return;
    buf_truncate(&w->records, before);
    if (!w->warning->code)
        err_set(w->warning, E_LIMIT, MISSING "do not fit into the backup, from %.200s on", file);
}

/* restic reads a file once for each of its names. */
static void add_holes(struct writer *w, int dir_fd, const char *file, const struct stat *st)
{
    char directory[PATH_MAX];
    const int64_t bytes = st->st_size - st->st_blocks * STAT_BLOCK_BYTES;
    if (bytes > 0 && __builtin_add_overflow(w->hole_bytes, bytes, &w->hole_bytes))
        w->hole_bytes = INT64_MAX;
    if (bytes <= w->sparsest_hole_bytes)
        return;
    const char *below = directory_of(w, dir_fd, directory);
    w->sparsest_hole_bytes = bytes;
    str_shorten_format(w->sparsest, sizeof w->sparsest, "%s%s%s", below ? below : "...",
                       !below || below[0] ? "/" : "", file);
}

static int check_holes(const struct writer *w, int64_t size_bytes, struct err *err)
{
    const int64_t max_gib = MAX_HOLES_GIB + size_bytes / (GIB / MAX_HOLES_PER_BYTE);
    if (w->hole_bytes / GIB <= max_gib)
        return 0;
    return err_set(err, E_LIMIT,
                   "its sparse files have %lld GiB of holes, and a backup reads at most %lld GiB: "
                   "shrink or remove them, or enlarge the claim. The largest has %lld GiB: %s",
                   (long long)(w->hole_bytes / GIB), (long long)max_gib,
                   (long long)(w->sparsest_hole_bytes / GIB), w->sparsest);
}

/* A file may vanish. restic reports one that cannot be read. */
static int add_entry(void *ctx, int dir_fd, const char *file)
{
    struct writer *w = ctx;
    char directory[PATH_FD_TEXT], path[PATH_FD_TEXT + NAME_MAX + 1];
    struct stat st;
    ssize_t n;
    if (restic_watchdog_beat(w->watchdog, w->err) < 0)
        return -E_CLOSED;
    if (fstatat(dir_fd, file, &st, AT_SYMLINK_NOFOLLOW) < 0 ||
        !str_format(path, sizeof path, "%s/%s", path_of_fd(dir_fd, directory), file) ||
        S_ISSOCK(st.st_mode))
        return 0;
    if (S_ISREG(st.st_mode))
        add_holes(w, dir_fd, file, &st);
    if (S_ISLNK(st.st_mode) && (n = readlinkat(dir_fd, file, w->value, sizeof w->value)) > 0 &&
        restic_supplement_has_text(str_make(w->value, (size_t)n)))
        add_record(w, dir_fd, file, "", (size_t)n);
    const ssize_t size = llistxattr(path, w->names, sizeof w->names);
    for (const char *name = w->names; name - w->names < size; name += strlen(name) + 1)
        if (restic_supplement_has_xattr(name) &&
            (n = lgetxattr(path, name, w->value, sizeof w->value)) >= 0)
            add_record(w, dir_fd, file, name, (size_t)n);
    return S_ISDIR(st.st_mode) ? PATH_WALK_ENTER : 0;
}

static bool is_left_to_restic(int error)
{
    return error != ENOMEM && error != EMFILE && error != ENFILE;
}

int restic_supplement_write(int volume_fd, int64_t size_bytes, int out_fd,
                            struct restic_watchdog *watchdog, struct err *warning, struct err *err)
{
    CLEANUP_FREE struct writer *w = mem_alloc(sizeof *w);
    if (!w)
        return err_set(err, E_NOMEM, "out of memory");
    if (!file_real_path(volume_fd, w->top, sizeof w->top))
        return err_set(err, E_LIMIT, "the volume's path is too long");
    w->watchdog = watchdog;
    w->warning = warning;
    w->err = err;
    w->hole_bytes = w->sparsest_hole_bytes = 0;
    buf_init(&w->records, RESTIC_SUPPLEMENT_MAX_BYTES - sizeof LEFT_OUT);
    const struct path_walk how = {.visit = add_entry, .skips = is_left_to_restic, .ctx = w};
    int rc = add_entry(w, volume_fd, ".");
    if (rc >= 0 && (rc = path_walk(volume_fd, ".", &how)) < 0 && rc != -E_CLOSED)
        err_set(err, -rc, "cannot read the volume: %s", err_text(rc));
    if (rc == 0 && (rc = check_holes(w, size_bytes, err)) == 0)
        rc = fd_write_all(out_fd, buf_str(&w->records), err);
    if (rc == 0 && warning->code)
        rc = fd_write_all(out_fd, STR(LEFT_OUT), err);
    buf_done(&w->records);
    return rc;
}

/* ---- applying ---- */

/* False with errno set, as for the next. */
static bool replace_link(int parent_fd, const char *name, const char *target)
{
    struct stat parent, link;
    if (fstat(parent_fd, &parent) < 0 || fstatat(parent_fd, name, &link, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    if (!S_ISLNK(link.st_mode)) /* it was replaced during the backup */
        return true;
    return unlinkat(parent_fd, name, 0) == 0 && symlinkat(target, parent_fd, name) == 0 &&
           fchownat(parent_fd, name, link.st_uid, link.st_gid, AT_SYMLINK_NOFOLLOW) == 0 &&
           utimensat(parent_fd, name, (struct timespec[]){link.st_atim, link.st_mtim},
                     AT_SYMLINK_NOFOLLOW) == 0 &&
           futimens(parent_fd, (struct timespec[]){parent.st_atim, parent.st_mtim}) == 0;
}

/* The old link is removed first, so the kernel must accept the new one. */
static bool is_target(struct str text)
{
    return restic_supplement_has_text(text) && text.n < PATH_MAX && str_find_byte(text, 0) < 0;
}

static bool apply_record(int staging_fd, const char *path, const char *name, struct str encoded)
{
    CLEANUP_FD int fd = -1;
    char value[XATTR_BYTES + 8];
    size_t n;
    errno = EINVAL;
    if (encoded.n >= base64_encoded_size(XATTR_BYTES) || base64_decode(value, &n, encoded) < 0 ||
        !(name[0] ? restic_supplement_has_xattr(name) : is_target(str_make(value, n))))
        return false;
    value[n] = 0;
    if (name[0] && cstr_eq(path, "."))
        return fsetxattr(staging_fd, name, value, n, 0) == 0;
    if (volume_part_open_parent(staging_fd, path, &fd, NULL) < 0)
        return false;
    if (!name[0])
        return replace_link(fd, volume_part_name(path), value);
    return fchdir(fd) == 0 && lsetxattr(volume_part_name(path), name, value, n, 0) == 0;
}

int restic_supplement_apply(int in_fd, int staging_fd, const char *part, struct err *warning,
                            struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct str rest, path, name, value;
    arena_init(&a, (size_t)2 * RESTIC_SUPPLEMENT_MAX_BYTES);
    const int rc = fd_read_all(in_fd, RESTIC_SUPPLEMENT_MAX_BYTES, &a, &rest, err);
    if (rc < 0)
        return err_wrap(err, rc, RESTIC_SUPPLEMENT_PATH);
    while (rest.n) {
        if (!str_split(&rest, 0, &path) || !str_split(&rest, 0, &name) ||
            !str_split(&rest, 0, &value) || !rest.p) {
            err_set(warning, E_SYNTAX,
                    MISSING "may be missing: " RESTIC_SUPPLEMENT_PATH " is truncated");
            break;
        }
        if (!path.n) {
            err_set(warning, E_LIMIT, MISSING "did not fit into that backup");
            continue;
        }
        if (part[0] && !path_below(part, path.p))
            continue;
        const char *staged = path.p + (volume_part_name(part) - part);
        if (!apply_record(staging_fd, staged, name.p, value) && errno != ENOENT && !warning->code)
            err_set_errno(warning, "cannot restore the %s%.100s of %.200s",
                          name.n ? "attribute " : "target", name.p, path.p);
    }
    return 0;
}
