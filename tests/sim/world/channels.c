/* Pipes, socket pairs and eventfd. */
#include <sys/socket.h>

#include "kernel.h"

enum { QUEUE_BYTES = 208 * 1024 };

struct message {
    struct list link;
    size_t size, taken, file_count;
    struct file *files[]; /* followed by the bytes */
};

struct channel {
    struct file file;
    struct channel *peer; /* NULL: closed */
    struct list messages; /* to this end */
    size_t queued_bytes;
    bool keeps_boundaries;
};

static void notify_peer(const struct channel *c)
{
    if (c->peer)
        file_notify(&c->peer->file, sim.now_ns + kernel_jitter(MS / 10));
}

static void drop_message(struct channel *c, struct message *m)
{
    if (c->queued_bytes >= QUEUE_BYTES)
        notify_peer(c);
    c->queued_bytes -= m->size;
    list_remove(&m->link);
    for (size_t i = 0; i < m->file_count; i++)
        file_unref(m->files[i]);
    free(m);
}

static long channel_read(struct file *f, struct transfer *t)
{
    struct channel *c = (struct channel *)f;
    struct message *m, *next;
    size_t done = 0;
    if (list_empty(&c->messages))
        return c->peer ? -EAGAIN : 0;
    LIST_EACH_SAFE (m, next, &c->messages, link) {
        const size_t n = MIN(t->n - done, m->size - m->taken);
        memcpy((char *)t->p + done, (char *)(m->files + m->file_count) + m->taken, n);
        for (size_t i = 0; t->files && !m->taken && i < m->file_count; i++)
            (t->files[t->file_count++] = m->files[i])->references++;
        m->taken += n;
        done += n;
        t->truncated = c->keeps_boundaries && m->taken < m->size;
        if (c->keeps_boundaries || m->taken == m->size)
            drop_message(c, m);
        if (c->keeps_boundaries || t->file_count || done == t->n)
            break;
    }
    return (long)done;
}

static long channel_write(struct file *f, struct transfer *t)
{
    const struct channel *c = (struct channel *)f;
    if (!c->peer)
        return -EPIPE;
    if (!t->n && !c->keeps_boundaries)
        return 0;
    if (c->peer->queued_bytes >= QUEUE_BYTES)
        return -EAGAIN;
    struct message *m = kernel_alloc(sizeof *m + t->file_count * sizeof *m->files + t->n);
    *m = (struct message){.size = t->n, .file_count = t->file_count};
    for (size_t i = 0; i < t->file_count; i++)
        (m->files[i] = t->files[i])->references++;
    memcpy(m->files + m->file_count, t->p, t->n);
    list_push_back(&c->peer->messages, &m->link);
    c->peer->queued_bytes += t->n;
    notify_peer(c);
    return (long)t->n;
}

static unsigned channel_events(struct file *f)
{
    const struct channel *c = (struct channel *)f;
    if (!c->peer)
        return POLLIN | POLLOUT | POLLHUP;
    return (list_empty(&c->messages) ? 0 : POLLIN) |
           (c->peer->queued_bytes < QUEUE_BYTES ? POLLOUT : 0);
}

static void channel_close(struct file *f)
{
    struct channel *c = (struct channel *)f;
    struct message *m, *next;
    notify_peer(c);
    if (c->peer)
        c->peer->peer = NULL;
    c->peer = NULL;
    LIST_EACH_SAFE (m, next, &c->messages, link)
        drop_message(c, m);
}

static long open_pair(const struct file_ops *ops, int flags, bool keeps_boundaries, int ret_fds[2])
{
    struct channel *ends[2];
    for (int i = 0; i < 2; i++) {
        const int access = ops->is_socket ? O_RDWR : i ? O_WRONLY : O_RDONLY;
        ends[i] = file_new(ops, sizeof **ends, access | (flags & O_NONBLOCK));
        ends[i]->keeps_boundaries = keeps_boundaries;
        list_init(&ends[i]->messages);
        ret_fds[i] = descriptor_add(caller(), &ends[i]->file, flags);
    }
    ends[0]->peer = ends[1];
    ends[1]->peer = ends[0];
    return 0;
}

static long sys_pipe(const union argument *a)
{
    static const struct file_ops ops = {channel_read, channel_write, channel_events, channel_close,
                                        .is_socket = false};
    return open_pair(&ops, kernel.current->call == SYS_pipe2 ? a[1].i : 0, false, a[0].p);
}

static long sys_socketpair(const union argument *a)
{
    static const struct file_ops ops = {channel_read, channel_write, channel_events, channel_close,
                                        .is_socket = true};
    const int type = a[1].i & ~(SOCK_NONBLOCK | SOCK_CLOEXEC);
    return open_pair(&ops, a[1].i, type != SOCK_STREAM, a[3].p);
}

struct counter {
    struct file file;
    uint64_t value;
};

static long counter_read(struct file *f, struct transfer *t)
{
    struct counter *c = (struct counter *)f;
    if (!c->value)
        return -EAGAIN;
    *(uint64_t *)t->p = c->value;
    c->value = 0;
    return sizeof c->value;
}

static long counter_write(struct file *f, struct transfer *t)
{
    ((struct counter *)f)->value += *(const uint64_t *)t->p;
    file_notify(f, sim.now_ns);
    return sizeof(uint64_t);
}

static unsigned counter_events(struct file *f)
{
    return POLLOUT | (((struct counter *)f)->value ? POLLIN : 0);
}

static long sys_eventfd(const union argument *a)
{
    static const struct file_ops ops = {counter_read, counter_write, .events = counter_events};
    struct counter *c = file_new(&ops, sizeof *c, O_RDWR | (a[1].i & O_NONBLOCK));
    c->value = (unsigned)a[0].i;
    return descriptor_add(caller(), &c->file, a[1].i);
}

const struct system_call channel_calls[] = {
    {SYS_pipe, sys_pipe},
    {SYS_pipe2, sys_pipe},
    {SYS_socketpair, sys_socketpair},
    {SYS_eventfd2, sys_eventfd},
    {0},
};
