/* Waiting for files: poll and level-triggered epoll. */
#include <sys/epoll.h>

#include "kernel.h"

struct epoll {
    struct file file;
    struct list link;
    const struct process *owner;
    int count;
    struct epoll_item {
        int fd;
        struct epoll_event event;
    } items[FDS_MAX];
};

static struct list epolls = {&epolls, &epolls};

unsigned file_events(struct file *f)
{
    const unsigned slot = (unsigned)kernel.current->slot;
    f->waiters[slot / 64] |= 1ull << slot % 64;
    return f->ops->events ? f->ops->events(f) : POLLIN | POLLOUT;
}

void file_notify(struct file *f, int64_t at_ns)
{
    for (int i = 0; i < THREADS_MAX / 64; i++)
        for (uint64_t rest = f->waiters[i]; rest; rest &= rest - 1)
            thread_wake(thread_at(64 * i + __builtin_ctzll(rest)), at_ns);
}

int64_t deadline_after(const struct timespec *timeout)
{
    return timeout ? sim.now_ns + timeout->tv_sec * SECOND + timeout->tv_nsec : NEVER;
}

/* A thread that always finds work still lets the others run. */
static long wait_for(int (*collect)(const union argument *a), const union argument *a,
                     int timeout_ms)
{
    const int64_t until_ns = timeout_ms < 0 ? NEVER : sim.now_ns + timeout_ms * MS;
    int count = collect(a);
    do {
        thread_wait(count ? sim.now_ns : until_ns);
        count = collect(a);
    } while (!count && sim.now_ns < until_ns);
    kernel.current->next_ns = NEVER;
    return count;
}

static int collect_poll(const union argument *a)
{
    int count = 0;
    for (struct pollfd *p = a[0].p, *end = p + a[1].size; p < end; p++) {
        struct file *f = descriptor_get(p->fd, NULL);
        const unsigned wanted = (unsigned)p->events | POLLERR | POLLHUP;
        p->revents = (short)(f ? file_events(f) & wanted : p->fd < 0 ? 0 : POLLNVAL);
        count += p->revents != 0;
    }
    return count;
}

static long sys_poll(const union argument *a)
{
    return wait_for(collect_poll, a, a[2].i);
}

static void epoll_close(struct file *f)
{
    list_remove(&((struct epoll *)f)->link);
}

static const struct file_ops epoll_ops = {.close = epoll_close};

static struct epoll_item *find_item(struct epoll *e, int fd)
{
    for (int i = 0; i < e->count; i++)
        if (e->items[i].fd == fd)
            return &e->items[i];
    return NULL;
}

void epoll_forget(struct process *p, int fd)
{
    struct epoll *e;
    struct epoll_item *item;
    LIST_EACH (e, &epolls, link)
        if (e->owner == p && (item = find_item(e, fd)))
            *item = e->items[--e->count];
}

static long sys_epoll_create(const union argument *a)
{
    struct epoll *e = file_new(&epoll_ops, sizeof *e, 0);
    e->owner = caller();
    list_push_back(&epolls, &e->link);
    return descriptor_add(caller(), &e->file, a[0].i);
}

static long sys_epoll_ctl(const union argument *a)
{
    struct epoll *e = descriptor_get(a[0].i, &epoll_ops);
    const struct file *f = descriptor_get(a[2].i, NULL);
    const struct epoll_event *event = a[3].p;
    if (!e || !f)
        return -EBADF;
    if (!f->ops->events)
        return -EPERM;
    struct epoll_item *item = find_item(e, a[2].i);
    if ((a[1].i == EPOLL_CTL_ADD) == (item != NULL))
        return item ? -EEXIST : -ENOENT;
    if (a[1].i == EPOLL_CTL_DEL)
        *item = e->items[--e->count];
    else if (event->events & (EPOLLET | EPOLLONESHOT))
        unsupported("the events", event->events);
    else
        *(item ? item : &e->items[e->count++]) = (struct epoll_item){a[2].i, *event};
    return 0;
}

static int collect_epoll(const union argument *a)
{
    const struct epoll *e = descriptor_get(a[0].i, &epoll_ops);
    struct epoll_event *ready = a[1].p;
    int count = 0;
    if (!e)
        return -EBADF;
    for (const struct epoll_item *i = e->items; i < e->items + e->count && count < a[2].i; i++) {
        const unsigned events =
            file_events(e->owner->fds[i->fd]) & (i->event.events | POLLERR | POLLHUP);
        if (events)
            ready[count++] = (struct epoll_event){events, i->event.data};
    }
    return count;
}

static long sys_epoll_wait(const union argument *a)
{
    return wait_for(collect_epoll, a, a[3].i);
}

const struct system_call poll_calls[] = {
    {SYS_poll, sys_poll},
    {SYS_epoll_create1, sys_epoll_create},
    {SYS_epoll_ctl, sys_epoll_ctl},
    {SYS_epoll_pwait, sys_epoll_wait},
    {0},
};
