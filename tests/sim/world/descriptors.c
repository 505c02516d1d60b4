/* Descriptors, and reading and writing any kind of file. */
#include <sys/socket.h>

#include "kernel.h"

enum direction { READ, WRITE };

void *file_new(const struct file_ops *ops, size_t size, int flags)
{
    struct file *f = kernel_alloc(size);
    f->ops = ops;
    f->flags = flags & ~O_CLOEXEC;
    return f;
}

void file_unref(struct file *f)
{
    if (--f->references)
        return;
    if (f->ops->close)
        f->ops->close(f);
    free(f);
}

static int add_from(struct process *p, int fd, struct file *f, int flags)
{
    while (fd < FDS_MAX && p->fds[fd])
        fd++;
    if (fd >= FDS_MAX)
        sim_fail("%s: %s has %d descriptors open", p->machine->host_name, p->name, FDS_MAX);
    f->references++;
    p->fds[fd] = f;
    p->close_on_exec[fd] = flags & O_CLOEXEC;
    return fd;
}

int descriptor_add(struct process *p, struct file *f, int flags)
{
    return add_from(p, 0, f, flags);
}

void *descriptor_get(int fd, const struct file_ops *ops)
{
    struct file *f = fd >= 0 && fd < FDS_MAX ? caller()->fds[fd] : NULL;
    return f && (!ops || f->ops == ops) ? f : NULL;
}

void descriptor_close(struct process *p, int fd)
{
    struct file *f = p->fds[fd];
    if (!f)
        return;
    p->fds[fd] = NULL;
    epoll_forget(p, fd);
    file_unref(f);
}

static long sys_close(const union argument *a)
{
    if (!descriptor_get(a[0].i, NULL))
        return -EBADF;
    descriptor_close(caller(), a[0].i);
    return 0;
}

static long sys_close_range(const union argument *a)
{
    for (unsigned fd = (unsigned)a[0].i; fd < FDS_MAX && fd <= (unsigned)a[1].i; fd++)
        if (a[2].i)
            caller()->close_on_exec[fd] = true;
        else
            descriptor_close(caller(), (int)fd);
    return 0;
}

static long sys_dup(const union argument *a)
{
    struct file *f = descriptor_get(a[0].i, NULL);
    return f ? descriptor_add(caller(), f, 0) : -EBADF;
}

static long sys_dup2(const union argument *a)
{
    struct file *f = descriptor_get(a[0].i, NULL);
    if (!f || a[1].i < 0 || a[1].i >= FDS_MAX)
        return -EBADF;
    if (a[0].i == a[1].i)
        return a[1].i;
    descriptor_close(caller(), a[1].i);
    return add_from(caller(), a[1].i, f, kernel.current->call == SYS_dup3 ? a[2].i : 0);
}

static long sys_fcntl(const union argument *a)
{
    enum { SETTABLE = O_NONBLOCK | O_APPEND };
    struct file *f = descriptor_get(a[0].i, NULL);
    if (!f)
        return -EBADF;
    switch (a[1].i) {
    case F_DUPFD:
    case F_DUPFD_CLOEXEC:
        return add_from(caller(), a[2].i, f, a[1].i == F_DUPFD ? 0 : O_CLOEXEC);
    case F_GETFD:
        return caller()->close_on_exec[a[0].i];
    case F_SETFD:
        caller()->close_on_exec[a[0].i] = a[2].i & FD_CLOEXEC;
        return 0;
    case F_GETFL:
        return f->flags;
    case F_SETFL:
        f->flags = (f->flags & ~SETTABLE) | (a[2].i & SETTABLE);
        return 0;
    case F_OFD_GETLK: /* a machine runs one node */
        ((struct flock *)a[2].p)->l_type = F_UNLCK;
        return 0;
    case F_OFD_SETLK:
    case F_ADD_SEALS:
    case F_SETPIPE_SZ:
        return 0;
    default:
        unsupported("the command", a[1].i);
    }
}

/* There are no terminals, devices or file attributes. */
static long sys_ioctl(const union argument *a)
{
    const struct file *f = descriptor_get(a[0].i, NULL);
    return !f ? -EBADF : f->ops->ioctl ? f->ops->ioctl(a[1].i, a[2].p) : -ENOTTY;
}

/* ---- reading and writing ---- */

static long try_flat(struct file *f, enum direction d, struct transfer *t)
{
    long (*fn)(struct file *, struct transfer *) = d == READ ? f->ops->read : f->ops->write;
    const long n = fn ? fn(f, t) : -EINVAL;
    if (d == WRITE && n > 0)
        sim_digest(t->p, (size_t)n);
    return n;
}

static long try_parts(struct file *f, enum direction d, const struct iovec *parts, size_t count,
                      struct transfer *t)
{
    static struct buf flat = {.max_bytes = INT32_MAX};
    t->n = 0;
    for (size_t i = 0; i < count; i++)
        t->n += parts[i].iov_len;
    char *at = t->p = count == 1 ? parts->iov_base : buf_reserve(&flat, t->n + 1);
    if (count == 1)
        return try_flat(f, d, t);
    for (size_t i = 0; d == WRITE && i < count; i++)
        at = mempcpy(at, parts[i].iov_base, parts[i].iov_len);
    const long n = try_flat(f, d, t);
    for (long done = 0; d == READ && done < n; done += (long)parts++->iov_len)
        memcpy(parts->iov_base, at + done, MIN(parts->iov_len, (size_t)(n - done)));
    return n;
}

