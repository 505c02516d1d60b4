/* Messages between roles. See imsg.h. Nothing here allocates. */
#include "link/imsg.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/field.h"
#include "link/imsg_tail.h"
#include "link/imsg_lossy.h"

enum { VERSION = 1, HEADER = 8 };

void imsg_begin(struct imsg_out *m, void *buffer, size_t size, uint16_t type, uint32_t id)
{
    m->p = buffer;
    m->size = size < LIMIT_IMSG_BYTES ? size : LIMIT_IMSG_BYTES;
    m->n = HEADER;
    m->fd_count = 0;
    m->failed = m->size < HEADER;
    if (m->failed)
        return;
    m->p[0] = VERSION;
    m->p[1] = 0;
    put_le(m->p + 2, type, 2);
    put_le(m->p + 4, id, 4);
}

void imsg_put_tail_head(struct imsg_out *m, uint8_t tag, size_t size_bytes)
{
    if (m->failed || size_bytes > m->size || m->size - m->n < FIELD_HEAD + size_bytes) {
        m->failed = true;
        return;
    }
    m->p[m->n] = tag;
    put_le(m->p + m->n + 1, size_bytes, 4);
    m->n += FIELD_HEAD;
}

void imsg_put(struct imsg_out *m, uint8_t tag, struct str bytes)
{
    imsg_put_tail_head(m, tag, bytes.n);
    if (!m->failed && bytes.n) {
        memcpy(m->p + m->n, bytes.p, bytes.n);
        m->n += bytes.n;
    }
}

void imsg_put_cstr(struct imsg_out *m, uint8_t tag, const char *s)
{
    if (s)
        imsg_put(m, tag, str_of(s));
}

void imsg_put_u64(struct imsg_out *m, uint8_t tag, uint64_t v)
{
    unsigned char p[8];
    put_le(p, v, 8);
    imsg_put(m, tag, str_make(p, 8));
}

void imsg_put_fd(struct imsg_out *m, int fd)
{
    if (m->fd_count == LIMIT_IMSG_FDS)
        m->failed = true;
    else
        m->fds[m->fd_count++] = fd;
}

int imsg_parse(struct imsg_in *m, const void *p, size_t n)
{
    const unsigned char *b = p;
    if (n < HEADER || n > LIMIT_IMSG_BYTES || b[0] != VERSION || b[1] != 0)
        return -E_SYNTAX;
    if (!field_all_whole(str_make(b + HEADER, n - HEADER)))
        return -E_SYNTAX;
    m->type = (uint16_t)get_le(b + 2, 2);
    m->id = (uint32_t)get_le(b + 4, 4);
    m->fields = str_make(b + HEADER, n - HEADER);
    return 0;
}

bool imsg_next(const struct imsg_in *m, struct imsg_cursor *at, uint8_t *ret_tag,
               struct str *ret_bytes)
{
    return field_next(m->fields, &at->at, ret_tag, ret_bytes) > 0;
}

bool imsg_get(const struct imsg_in *m, uint8_t tag, struct str *ret_bytes)
{
    return field_get(m->fields, tag, ret_bytes);
}

bool imsg_get_u64(const struct imsg_in *m, uint8_t tag, uint64_t *ret_value)
{
    struct str bytes;
    if (!imsg_get(m, tag, &bytes) || bytes.n != 8)
        return false;
    *ret_value = get_le(bytes.p, 8);
    return true;
}

int imsg_take_fd(struct imsg_in *m)
{
    for (unsigned i = 0; i < m->fd_count; i++)
        if (m->fds[i] >= 0) {
            int fd = m->fds[i];
            m->fds[i] = -1;
            return fd;
        }
    return -1;
}

void imsg_close_fds(struct imsg_in *m)
{
    int fd;
    while ((fd = imsg_take_fd(m)) >= 0)
        close(fd);
}

union control {
    struct cmsghdr head;
    char space[CMSG_SPACE(sizeof(int) * LIMIT_IMSG_FDS)];
};

int imsg_send(int sock, const struct imsg_out *m)
{
    return imsg_send_with_tail(sock, m, STR(""));
}

int imsg_send_with_tail(int sock, const struct imsg_out *m, struct str tail)
{
    union control control;
    struct iovec iov[] = {{m->p, m->n}, {(char *)tail.p, tail.n}};
    struct msghdr h = {.msg_iov = iov, .msg_iovlen = tail.n ? 2 : 1};
    if (m->failed)
        return -E_TOO_LARGE;
    if (m->fd_count) {
        memset(&control, 0, sizeof control);
        h.msg_control = control.space;
        h.msg_controllen = CMSG_SPACE(sizeof(int) * m->fd_count);
        struct cmsghdr *c = CMSG_FIRSTHDR(&h);
        c->cmsg_level = SOL_SOCKET;
        c->cmsg_type = SCM_RIGHTS;
        c->cmsg_len = CMSG_LEN(sizeof(int) * m->fd_count);
        memcpy(CMSG_DATA(c), m->fds, sizeof(int) * m->fd_count);
    }
    ssize_t n;
    do
        n = sendmsg(sock, &h, MSG_NOSIGNAL);
    while (n < 0 && errno == EINTR);
    return n < 0 ? -err_from_errno(errno) : 0;
}

static void take_fds(struct msghdr *h, struct imsg_in *m)
{
    for (struct cmsghdr *c = CMSG_FIRSTHDR(h); c; c = CMSG_NXTHDR(h, c)) {
        if (c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_RIGHTS)
            continue;
        size_t count = (c->cmsg_len - CMSG_LEN(0)) / sizeof(int);
        for (size_t i = 0; i < count; i++) {
            int fd;
            memcpy(&fd, CMSG_DATA(c) + i * sizeof fd, sizeof fd);
            if (m->fd_count < LIMIT_IMSG_FDS)
                m->fds[m->fd_count++] = fd;
            else
                close(fd);
        }
    }
}

static int receive(int sock, void *buffer, size_t size, bool lossy, struct imsg_in *ret_m)
{
    union control control;
    struct iovec iov = {buffer, size};
    struct msghdr h = {.msg_iov = &iov,
                       .msg_iovlen = 1,
                       .msg_control = control.space,
                       .msg_controllen = sizeof control.space};
    struct imsg_in m = {0};
    ssize_t n;

    /* If the peer left a message unread, Linux reports ECONNRESET once, ahead of what it sent. */
    do
        n = recvmsg(sock, &h, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
    while (n < 0 && (errno == EINTR || errno == ECONNRESET));
    if (n < 0)
        return -err_from_errno(errno);
    if (n == 0)
        return -E_CLOSED;
    take_fds(&h, &m);
    if (lossy && h.msg_flags & MSG_CTRUNC) {
        imsg_close_fds(&m);
        m.fd_count = 0;
        h.msg_flags &= ~MSG_CTRUNC;
    }
    int rc =
        h.msg_flags & (MSG_TRUNC | MSG_CTRUNC) ? -E_TOO_LARGE : imsg_parse(&m, buffer, (size_t)n);
    if (rc < 0) {
        imsg_close_fds(&m);
        return rc;
    }
    *ret_m = m;
    return 0;
}

int imsg_recv(int sock, void *buffer, size_t size, struct imsg_in *ret_m)
{
    return receive(sock, buffer, size, false, ret_m);
}

int imsg_recv_lossy(int sock, void *buffer, size_t size, struct imsg_in *ret_m)
{
    return receive(sock, buffer, size, true, ret_m);
}
