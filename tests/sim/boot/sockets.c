/* Socket pairs. Their buffers have no limit. */
#include <errno.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "kernel-glue/boot/spawn.h"
#include "lib/base/mem.h"
#include "lib/ipc/imsg_lossy.h"
#include "lib/ipc/imsg_tail.h"
#include "tests/sim/boot/process.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

struct message {
    struct message *next;
    struct open_file *files[LIMIT_IMSG_FDS];
    unsigned file_count;
    size_t size;
    char bytes[];
};

int socketpair(int domain, int type, int protocol, int fds[2])
{
    fds[0] = fd_new((struct open_file){0});
    fds[1] = fd_new((struct open_file){.peer = fd_get(fds[0])});
    fd_get(fds[0])->peer = fd_get(fds[1]);
    return 0;
}

int eventfd(unsigned count, int flags)
{
    return fd_new((struct open_file){0});
}

static struct message *enqueue(int sock, struct str head, struct str tail)
{
    const size_t n = head.n + tail.n;
    struct message *sent = mem_alloc(sizeof *sent + n), **link = &fd_get(sock)->peer->messages;
    *sent = (struct message){.size = n};
    memcpy(mempcpy(sent->bytes, head.p, head.n), tail.p, tail.n);
    while (*link)
        link = &(*link)->next;
    return *link = sent;
}

static struct message *dequeue(int sock)
{
    struct message *m = fd_get(sock)->messages;
    if (m)
        fd_get(sock)->messages = m->next;
    return m;
}

static bool is_closed(int sock)
{
    return !fd_get(sock)->peer->references;
}

ssize_t send(int sock, const void *p, size_t n, int flags)
{
    enqueue(sock, str_make(p, n), STR(""));
    return (ssize_t)n;
}

ssize_t recv(int sock, void *p, size_t n, int flags)
{
    CLEANUP_FREE struct message *m = dequeue(sock);
    if (!m) {
        errno = EAGAIN;
        return is_closed(sock) ? 0 : -1;
    }
    memcpy(p, m->bytes, MIN(n, m->size));
    return (ssize_t)MIN(n, m->size);
}

/* Only SO_ERROR is asked for. */
int getsockopt(int sock, int level, int name, void *value, socklen_t *size)
{
    *(int *)value = 0;
    return 0;
}

int imsg_send_with_tail(int sock, const struct imsg_out *m, struct str tail)
{
    if (m->failed)
        return -E_TOO_LARGE;
    /* A step can also be interrupted after it has done all its work. */
    if (current->role == ROLE_SETUP && fault_point(POINT_CALL, "send", "the result"))
        process_exit(SIGKILL);
    if (is_closed(sock))
        return -E_CLOSED;
    struct message *sent = enqueue(sock, str_make(m->p, m->n), tail);
    for (; sent->file_count < m->fd_count; sent->file_count++) {
        sent->files[sent->file_count] = fd_get(m->fds[sent->file_count]);
        sent->files[sent->file_count]->references++;
    }
    return 0;
}

int imsg_send(int sock, const struct imsg_out *m)
{
    return imsg_send_with_tail(sock, m, STR(""));
}

int imsg_recv(int sock, void *buffer, size_t size, struct imsg_in *ret_m)
{
    CLEANUP_FREE struct message *m = dequeue(sock);
    if (!m)
        return is_closed(sock) ? -E_CLOSED : -E_AGAIN;
    if (m->size > size)
        return -E_TOO_LARGE;
    MUST(imsg_parse(ret_m, memcpy(buffer, m->bytes, m->size), m->size));
    if (current->role == ROLE_NODE && sock == SPAWN_CONTROL_FD && ret_m->type == MSG_SHUTDOWN &&
        fault_point(POINT_CALL, "begin", "the shutdown"))
        process_exit(SIGKILL);
    for (ret_m->fd_count = 0; ret_m->fd_count < m->file_count; ret_m->fd_count++) {
        ret_m->fds[ret_m->fd_count] = fd_add(m->files[ret_m->fd_count]);
        m->files[ret_m->fd_count]->references--;
    }
    return 0;
}

int imsg_recv_lossy(int sock, void *buffer, size_t size, struct imsg_in *ret_m)
{
    return imsg_recv(sock, buffer, size, ret_m);
}

int poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    return fd_get(fds->fd)->messages != NULL;
}
