/* See lib/port/secret_dir.h. An empty file, ".encrypted", says which form the others have. */
#include "lib/port/secret_dir.h"

#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/mem.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"

static const char encrypted_mark[] = ".encrypted";

struct directory {
    int fd;
};

static int read_file(void *ctx, const char *name, struct buf *content, struct err *err)
{
    const struct directory *d = ctx;
    struct stat st;
    size_t n;
    if (fstatat(d->fd, name, &st, 0) < 0)
        return err_set_errno(err, "%s: open", name);
    char *to = buf_reserve(content, (size_t)st.st_size + 1);
    if (!to)
        return err_set(err, E_NOMEM, "%s: out of memory", name);
    int rc = secret_file_read(d->fd, name, to, (size_t)st.st_size + 1, &n, err);
    if (rc == 0)
        buf_commit(content, n);
    return rc;
}

static int write_file(void *ctx, const char *name, struct str content, struct err *err)
{
    return secret_file_write(((struct directory *)ctx)->fd, name, content, err);
}

static int remove_file(void *ctx, const char *name, struct err *err)
{
    return secret_file_remove(((struct directory *)ctx)->fd, name, err);
}

static int list(void *ctx, int (*fn)(void *arg, const char *name), void *arg)
{
    struct err err = {0};
    int fd, rc = file_open_dir(((struct directory *)ctx)->fd, ".", &fd, &err);
    if (rc < 0)
        return rc;
    DIR *dir = fdopendir(fd);
    if (!dir) {
        close(fd);
        return -E_NOMEM;
    }
    for (const struct dirent *e; rc >= 0 && (e = readdir(dir));)
        if (e->d_name[0] != '.')
            rc = fn(arg, e->d_name);
    closedir(dir);
    return rc < 0 ? rc : 0;
}

static void close_directory(void *ctx)
{
    close(((struct directory *)ctx)->fd);
    mem_free(ctx);
}

struct erasure {
    struct directory *directory;
    struct err *err;
};

static int erase(void *arg, const char *name)
{
    struct erasure *e = arg;
    return remove_file(e->directory, name, e->err);
}

static int erase_all(struct directory *d, struct err *err)
{
    struct erasure e = {d, err};
    int rc = list(d, erase, &e);
    return rc < 0 && !err->code ? err_set(err, -rc, "%s", err_text(rc)) : rc;
}

static int prepare(struct directory *d, struct err *err)
{
    const bool encrypted = secret_file_has_key();
    if (encrypted == file_exists(d->fd, encrypted_mark))
        return secret_file_migrate(d->fd, NULL, err); /* for interrupted writes */
    int rc = erase_all(d, err);
    if (rc < 0)
        return rc;
    return encrypted ? file_write_atomic(d->fd, encrypted_mark, STR(""), 0600, err)
                     : file_erase(d->fd, encrypted_mark, err);
}

int secret_dir_open(int at_fd, const char *path, struct secret_dir *ret_dir, struct err *err)
{
    static const struct secret_dir_ops ops = {read_file, write_file, remove_file, list,
                                              close_directory};
    struct directory *d = mem_alloc(sizeof *d);
    if (!d)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_make_dir(at_fd, path, 0700, (uid_t)-1, &d->fd, err);
    if (rc < 0)
        mem_free(d);
    else if ((rc = prepare(d, err)) < 0)
        close_directory(d);
    else
        *ret_dir = (struct secret_dir){&ops, d};
    return rc;
}

static int rewrite(void *arg, const char *name)
{
    struct erasure *e = arg;
    CLEANUP_BUF struct buf content;
    buf_init(&content, (size_t)2 * SECRET_FILE_MAX_BYTES);
    int rc =
        str_ends(str_of(name), STR(".new")) ? 1 : read_file(e->directory, name, &content, e->err);
    if (rc == 0)
        rc = write_file(e->directory, name, buf_str(&content), e->err);
    if (content.data)
        mem_wipe(content.data, content.cap);
    return rc;
}

int secret_dir_encrypt(int at_fd, const char *path, struct err *err)
{
    struct directory d;
    struct erasure e = {&d, err};
    if (!secret_file_has_key() || !file_exists(at_fd, path))
        return 0;
    int rc = file_open_dir(at_fd, path, &d.fd, err);
    if (rc < 0)
        return rc;
    if (!file_exists(d.fd, encrypted_mark) && (rc = list(&d, rewrite, &e)) == 0)
        rc = file_write_atomic(d.fd, encrypted_mark, STR(""), 0600, err);
    close(d.fd);
    return rc;
}

int secret_dir_erase(int at_fd, const char *path, struct err *err)
{
    struct directory d;
    if (!file_exists(at_fd, path))
        return 0;
    int rc = file_open_dir(at_fd, path, &d.fd, err);
    if (rc < 0)
        return rc;
    rc = erase_all(&d, err);
    close(d.fd);
    return rc;
}
