/* See shim_msg.h. */
#include "drivers/runtime/shim_msg.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/base/mem.h"

enum { VERSION = 1, QUEUED_AT = 2, HEADER = 8 };

union control {
    struct cmsghdr head;
    char space[CMSG_SPACE(sizeof(int) * SHIM_MSG_BATCH_FDS)];
};

void shim_msg_begin(struct buf *out, uint8_t type, uint32_t id)
{
    unsigned char head[HEADER] = {VERSION, type, 0, 0, (unsigned char)id, (unsigned char)(id >> 8),
                                  (unsigned char)(id >> 16), (unsigned char)(id >> 24)};
    buf_clear(out);
    buf_append(out, head, sizeof head);
}

static int send_batch(int sock, struct iovec *parts, unsigned part_count, const int *fds, unsigned fd_count)
{
    union control control;
    struct msghdr h = {.msg_iov = parts, .msg_iovlen = (int)part_count};
    if (fd_count) {
        memset(&control, 0, sizeof control);
        h.msg_control = control.space;
        h.msg_controllen = CMSG_SPACE(sizeof(int) * fd_count);
        struct cmsghdr *c = CMSG_FIRSTHDR(&h);
        c->cmsg_level = SOL_SOCKET;
        c->cmsg_type = SCM_RIGHTS;
        c->cmsg_len = CMSG_LEN(sizeof(int) * fd_count);
        memcpy(CMSG_DATA(c), fds, sizeof(int) * fd_count);
    }
    ssize_t n;
    do
        n = sendmsg(sock, &h, MSG_NOSIGNAL | MSG_DONTWAIT);
    while (n < 0 && errno == EINTR);
    return n < 0 ? -err_from_errno(errno) : 0;
}

/* *ret_queue is the socket to read them from. */
static int queue_fds(const int *fds, unsigned count, int *ret_queue)
{
    char byte = 0;
    int ends[2], rc = 0;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return -err_from_errno(errno);
    for (unsigned at = 0; rc == 0 && at < count; at += SHIM_MSG_BATCH_FDS)
        rc = send_batch(ends[0], &(struct iovec){&byte, 1}, 1, fds + at,
                        count - at < SHIM_MSG_BATCH_FDS ? count - at : SHIM_MSG_BATCH_FDS);
    close(ends[0]);
    if (rc < 0)
        close(ends[1]);
    else
        *ret_queue = ends[1];
    return rc;
}

int shim_msg_send(int sock, const struct buf *m, const int *fds, unsigned fd_count)
{
    const struct str bytes = buf_str(m);
    unsigned char head[HEADER];
    int queue = -1;
    if (m->failed || bytes.n < HEADER || bytes.n > SHIM_MSG_BYTES || fd_count > SHIM_MSG_FDS_MAX)
        return -E_TOO_LARGE;
    memcpy(head, bytes.p, HEADER);
    struct iovec parts[] = {{head, HEADER}, {(void *)(uintptr_t)(bytes.p + HEADER), bytes.n - HEADER}};
    if (fd_count <= SHIM_MSG_BATCH_FDS)
        return send_batch(sock, parts, 2, fds, fd_count);
    head[QUEUED_AT] = (unsigned char)fd_count;
    head[QUEUED_AT + 1] = (unsigned char)(fd_count >> 8);
    int rc = queue_fds(fds, fd_count, &queue);
    if (rc < 0)
        return rc;
    rc = send_batch(sock, parts, 2, &queue, 1);
    close(queue);
    return rc;
}

/* Appends to m's descriptors, also after a failure; there must be room for a batch. Returns the
 * number of bytes. */
static int receive_batch(int sock, struct iovec into, struct shim_msg *m)
{
    union control control;
    struct msghdr h = {.msg_iov = &into, .msg_iovlen = 1, .msg_control = control.space,
                       .msg_controllen = sizeof control.space};
    ssize_t n;
    do
        n = recvmsg(sock, &h, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
    while (n < 0 && errno == EINTR);
    if (n < 0)
        return -err_from_errno(errno);
    if (n == 0)
        return -E_CLOSED;
    for (struct cmsghdr *c = CMSG_FIRSTHDR(&h); c; c = CMSG_NXTHDR(&h, c))
        if (c->cmsg_level == SOL_SOCKET && c->cmsg_type == SCM_RIGHTS) {
            const size_t count = (c->cmsg_len - CMSG_LEN(0)) / sizeof(int);
            const size_t taken = count < SHIM_MSG_BATCH_FDS ? count : SHIM_MSG_BATCH_FDS;
            memcpy(m->fds + m->fd_count, CMSG_DATA(c), taken * sizeof(int));
            m->fd_count += (unsigned)taken;
        }
    return h.msg_flags & (MSG_TRUNC | MSG_CTRUNC) ? -E_SYNTAX : (int)n;
}

/* Replaces the message's one descriptor by those that wait in it. */
static int take_queued(struct shim_msg *m, unsigned count)
{
    char byte;
    int rc = 0;
    if (m->fd_count != 1 || count > SHIM_MSG_FDS_MAX)
        return -E_SYNTAX;
    int *all = mem_alloc((count + SHIM_MSG_BATCH_FDS) * sizeof *all);
    if (!all)
        return -E_NOMEM;
    m->fds = all;
    m->fd_count = 0;
    while (rc >= 0 && m->fd_count < count)
        rc = receive_batch(m->batch[0], (struct iovec){&byte, 1}, m);
    close(m->batch[0]);
    return rc >= 0 && m->fd_count == count ? 0 : -E_SYNTAX;
}

int shim_msg_recv(int sock, void *buffer, struct shim_msg *ret_m)
{
    const unsigned char *b = buffer;
    *ret_m = (struct shim_msg){.fds = ret_m->batch};
    const int n = receive_batch(sock, (struct iovec){buffer, SHIM_MSG_BYTES}, ret_m);
    int rc = n < 0 ? n : n < HEADER || b[0] != VERSION ? -E_SYNTAX : 0;
    const unsigned queued = rc < 0 ? 0 : b[QUEUED_AT] | (unsigned)b[QUEUED_AT + 1] << 8;
    if (queued)
        rc = take_queued(ret_m, queued);
    if (rc < 0) {
        shim_msg_close_fds(ret_m);
        return rc;
    }
    ret_m->type = b[1];
    ret_m->id = (uint32_t)b[4] | (uint32_t)b[5] << 8 | (uint32_t)b[6] << 16 | (uint32_t)b[7] << 24;
    ret_m->fields = str_make(b + HEADER, (size_t)n - HEADER);
    return 0;
}

void shim_msg_close_fds(struct shim_msg *m)
{
    for (unsigned i = 0; i < m->fd_count; i++)
        if (m->fds[i] >= 0)
            close(m->fds[i]);
    if (m->fds != m->batch)
        mem_free(m->fds);
    m->fds = m->batch;
    m->fd_count = 0;
}