static long transfer(int fd, enum direction d, const struct iovec *parts, size_t count, int flags,
                     struct transfer *t)
{
    if (flags & (MSG_PEEK | MSG_WAITALL))
        unsupported("the flags", flags);
    for (struct file *f; (f = descriptor_get(fd, NULL)); thread_wait(NEVER)) {
        if ((f->flags & O_ACCMODE) == (d == READ ? O_WRONLY : O_RDONLY))
            break;
        const long n = flags & MSG_ERRQUEUE ? -EAGAIN : try_parts(f, d, parts, count, t);
        if (n == -EPIPE && !(flags & MSG_NOSIGNAL))
            signal_send(caller(), SIGPIPE);
        if (n != -EAGAIN || f->flags & O_NONBLOCK || flags & MSG_DONTWAIT)
            return n;
        file_events(f);
    }
    return -EBADF;
}

static long read_or_write(const union argument *a)
{
    return transfer(a[0].i, kernel.current->call == SYS_read ? READ : WRITE,
                    &(struct iovec){a[1].p, a[2].size}, 1, 0, &(struct transfer){0});
}

static long readv_or_writev(const union argument *a)
{
    return transfer(a[0].i, kernel.current->call == SYS_readv ? READ : WRITE, a[1].p,
                    (size_t)a[2].i, 0, &(struct transfer){0});
}

static long recv_or_send(const union argument *a)
{
    const struct file *f = descriptor_get(a[0].i, NULL);
    if (f && !f->ops->is_socket)
        return -ENOTSOCK;
    return transfer(a[0].i, kernel.current->call == SYS_recvfrom ? READ : WRITE,
                    &(struct iovec){a[1].p, a[2].size}, 1, a[3].i,
                    &(struct transfer){.address = a[4].p});
}

static long sys_sendmsg(const union argument *a)
{
    const struct msghdr *m = a[1].p;
    const struct cmsghdr *c = CMSG_FIRSTHDR(m);
    struct file *files[PASSED_MAX];
    struct transfer t = {.files = files};
    if (c && c->cmsg_level == SOL_SOCKET && c->cmsg_type == SCM_RIGHTS)
        t.file_count = (c->cmsg_len - CMSG_LEN(0)) / sizeof(int);
    if (t.file_count > PASSED_MAX)
        unsupported("more passed descriptors than", PASSED_MAX);
    for (size_t i = 0; i < t.file_count; i++)
        if (!(files[i] = descriptor_get(((const int *)CMSG_DATA(c))[i], NULL)))
            return -EBADF;
    return transfer(a[0].i, WRITE, m->msg_iov, (size_t)m->msg_iovlen, a[2].i, &t);
}

static long sys_recvmsg(const union argument *a)
{
    struct msghdr *m = a[1].p;
    struct cmsghdr *c = CMSG_FIRSTHDR(m);
    struct file *files[PASSED_MAX];
    struct transfer t = {.files = files};
    const long n = transfer(a[0].i, READ, m->msg_iov, (size_t)m->msg_iovlen, a[2].i, &t);
    if (n < 0)
        return n;
    const size_t count = c ? MIN(t.file_count, (m->msg_controllen - CMSG_LEN(0)) / sizeof(int)) : 0;
    const int flags = a[2].i & MSG_CMSG_CLOEXEC ? O_CLOEXEC : 0;
    m->msg_flags = (t.truncated ? MSG_TRUNC : 0) | (count < t.file_count ? MSG_CTRUNC : 0);
    m->msg_controllen = count ? CMSG_SPACE(count * sizeof(int)) : 0;
    if (count)
        *c = (struct cmsghdr){.cmsg_len = CMSG_LEN(count * sizeof(int)),
                              .cmsg_level = SOL_SOCKET,
                              .cmsg_type = SCM_RIGHTS};
    for (size_t i = 0; i < t.file_count; i++) {
        if (i < count)
            ((int *)CMSG_DATA(c))[i] = descriptor_add(caller(), files[i], flags);
        file_unref(files[i]);
    }
    return n;
}

const struct system_call descriptor_calls[] = {
    {SYS_close, sys_close},
    {SYS_close_range, sys_close_range},
    {SYS_dup, sys_dup},
    {SYS_dup2, sys_dup2},
    {SYS_dup3, sys_dup2},
    {SYS_fcntl, sys_fcntl},
    {SYS_ioctl, sys_ioctl},
    {SYS_read, read_or_write},
    {SYS_write, read_or_write},
    {SYS_readv, readv_or_writev},
    {SYS_writev, readv_or_writev},
    {SYS_recvfrom, recv_or_send},
    {SYS_sendto, recv_or_send},
    {SYS_sendmsg, sys_sendmsg},
    {SYS_recvmsg, sys_recvmsg},
    {0},
};
