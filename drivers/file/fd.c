/* See lib/port/fd.h. */
#include "lib/port/fd.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum { CHUNK_BYTES = 16 * 1024 };

static int last_error(void)
{
    return -err_from_errno(errno);
}

void fd_close(int fd)
{
    if (fd >= 0)
        close(fd);
}

int fd_duplicate(int fd, int *ret_fd)
{
    const int copy = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (copy < 0)
        return last_error();
    *ret_fd = copy;
    return 0;
}

int64_t fd_size(int fd)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return last_error();
    return S_ISREG(st.st_mode) ? st.st_size : -E_BAD_REQUEST;
}

bool fd_files_differ(int a, int b)
{
    struct stat x, y;
    return fstat(a, &x) == 0 && fstat(b, &y) == 0 && (x.st_ino != y.st_ino || x.st_dev != y.st_dev);
}

ssize_t fd_read_at(int fd, int64_t at, void *p, size_t n)
{
    size_t done = 0;
    while (done < n) {
        const ssize_t got = pread(fd, (char *)p + done, n - done, at + (off_t)done);
        if (got == 0)
            break;
        if (got > 0)
            done += (size_t)got;
        else if (errno != EINTR)
            return last_error();
    }
    return (ssize_t)done;
}

int fd_read_all(int fd, size_t max_bytes, struct arena *a, struct str *ret_content, struct err *err)
{
    const int64_t size = fd_size(fd);
    if (size == -E_BAD_REQUEST)
        return err_set(err, E_BAD_REQUEST, "not a regular file");
    if (size < 0)
        return err_set_errno(err, "stat");
    if ((uint64_t)size > max_bytes)
        return err_set(err, E_TOO_LARGE, "more than %zu bytes", max_bytes);
    char *p = arena_alloc(a, (size_t)size + 1);
    if (!p)
        return err_set(err, E_NOMEM, "no memory for %lld bytes", (long long)size);
    const ssize_t n = fd_read_at(fd, 0, p, (size_t)size);
    if (n < 0)
        return err_set_errno(err, "read");
    p[n] = 0;
    *ret_content = str_make(p, (size_t)n);
    return 0;
}

int fd_read_to_buf(int fd, struct buf *out, struct err *err)
{
    char chunk[CHUNK_BYTES];
    for (int64_t at = 0;; at += CHUNK_BYTES) {
        const ssize_t n = fd_read_at(fd, at, chunk, sizeof chunk);
        if (n < 0)
            return err_set_errno(err, "read");
        if (n > 0)
            buf_append(out, chunk, (size_t)n);
        if (out->failed)
            return err_set(err, E_TOO_LARGE, "more than %zu bytes", out->max_bytes);
        if (n < CHUNK_BYTES)
            return 0;
    }
}

int fd_write_all(int fd, struct str bytes, struct err *err)
{
    while (bytes.n) {
        const ssize_t n = fd_write(fd, bytes.p, bytes.n);
        if (n < 0 && errno == EFBIG)
            return err_set(err, E_NO_SPACE, "write: the file has reached its size limit");
        if (n < 0)
            return err_set_errno(err, "write");
        bytes = str_make(bytes.p + n, bytes.n - (size_t)n);
    }
    return 0;
}

int64_t fd_seek_end(int fd)
{
    const off_t end = lseek(fd, 0, SEEK_END);
    return end < 0 ? last_error() : end;
}

int fd_truncate(int fd, int64_t size_bytes)
{
    return ftruncate(fd, size_bytes) < 0 ? last_error() : 0;
}

int fd_sync(int fd, struct err *err)
{
    return fsync(fd) < 0 ? err_set_errno(err, "sync") : 0;
}

uint64_t fd_file_system_bytes(int fd)
{
    struct statvfs fs;
    return fstatvfs(fd, &fs) == 0 ? (uint64_t)fs.f_blocks * fs.f_frsize : 0;
}

int fd_pipe(unsigned flags, int ret_ends[2])
{
    int ends[2], rc = 0;
    if (pipe2(ends, O_CLOEXEC) < 0)
        return last_error();
    if (flags & FD_READER_NONBLOCKING)
        rc = fd_set_nonblocking(ends[0]);
    if (rc == 0 && (flags & FD_WRITER_NONBLOCKING))
        rc = fd_set_nonblocking(ends[1]);
    for (int i = 0; i < 2; i++) {
        if (rc < 0)
            close(ends[i]);
        else
            ret_ends[i] = ends[i];
    }
    return rc;
}

int fd_set_nonblocking(int fd)
{
    return fcntl(fd, F_SETFL, O_NONBLOCK) < 0 ? last_error() : 0;
}

ssize_t fd_read(int fd, void *p, size_t n)
{
    ssize_t done;
    do
        done = read(fd, p, n);
    while (done < 0 && errno == EINTR);
    return done < 0 ? last_error() : done;
}

ssize_t fd_write(int fd, const void *p, size_t n)
{
    ssize_t done;
    do
        done = write(fd, p, n);
    while (done < 0 && errno == EINTR);
    return done < 0 ? last_error() : done;
}

int fd_wait_readable(int fd, int timeout_ms)
{
    struct pollfd wait = {.fd = fd, .events = POLLIN};
    int ready;
    do
        ready = poll(&wait, 1, timeout_ms);
    while (ready < 0 && errno == EINTR);
    if (ready < 0)
        return last_error();
    return ready ? 0 : -E_TIMEOUT;
}
