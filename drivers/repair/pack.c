/* See pack.h. */
#include "drivers/repair/pack.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/map.h"
#include "base/str_buffer.h"
#include "codec/archive/tar_write.h"
#include "drivers/image/unpack.h"
#include "drivers/repair/output.h"
#include "kernel-glue/abi/path.h"
#include "port/volume_archive.h"

enum {
    WRITE_BYTES = 64 * 1024,
    OUT_MAX_BYTES = 16 * 1024 * 1024, /* the headers of one entry, with its sparse map */
    ENTRY_ARENA_BYTES = 4 * 1024 * 1024,
    XATTR_BYTES = 64 * 1024, /* the kernel's limit, of the names and of a value */
    LINK_OVERHEAD_BYTES = 128,
};

struct linked_file {
    nlink_t links_left;
    char path[];
};

struct pack {
    int out_fd;
    struct buf out;
    struct sha256 hash;
    struct volume_archive_notes notes;
    struct map links; /* key_of -> struct linked_file */
    size_t links_bytes;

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

static int read_xattrs(struct pack *p, int fd, struct tar_entry *e, struct err *err)
{
    const ssize_t size = flistxattr(fd, p->names, sizeof p->names);
    if (size < 0)
        return errno == EOPNOTSUPP ? 0 : err_set_errno(err, "cannot list extended attributes");
    arena_clear(&p->arena);
    for (const char *name = p->names; name < p->names + size; name += strlen(name) + 1) {
        if (!unpack_volume_xattr_wanted(name))
            continue;
        const ssize_t n = fgetxattr(fd, name, p->value, sizeof p->value);
        if (n < 0 && errno == ENODATA)
            continue;
        if (n < 0)
            return err_set_errno(err, "cannot read the attribute %s", name);
        if (strchr(name, '='))
            return err_set(err, E_INVALID, "tar cannot store the attribute %s: it has a =", name);
        const struct str value = arena_str(&p->arena, str_make(p->value, (size_t)n));
        if (!value.p || e->xattr_count == TAR_XATTRS)
            return err_set(err, E_LIMIT, "it has too many extended attributes");
        p->xattrs[e->xattr_count++] = (struct tar_xattr){name, value};
    }
    return 0;
}

static const struct tar_piece *pieces_of(const struct pack *p, size_t *ret_count)
{
    *ret_count = buf_len(&p->pieces) / sizeof(struct tar_piece);
    return (const void *)p->pieces.data;
}

static int put_header(struct pack *p, const struct tar_entry *e, struct err *err)
{
    size_t count;
    const struct tar_piece *pieces = pieces_of(p, &count);
    if (tar_put_entry(&p->out, e, pieces, count) < 0)
        return err_set(err, E_LIMIT, "its extended attributes are too large");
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
            return err_set_errno(err, "cannot find its holes");
        from = from < 0 || from > size ? size : from;
        at = from == size || count == TAR_SPARSE_PIECES ? size : lseek(fd, from, SEEK_HOLE);
        /* A hole that begins inside a block is the end of a file that has just been truncated. */
        at = at <= from || at > size || tar_padding((size_t)at).n ? size : at;
        add_piece(p, from, at);
        if (at == size)
            return p->pieces.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
    }
}

/* The header has promised the size, so what a file has lost since then becomes zeros. */
static int put_piece(struct pack *p, int fd, struct tar_piece piece, struct err *err)
{
    int rc = 0;
    while (rc == 0 && piece.bytes) {
        const size_t wanted = piece.bytes < WRITE_BYTES ? (size_t)piece.bytes : WRITE_BYTES;
        char *room = buf_reserve(&p->out, wanted);
        if (!room)
            return err_set(err, E_NOMEM, "out of memory");
        const ssize_t got = pread(fd, room, wanted, (off_t)piece.offset);
        if (got < 0)
            return err_set_errno(err, "cannot read");
        const size_t n = got ? (size_t)got : wanted;
        if (!got)
            memset(room, 0, n);
        buf_commit(&p->out, n);
        piece = (struct tar_piece){piece.offset + n, piece.bytes - n};
        rc = flush(p, WRITE_BYTES, err);
    }
    return rc;
}

