/* See pack.h. */
#include "drivers/repair/pack.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drivers/image/unpack.h"
#include "drivers/repair/output.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/arena.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/archive/tar_write.h"
#include "lib/port/volume_archive.h"

enum {
    WRITE_BYTES = 64 * 1024,
    OUT_MAX_BYTES = 16 * 1024 * 1024, /* the headers of one entry, with its sparse map */
    ENTRY_ARENA_BYTES = 4 * 1024 * 1024,
    XATTR_BYTES = 64 * 1024, /* the kernel's limit, of the names and of a value */
    LINK_OVERHEAD_BYTES = 128,
    BLOCK_BYTES = 4096,
    ERROR_MAX_BYTES = 3 * PATH_MAX, /* an escaped path, its message, and the last line */
};

struct linked_file {
    nlink_t links_left;
    bool damaged;
    char path[];
};

struct pack {
    int out_fd;
    struct buf out;
    struct sha256 hash;
    struct volume_archive_notes notes;
    struct map links; /* key_of -> struct linked_file */
    size_t links_bytes;
    struct buf errors; /* the content of VOLUME_ARCHIVE_ERRORS */
    uint64_t unlisted_errors;

    /* Of the entry that is being written. */
    char path[PATH_MAX];
    uint64_t key[2];
    struct arena arena;
    struct buf pieces; /* struct tar_piece */
    struct tar_xattr xattrs[TAR_XATTRS];
    char names[XATTR_BYTES], value[XATTR_BYTES];
};

