/*
 * Output files; see lib/port/workstation.h. Where the file system can, the file has no name until
 * it is complete, so an interrupted command leaves nothing behind.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/workstation.h"

static int open_parent(const struct workstation_output *o, int flags)
{
    char copy[PATH_MAX];
    STR_MUST_COPY(copy, sizeof copy, str_of(o->path));
    return open(dirname(copy), flags | O_CLOEXEC, 0600);
}

static void choose_temporary(struct workstation_output *o)
{
    char copy[PATH_MAX];
    unsigned suffix;
    crypto_random(&suffix, sizeof suffix);
    STR_MUST_COPY(copy, sizeof copy, str_of(o->path));
    STR_MUST_FORMAT(o->temporary, sizeof o->temporary, "%.4000s/.keelson-%08x", dirname(copy),
                    suffix);
}

int workstation_output_open(struct workstation_output *o, const char *name, struct err *err)
{
    struct stat st;
    const bool standard = cstr_eq(name, "-") || cstr_eq(name, "/dev/stdout");
    *o = (struct workstation_output){.name = standard ? "standard output" : name};
    o->direct = standard || (stat(name, &st) == 0 && !S_ISREG(st.st_mode));
    if (o->direct) {
        o->fd = standard ? fcntl(1, F_DUPFD_CLOEXEC, 3) : open(name, O_WRONLY | O_CLOEXEC);
        return o->fd < 0 ? err_set_errno(err, "cannot write %s", o->name) : 0;
    }
    if (!name[0] || (!realpath(name, o->path) && !str_copy(o->path, PATH_MAX, str_of(name))))
        return err_set(err, E_INVALID, "the name of the output file is empty or too long");
    if ((o->fd = open_parent(o, O_TMPFILE | O_RDWR)) >= 0)
        return 0;
    choose_temporary(o);
    o->fd = open(o->temporary, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    return o->fd < 0 ? err_set_errno(err, "cannot create %s", name) : 0;
}

int workstation_output_write(struct workstation_output *o, struct str bytes, struct err *err)
{
    while (bytes.n) {
        const ssize_t n = write(o->fd, bytes.p, bytes.n);
        if (n < 0 && errno != EINTR)
            return err_set_errno(err, "cannot write %s", o->name);
        if (n > 0)
            bytes = str_make(bytes.p + n, bytes.n - (size_t)n);
    }
    return 0;
}

int workstation_output_commit(struct workstation_output *o, struct err *err)
{
    char self[PATH_FD_TEXT];
    if (o->direct)
        return 0;
    if (fsync(o->fd) < 0)
        return err_set_errno(err, "cannot write %s", o->name);
    if (!o->temporary[0]) {
        choose_temporary(o);
        if (linkat(AT_FDCWD, path_of_fd(o->fd, self), AT_FDCWD, o->temporary, AT_SYMLINK_FOLLOW))
            return err_set_errno(err, "cannot create %s", o->name);
    }
    if (rename(o->temporary, o->path) < 0)
        return err_set_errno(err, "cannot replace %s", o->name);
    o->temporary[0] = 0;
    /* A directory may be writable without being readable, and not all file systems sync one. */
    const int dir = open_parent(o, O_RDONLY | O_DIRECTORY);
    if (dir < 0)
        return 0;
    const int rc =
        fsync(dir) < 0 && errno != EINVAL ? err_set_errno(err, "cannot sync %s", o->name) : 0;
    close(dir);
    return rc;
}

void workstation_output_close(struct workstation_output *o)
{
    if (o->temporary[0])
        unlink(o->temporary);
    close(o->fd);
}

int workstation_create(const char *path, struct str content, struct err *err)
{
    struct workstation_output o = {.name = path,
                                   .fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
    if (o.fd < 0)
        return err_set_errno(err, "cannot create %s", path);
    int rc = workstation_output_write(&o, content, err);
    if (rc == 0 && fsync(o.fd) < 0)
        rc = err_set_errno(err, "cannot write %s", path);
    if (rc < 0)
        unlink(path);
    close(o.fd);
    return rc;
}