static int put_file(struct pack *p, int fd, const struct stat *st, struct err *err)
{
    struct tar_entry e = entry_of(p, TAR_FILE, st);
    struct stat after;
    size_t count, data_bytes = 0;
    int rc = read_xattrs(p, fd, &e, err);
    if (rc < 0 || (rc = find_pieces(p, fd, st->st_size, err)) < 0)
        return rc;
    const struct tar_piece *pieces = pieces_of(p, &count);
    e.size_bytes = (uint64_t)st->st_size;
    e.sparse = pieces[0].bytes != e.size_bytes;
    rc = put_header(p, &e, err);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        rc = put_piece(p, fd, pieces[i], err);
        data_bytes += pieces[i].bytes;
    }
    buf_append_str(&p->out, tar_padding(data_bytes));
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

static void remember_links(struct pack *p, const struct stat *st)
{
    const size_t path_bytes = strlen(p->path) + 1, cost = path_bytes + LINK_OVERHEAD_BYTES;
    struct linked_file *f =
        p->links_bytes + cost <= PACK_LINKS_MAX_BYTES ? mem_alloc(sizeof *f + path_bytes) : NULL;
    if (!f || map_set(&p->links, key_of(p, st), f, NULL) < 0) {
        mem_free(f);
        p->notes.unlinked++;
        return;
    }
    f->links_left = st->st_nlink - 1;
    memcpy(f->path, p->path, path_bytes);
    p->links_bytes += cost;
}

static int put_hard_link(struct pack *p, struct linked_file *f, const struct stat *st,
                         struct err *err)
{
    struct tar_entry e = entry_of(p, TAR_HARDLINK, st);
    e.link = f->path;
    const int rc = put_header(p, &e, err);
    if (--f->links_left == 0) {
        p->links_bytes -= strlen(f->path) + 1 + LINK_OVERHEAD_BYTES;
        mem_free(map_remove(&p->links, key_of(p, st)));
    }
    return rc;
}

/* ---- the tree ---- */

/* fd is O_PATH. */
static int put_special(struct pack *p, int fd, const struct stat *st, struct err *err)
{
    const enum tar_type type = S_ISLNK(st->st_mode)   ? TAR_SYMLINK
                               : S_ISCHR(st->st_mode) ? TAR_CHAR
                               : S_ISBLK(st->st_mode) ? TAR_BLOCK
                                                      : TAR_FIFO;
    struct tar_entry e = entry_of(p, type, st);
    const ssize_t n = type == TAR_SYMLINK ? readlinkat(fd, "", p->value, sizeof p->value - 1) : 0;
    if (n < 0)
        return err_set_errno(err, "cannot read the link");
    p->value[n] = 0;
    e.link = p->value;
    return put_header(p, &e, err);
}

static int put_leaf(struct pack *p, int fd, const struct stat *st, struct err *err)
{
    struct linked_file *f = st->st_nlink > 1 ? map_get(&p->links, key_of(p, st)) : NULL;
    if (f)
        return put_hard_link(p, f, st, err);
    if (st->st_nlink > 1)
        remember_links(p, st);
    return S_ISREG(st->st_mode) ? put_file(p, fd, st, err) : put_special(p, fd, st, err);
}