static int flush(struct pack *p, size_t from_bytes, struct err *err)
{
    const struct str bytes = buf_str(&p->out);
    if (p->out.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (bytes.n < from_bytes)
        return 0;
    sha256_update(&p->hash, bytes.p, bytes.n);
    const int rc = output_write(p->out_fd, bytes, err);
    buf_clear(&p->out);
    return rc;
}

static struct tar_entry entry_of(const struct pack *p, enum tar_type type, const struct stat *st)
{
    return (struct tar_entry){.type = type,
                              .path = p->path,
                              .link = "",
                              .mode = st->st_mode & 07777,
                              .uid = st->st_uid,
                              .gid = st->st_gid,
                              .mtime_s = st->st_mtim.tv_sec,
                              .mtime_ns = (uint32_t)st->st_mtim.tv_nsec,
                              .dev_major = major(st->st_rdev),
                              .dev_minor = minor(st->st_rdev),
                              .xattrs = p->xattrs};
}

/* Lists the current entry among the errors. */
PRINTF_LIKE(2, 3) static void note_error(struct pack *p, const char *fmt, ...)
{
    char message[256];
    va_list arguments;
    p->notes.errors++;
    if (buf_len(&p->errors) > VOLUME_ARCHIVE_ERRORS_MAX_BYTES - ERROR_MAX_BYTES) {
        p->unlisted_errors++;
        return;
    }
    for (const char *c = p->path; *c; c++)
        if (*c == '\n' || *c == '\\')
            buf_puts(&p->errors, *c == '\n' ? "\\n" : "\\\\");
        else
            buf_putc(&p->errors, *c);
    va_start(arguments, fmt);
    str_shorten_vformat(message, sizeof message, fmt, arguments);
    va_end(arguments);
    buf_printf(&p->errors, ": %s\n", message);
}

/* Returns why some are missing, or NULL. */
static const char *read_xattrs(struct pack *p, int fd, struct tar_entry *e)
{
    const ssize_t size = flistxattr(fd, p->names, sizeof p->names);
    const char *why = NULL;
    if (size < 0)
        return errno == EOPNOTSUPP ? NULL : strerror(errno);
    arena_clear(&p->arena);
    for (const char *name = p->names; name < p->names + size; name += strlen(name) + 1) {
        if (!unpack_volume_xattr_wanted(name))
            continue;
        const ssize_t n = fgetxattr(fd, name, p->value, sizeof p->value);
        if (n < 0 && errno == ENODATA)
            continue;
        if (n < 0 || strchr(name, '=')) {
            why = n < 0 ? strerror(errno) : "tar cannot store a name with a =";
            continue;
        }
        const struct str value = arena_str(&p->arena, str_make(p->value, (size_t)n));
        if (!value.p || e->xattr_count == TAR_XATTRS)
            return "there are too many";
        p->xattrs[e->xattr_count++] = (struct tar_xattr){name, value};
    }
    return why;
}

static void add_xattrs(struct pack *p, int fd, struct tar_entry *e)
{
    const char *why = read_xattrs(p, fd, e);
    if (why)
        note_error(p, "extended attributes are missing: %s", why);
}

static const struct tar_piece *pieces_of(const struct pack *p, size_t *ret_count)
{
    *ret_count = buf_len(&p->pieces) / sizeof(struct tar_piece);
    return (const void *)p->pieces.data;
}

static int put_header(struct pack *p, struct tar_entry *e, struct err *err)
{
    size_t count;
    const struct tar_piece *pieces = pieces_of(p, &count);
    if (tar_put_entry(&p->out, e, pieces, count) < 0) {
        note_error(p, "extended attributes are missing: they are too large");
        e->xattr_count = 0;
        if (tar_put_entry(&p->out, e, pieces, count) < 0)
            return err_set(err, E_NOMEM, "out of memory");
    }
    return flush(p, WRITE_BYTES, err);
}

/* ---- regular files ---- */

static void add_piece(struct pack *p, off_t from, off_t to)
{
    const struct tar_piece piece = {(uint64_t)from, (uint64_t)(to - from)};
    buf_append(&p->pieces, &piece, sizeof piece);
}

/* The last piece ends with the file, even if that makes it empty. It includes the holes that do not
 * fit into the map. */
static int find_pieces(struct pack *p, int fd, off_t size, struct err *err)
{
    buf_clear(&p->pieces);
    for (off_t at = 0, count = 1;; count++) {
        off_t from = lseek(fd, at, SEEK_DATA);
        if (from < 0 && errno != ENXIO)
            from = at; /* reading shows what is lost */
        from = from < 0 || from > size ? size : from;
        at = from == size || count == TAR_SPARSE_PIECES ? size : lseek(fd, from, SEEK_HOLE);
        /* A hole that begins inside a block is the end of a file that has just been truncated. */
        at = at <= from || at > size || tar_padding((size_t)at).n ? size : at;
        add_piece(p, from, at);
        if (at == size)
            return p->pieces.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
    }
}

struct damage {
    uint64_t bytes, first_offset;
    uint64_t skip_bytes; /* after the last read, which failed; otherwise 0 */
    uint64_t skip_end;
    int errno_value;
};

/* Fills up to `wanted` bytes, and returns how many. The header has promised the size, so what
 * cannot be read, and what a file has lost since then, becomes zeros. */
static size_t read_or_zero(int fd, char *room, size_t wanted, uint64_t offset, struct damage *d)
{
    if (offset >= d->skip_end) {
        ssize_t got = pread(fd, room, wanted, (off_t)offset);
        if (got < 0 && wanted > BLOCK_BYTES && !d->skip_bytes)
            got = pread(fd, room, BLOCK_BYTES, (off_t)offset);
        if (got >= 0) {
            d->skip_bytes = 0;
            if (!got)
                memset(room, 0, wanted);
            return got ? (size_t)got : wanted;
        }
        d->errno_value = errno;
        d->first_offset = d->bytes ? d->first_offset : offset;
        d->skip_bytes = !d->skip_bytes                        ? BLOCK_BYTES
                        : d->skip_bytes < PACK_SKIP_MAX_BYTES ? 2 * d->skip_bytes
                                                              : d->skip_bytes;
        d->skip_end = offset - offset % BLOCK_BYTES + d->skip_bytes;
    }
    const size_t n = d->skip_end - offset < wanted ? (size_t)(d->skip_end - offset) : wanted;
    memset(room, 0, n);
    d->bytes += n;
    return n;
}

static int put_piece(struct pack *p, int fd, struct tar_piece piece, struct damage *d,
                     struct err *err)
{
    int rc = 0;
    while (rc == 0 && piece.bytes) {
        const size_t wanted = piece.bytes < WRITE_BYTES ? (size_t)piece.bytes : WRITE_BYTES;
        char *room = buf_reserve(&p->out, wanted);
        if (!room)
            return err_set(err, E_NOMEM, "out of memory");
        const size_t n = read_or_zero(fd, room, wanted, piece.offset, d);
        buf_commit(&p->out, n);
        piece = (struct tar_piece){piece.offset + n, piece.bytes - n};
        rc = flush(p, WRITE_BYTES, err);
    }
    return rc;
}

static int put_file(struct pack *p, int fd, const struct stat *st, struct err *err)
{
    struct tar_entry e = entry_of(p, TAR_FILE, st);
    struct damage damage = {0};
    struct stat after;
    size_t count, data_bytes = 0;
    add_xattrs(p, fd, &e);
    int rc = find_pieces(p, fd, st->st_size, err);
    if (rc < 0)
        return rc;
    const struct tar_piece *pieces = pieces_of(p, &count);
    e.size_bytes = (uint64_t)st->st_size;
    e.sparse = pieces[0].bytes != e.size_bytes;
    rc = put_header(p, &e, err);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        rc = put_piece(p, fd, pieces[i], &damage, err);
        data_bytes += pieces[i].bytes;
    }
    buf_append_str(&p->out, tar_padding(data_bytes));
    if (damage.bytes)
        note_error(p,
                   "%" PRIu64 " bytes are replaced by zeros, the first at offset %" PRIu64 ": %s",
                   damage.bytes, damage.first_offset, strerror(damage.errno_value));
    p->notes.changed += fstat(fd, &after) < 0 || after.st_size != st->st_size ||
                        memcmp(&after.st_ctim, &st->st_ctim, sizeof st->st_ctim) != 0;
    return rc;
}

