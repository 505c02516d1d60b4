/* See tree_copy.h. */
#include "drivers/install/tree_copy.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kernel-glue/boot/disks.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { PIECE = 1 << 20, DEPTH_MAX = 16 };

struct walk {
    bool compare;
    char *piece; /* two of them */
    struct err *err;
};

static bool write_all(int fd, const char *p, size_t n)
{
    for (ssize_t put; n; p += put, n -= (size_t)put)
        if ((put = write(fd, p, n)) <= 0)
            return false;
    return true;
}

static int transfer(struct walk *w, int in, int out, const char *from, const char *to)
{
    for (ssize_t n; (n = read(in, w->piece, PIECE));) {
        if (n < 0)
            return err_set_errno(w->err, "cannot read %s", from);
        if (!w->compare && !write_all(out, w->piece, (size_t)n))
            return err_set_errno(w->err, "cannot write %s", to);
        if (w->compare && (read(out, w->piece + PIECE, (size_t)n) != n ||
                           memcmp(w->piece, w->piece + PIECE, (size_t)n) != 0))
            return err_set(w->err, E_IO, "%s differs from what was written", to);
    }
    return !w->compare && fsync(out) < 0 ? err_set_errno(w->err, "cannot write %s", to) : 0;
}

static int visit_file(struct walk *w, const char *from, const char *to, mode_t mode)
{
    int in, rc = file_open(FILE_HERE, from, &in, w->err);
    if (rc < 0)
        return rc;
    int out = open(to, (w->compare ? O_RDONLY : O_WRONLY | O_CREAT | O_TRUNC) | O_CLOEXEC, mode);
    rc = out < 0 ? err_set_errno(w->err, "%s", to) : transfer(w, in, out, from, to);
    if (out >= 0)
        close(out);
    close(in);
    return rc;
}

static int visit(struct walk *w, const char *from, const char *to, int depth)
{
    char inner_from[PATH_MAX], inner_to[PATH_MAX];
    struct stat st;
    const struct dirent *e;
    int rc = 0;
    if (lstat(from, &st) < 0)
        return err_set_errno(w->err, "%s", from);
    if (!S_ISDIR(st.st_mode))
        return S_ISREG(st.st_mode) ? visit_file(w, from, to, st.st_mode & 0666) : 0;
    if (depth == DEPTH_MAX)
        return err_set(w->err, E_LIMIT, "%s: directories are nested too deeply", from);
    if (!w->compare && mkdir(to, st.st_mode & 0777) < 0 && errno != EEXIST)
        return err_set_errno(w->err, "%s", to);
    DIR *dir = opendir(from);
    if (!dir)
        return err_set_errno(w->err, "%s", from);
    while (rc == 0 && (errno = 0, e = readdir(dir))) {
        if (cstr_eq(e->d_name, ".") || cstr_eq(e->d_name, ".."))
            continue;
        bool fits = str_format(inner_from, sizeof inner_from, "%s/%s", from, e->d_name);
        fits &= str_format(inner_to, sizeof inner_to, "%s/%s", to, e->d_name);
        rc = fits ? visit(w, inner_from, inner_to, depth + 1) : -E_LIMIT;
    }
    if (rc == 0 && errno)
        rc = err_set_errno(w->err, "%s", from);
    closedir(dir);
    return rc;
}

static int walk(const char *from, const char *to, bool compare, struct err *err)
{
    CLEANUP_FREE char *piece = mem_alloc((size_t)2 * PIECE);
    struct walk w = {compare, piece, err};
    return piece ? visit(&w, from, to, 0) : err_set(err, E_NOMEM, "out of memory");
}

int tree_copy(const char *from, const char *to, struct err *err)
{
    return walk(from, to, false, err);
}

int tree_compare(const char *from, const char *to, struct err *err)
{
    return walk(from, to, true, err);
}

int tree_mount(const char *device, const char *type, const char *where, bool read_only,
               struct err *err)
{
    int fd, rc = file_make_dir(FILE_HERE, where, 0700, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    close(fd);
    while (disks_unmount(where) == 0)
        continue;
    return disks_mount(device, type, where, read_only, NULL, err);
}

int tree_unmount(const char *where, int rc, struct err *err)
{
    int fd = open(where, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (rc == 0 && (fd < 0 || syncfs(fd) < 0)) /* unmounting does not report write errors */
        rc = err_set_errno(err, "cannot write %s", where);
    if (fd >= 0)
        close(fd);
    int unmounted = disks_unmount(where);
    return rc == 0 && unmounted < 0
               ? err_set(err, -unmounted, "cannot unmount %s: %s", where, err_text(unmounted))
               : rc;
}
