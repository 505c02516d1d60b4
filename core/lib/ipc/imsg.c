/* Messages between roles. See imsg.h. Nothing here allocates. */
#include "lib/ipc/imsg.h"

#include "lib/base/field.h"
#include "lib/ipc/imsg_tail.h"
#include "lib/ipc/imsg_lossy.h"
#include "lib/port/fd.h"
#include "lib/port/message_socket.h"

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
        fd_close(fd);
}

int imsg_send(int sock, const struct imsg_out *m)
{
    return imsg_send_with_tail(sock, m, STR(""));
}

int imsg_send_with_tail(int sock, const struct imsg_out *m, struct str tail)
{
    if (m->failed)
        return -E_TOO_LARGE;
    return message_socket_send(sock, str_make(m->p, m->n), tail, m->fds, m->fd_count);
}

static int receive(int sock, void *buffer, size_t size, bool lossy, struct imsg_in *ret_m)
{
    struct imsg_in m = {0};
    struct received_message got;
    int rc = message_socket_receive(sock, buffer, size, m.fds, &got);
    if (rc < 0)
        return rc;
    m.fd_count = got.fd_count;
    if (got.fds_truncated) {
        imsg_close_fds(&m);
        m.fd_count = 0;
    }
    rc = got.truncated || (got.fds_truncated && !lossy) ? -E_TOO_LARGE
                                                        : imsg_parse(&m, buffer, got.size_bytes);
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