/* ---- hard links ---- */

/* Subvolumes of Btrfs have the same inode numbers. */
static struct str key_of(struct pack *p, const struct stat *st)
{
    p->key[0] = st->st_dev;
    p->key[1] = st->st_ino;
    return str_make(p->key, sizeof p->key);
}

static void remember_links(struct pack *p, const struct stat *st, bool damaged)
{
    const size_t path_bytes = strlen(p->path) + 1, cost = path_bytes + LINK_OVERHEAD_BYTES;
    struct linked_file *f =
        p->links_bytes + cost <= PACK_LINKS_MAX_BYTES ? mem_alloc(sizeof *f + path_bytes) : NULL;
    if (!f || map_set(&p->links, key_of(p, st), f, NULL) < 0) {
        mem_free(f);
        p->notes.unlinked++;
        return;
    }
    f->damaged = damaged;
    f->links_left = st->st_nlink - 1;
    memcpy(f->path, p->path, path_bytes);
    p->links_bytes += cost;
}

static int put_hard_link(struct pack *p, struct linked_file *f, const struct stat *st,
                         struct err *err)
{
    struct tar_entry e = entry_of(p, TAR_HARDLINK, st);
    e.link = f->path;
    if (f->damaged)
        note_error(p, "it is a hard link to a damaged file");
    const int rc = put_header(p, &e, err);
    if (--f->links_left == 0) {
        p->links_bytes -= strlen(f->path) + 1 + LINK_OVERHEAD_BYTES;
        mem_free(map_remove(&p->links, key_of(p, st)));
    }
    return rc;
}

/* ---- the tree ---- */

/* A symbolic link's target is in p->value. */
static int put_special(struct pack *p, const struct stat *st, struct err *err)
{
    const enum tar_type type = S_ISLNK(st->st_mode)   ? TAR_SYMLINK
                               : S_ISCHR(st->st_mode) ? TAR_CHAR
                               : S_ISBLK(st->st_mode) ? TAR_BLOCK
                                                      : TAR_FIFO;
    struct tar_entry e = entry_of(p, type, st);
    e.link = type == TAR_SYMLINK ? p->value : "";
    return put_header(p, &e, err);
}

static int put_leaf(struct pack *p, int fd, const struct stat *st, struct err *err)
{
    struct linked_file *f = st->st_nlink > 1 ? map_get(&p->links, key_of(p, st)) : NULL;
    const uint64_t errors_before = p->notes.errors;
    if (f)
        return put_hard_link(p, f, st, err);
    const ssize_t n = S_ISLNK(st->st_mode) ? readlinkat(fd, "", p->value, sizeof p->value - 1) : 0;
    if (n < 0) {
        note_error(p, "left out: %s", strerror(errno));
        return 0;
    }
    p->value[n] = 0;
    const int rc = S_ISREG(st->st_mode) ? put_file(p, fd, st, err) : put_special(p, st, err);
    if (st->st_nlink > 1)
        remember_links(p, st, p->notes.errors > errors_before);
    return rc;
}

/* Returns -1 if the entry is not archived. Only files and directories are opened to read. */
static int open_entry(struct pack *p, int dir_fd, const char *name, struct stat *st)
{
    int fd = -1, rc = path_stat_cached(dir_fd, name, st);
    const mode_t type = rc == 0 ? st->st_mode & S_IFMT : 0;
    const int flags =
        type == S_IFREG || type == S_IFDIR ? O_RDONLY | O_NONBLOCK | O_NOCTTY : O_PATH | O_NOFOLLOW;
    if (rc == 0 && type != S_IFSOCK)
        rc = path_open_plain(dir_fd, name, flags, true, &fd);
    if (type == S_IFSOCK || (rc < 0 && errno == EXDEV))
        p->notes.omitted++;
    else if (rc < 0 ? errno != ENOENT && errno != ELOOP : fstat(fd, st) < 0)
        note_error(p, "left out: %s", strerror(errno));
    else if (rc < 0 || (st->st_mode & S_IFMT) != type)
        p->notes.changed++;
    else
        return fd;
    path_close(&fd);
    return -1;
}