/* Leaves *fd at -1 if the entry is not archived. Only files and directories are opened to read. */
static int open_entry(struct pack *p, int dir_fd, const char *name, int *fd, struct stat *st,
                      struct err *err)
{
    int rc = path_stat_cached(dir_fd, name, st);
    const mode_t type = rc == 0 ? st->st_mode & S_IFMT : 0;
    const int flags =
        type == S_IFREG || type == S_IFDIR ? O_RDONLY | O_NONBLOCK | O_NOCTTY : O_PATH | O_NOFOLLOW;
    if (rc == 0 && type != S_IFSOCK)
        rc = path_open_plain(dir_fd, name, flags, true, fd);
    if (rc < 0 && errno != EXDEV && errno != ENOENT && errno != ELOOP)
        return err_set_errno(err, "cannot open");
    if (type == S_IFSOCK || (rc < 0 && errno == EXDEV)) {
        p->notes.omitted++;
    } else if (rc == 0 && fstat(*fd, st) < 0) {
        return err_set_errno(err, "cannot open");
    } else if (rc < 0 || (st->st_mode & S_IFMT) != type) {
        p->notes.changed++;
        path_close(fd);
        *fd = -1;
    }
    return 0;
}

/* After a failure, p->path names the entry. */
/* NOLINTNEXTLINE(misc-no-recursion): up to PACK_DEPTH_MAX */
static int put_directory(struct pack *p, DIR *dir, unsigned depth, struct err *err)
{
    const size_t length = strlen(p->path);
    struct stat st;
    if (!dir || fstat(dirfd(dir), &st) < 0)
        return err_set_errno(err, "cannot open");
    if (depth > PACK_DEPTH_MAX)
        return err_set(err, E_LIMIT, "it lies more than %d directories deep", PACK_DEPTH_MAX);
    struct tar_entry e = entry_of(p, TAR_DIRECTORY, &st);
    int rc = read_xattrs(p, dirfd(dir), &e, err);
    if (rc == 0)
        rc = put_header(p, &e, err);
    for (const char *name; rc == 0 && (name = path_next_name(dir));) {
        int fd = -1;
        DIR *child = NULL;
        if (!str_append(p->path, sizeof p->path, "/%s", name))
            return err_set(err, E_LIMIT, "its path is longer than %d bytes", PATH_MAX - 1);
        rc = open_entry(p, dirfd(dir), name, &fd, &st, err);
        if (rc == 0 && fd >= 0)
            rc = S_ISDIR(st.st_mode) ? put_directory(p, child = fdopendir(fd), depth + 1, err)
                                     : put_leaf(p, fd, &st, err);
        if (child)
            closedir(child);
        else
            path_close(&fd);
        if (rc == 0)
            p->path[length] = 0;
    }
    return rc == 0 && errno ? err_set_errno(err, "cannot list") : rc;
}

static int put_archive(struct pack *p, DIR *dir, struct err *err)
{
    volume_archive_put_header(&p->out);
    int rc = put_directory(p, dir, 0, err);
    if (rc < 0)
        return err_wrap(err, rc, "%.300s", p->path);
    buf_append_str(&p->out, tar_end_mark());
    if ((rc = flush(p, 0, err)) < 0)
        return rc;
    volume_archive_put_trailer(&p->out, &p->hash, &p->notes);
    sha256_init(&p->hash);
    return flush(p, 0, err);
}

int pack_directory(int dir_fd, int out_fd, struct err *err)
{
    CLEANUP_FREE struct pack *p = mem_zalloc(sizeof *p);
    if (!p)
        return err_set(err, E_NOMEM, "out of memory");
    p->out_fd = out_fd;
    p->path[0] = '.';
    buf_init(&p->out, OUT_MAX_BYTES);
    buf_init(&p->pieces, (TAR_SPARSE_PIECES + 1) * sizeof(struct tar_piece));
    arena_init(&p->arena, ENTRY_ARENA_BYTES);
    sha256_init(&p->hash);
    DIR *dir = path_open_dir(dir_fd, ".");
    const int rc = put_archive(p, dir, err);
    if (dir)
        closedir(dir);
    map_done(&p->links, mem_free);
    arena_done(&p->arena);
    buf_done(&p->pieces);
    buf_done(&p->out);
    return rc;
}