static int put_directory(struct pack *p, DIR *dir, const struct stat *st, unsigned depth,
                         struct err *err);

/* NOLINTNEXTLINE(misc-no-recursion): up to PACK_DEPTH_MAX */
static int put_child(struct pack *p, int dir_fd, const char *name, unsigned depth, struct err *err)
{
    struct stat st;
    CLEANUP_FD int fd = open_entry(p, dir_fd, name, &st);
    if (fd < 0 || !S_ISDIR(st.st_mode))
        return fd < 0 ? 0 : put_leaf(p, fd, &st, err);
    if (depth > PACK_DEPTH_MAX) {
        note_error(p, "left out: it lies more than %d directories deep", PACK_DEPTH_MAX);
        return 0;
    }
    DIR *dir = fdopendir(fd);
    if (!dir)
        return err_set_errno(err, "cannot open");
    fd = -1;
    const int rc = put_directory(p, dir, &st, depth, err);
    closedir(dir);
    return rc;
}

/* After a failure, p->path names the entry. */
/* NOLINTNEXTLINE(misc-no-recursion): up to PACK_DEPTH_MAX */
static int put_directory(struct pack *p, DIR *dir, const struct stat *st, unsigned depth,
                         struct err *err)
{
    const size_t length = strlen(p->path);
    struct tar_entry e = entry_of(p, TAR_DIRECTORY, st);
    add_xattrs(p, dirfd(dir), &e);
    int rc = put_header(p, &e, err);
    for (const char *name; rc == 0 && (name = path_next_name(dir));) {
        if (str_append(p->path, sizeof p->path, "/%s", name))
            rc = put_child(p, dirfd(dir), name, depth + 1, err);
        else
            note_error(p, "an entry is left out: its path is longer than %d bytes", PATH_MAX - 1);
        if (rc == 0)
            p->path[length] = 0;
    }
    if (rc == 0 && errno)
        note_error(p, "entries of this directory are missing: %s", strerror(errno));
    return rc;
}

static int put_errors(struct pack *p, const struct stat *root, struct err *err)
{
    if (p->unlisted_errors)
        buf_printf(&p->errors, "and %" PRIu64 " more\n", p->unlisted_errors);
    if (p->errors.failed)
        return err_set(err, E_NOMEM, "out of memory");
    struct tar_entry e = entry_of(p, TAR_FILE, root);
    e.path = "./" VOLUME_ARCHIVE_ERRORS;
    e.mode = 0644;
    e.size_bytes = buf_len(&p->errors);
    const int rc = put_header(p, &e, err);
    buf_append_str(&p->out, buf_str(&p->errors));
    buf_append_str(&p->out, tar_padding(buf_len(&p->errors)));
    return rc;
}

static int put_archive(struct pack *p, DIR *dir, struct err *err)
{
    struct stat st;
    if (!dir || fstat(dirfd(dir), &st) < 0)
        return err_set_errno(err, "cannot open the directory");
    volume_archive_put_header(&p->out);
    int rc = put_directory(p, dir, &st, 0, err);
    if (rc < 0)
        return err_wrap(err, rc, "%.300s", p->path);
    if (p->notes.errors && (rc = put_errors(p, &st, err)) < 0)
        return rc;
    buf_append_str(&p->out, tar_end_mark());
    if ((rc = flush(p, 0, err)) < 0)
        return rc;
    volume_archive_put_trailer(&p->out, &p->hash, &p->notes);
    sha256_init(&p->hash);
    return flush(p, 0, err);
}

int pack_directory(int dir_fd, int out_fd, struct pack_report *ret_report, struct err *err)
{
    CLEANUP_FREE struct pack *p = mem_zalloc(sizeof *p);
    if (!p)
        return err_set(err, E_NOMEM, "out of memory");
    p->out_fd = out_fd;
    p->path[0] = '.';
    buf_init(&p->out, OUT_MAX_BYTES);
    buf_init(&p->pieces, (TAR_SPARSE_PIECES + 1) * sizeof(struct tar_piece));
    buf_init(&p->errors, VOLUME_ARCHIVE_ERRORS_MAX_BYTES);
    arena_init(&p->arena, ENTRY_ARENA_BYTES);
    sha256_init(&p->hash);
    DIR *dir = path_open_dir(dir_fd, ".");
    const int rc = put_archive(p, dir, err);
    if (rc == 0) {
        ret_report->notes = p->notes;
        str_shorten(ret_report->errors, sizeof ret_report->errors, buf_str(&p->errors));
    }
    if (dir)
        closedir(dir);
    map_done(&p->links, mem_free);
    arena_done(&p->arena);
    buf_done(&p->errors);
    buf_done(&p->pieces);
    buf_done(&p->out);
    return rc;
}
