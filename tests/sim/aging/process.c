/* A simulated process: its clocks, its descriptors, and its loop. Links are real socket pairs;
 * connections are streams (streams.h). */
#include <poll.h>
#include <unistd.h>

#include "aging.h"
#include "base/log.h"

enum { FIRST_STREAM_FD = 1 << 20, STACK_BYTES = 1 << 20, EVENTS = PROCESSES * PROCESS_FDS };

static void enter(struct process *p)
{
    world.current = p->machine;
    log_init(p->machine->name, 1, world.trace ? LOG_INFO : 0);
}

/* ---- descriptors ---- */

static struct descriptor *descriptor_of(struct process *p, int fd)
{
    struct descriptor *unused = NULL;
    for (struct descriptor *d = p->fds; d < p->fds + PROCESS_FDS; d++) {
        if (d->process && d->fd == fd)
            return d;
        if (!d->process && !unused)
            unused = d;
    }
    if (!unused)
        fail("%s: %s leaks descriptors", p->machine->name, role_get(p->role)->name);
    *unused = (struct descriptor){.process = p, .fd = fd};
    return unused;
}

static struct net streams_of(const struct process *p)
{
    return streams_net(world.streams, p->machine->host);
}

#define STREAMS(ctx, op, ...) streams_of(ctx).ops->op(streams_of(ctx).ctx, __VA_ARGS__)

static int own(struct process *p, int rc, const int *fd)
{
    if (rc == 0)
        descriptor_of(p, *fd);
    return rc;
}

static int net_listen(void *ctx, const struct net_addr *at, int backlog, int *ret_fd)
{
    return own(ctx, STREAMS(ctx, listen, at, backlog, ret_fd), ret_fd);
}

static int net_accept(void *ctx, int fd, int *ret_fd, struct net_addr *ret_peer)
{
    return own(ctx, STREAMS(ctx, accept, fd, ret_fd, ret_peer), ret_fd);
}

static int net_connect(void *ctx, const struct net_addr *to, int *ret_fd)
{
    return own(ctx, STREAMS(ctx, connect, to, ret_fd), ret_fd);
}

static int net_connect_result(void *ctx, int fd)
{
    return STREAMS(ctx, connect_result, fd);
}

static ssize_t net_read(void *ctx, int fd, void *p, size_t n)
{
    return STREAMS(ctx, read, fd, p, n);
}

static ssize_t net_write(void *ctx, int fd, const void *p, size_t n)
{
    return STREAMS(ctx, write, fd, p, n);
}

static int net_shutdown_write(void *ctx, int fd)
{
    return STREAMS(ctx, shutdown_write, fd);
}

static int net_udp_open(void *ctx, const struct net_addr *at, int *ret_fd)
{
    (void)ctx, (void)at, (void)ret_fd;
    return -E_UNSUPPORTED;
}

static int net_local_addr(void *ctx, int fd, struct net_addr *ret_addr)
{
    return STREAMS(ctx, local_addr, fd, ret_addr);
}

static void net_close(void *ctx, int fd)
{
    descriptor_of(ctx, fd)->process = NULL;
    if (fd < FIRST_STREAM_FD)
        close(fd);
    else
        STREAMS(ctx, close, fd);
}

struct net process_net(struct process *p)
{
    static const struct net_ops ops = {.listen = net_listen,
                                       .accept = net_accept,
                                       .connect = net_connect,
                                       .connect_result = net_connect_result,
                                       .read = net_read,
                                       .write = net_write,
                                       .shutdown_write = net_shutdown_write,
                                       .udp_open = net_udp_open,
                                       .local_addr = net_local_addr,
                                       .close = net_close};
    return (struct net){&ops, p};
}

int process_listen(struct process *p, uint16_t port)
{
    return descriptor_of(p, streams_listen(world.streams, p->machine->host, port))->fd;
}

/* ---- clocks and readiness ---- */

int64_t machine_realtime_ns(const struct machine *m)
{
    return (START_S + m->clock_error_s) * SECOND + world.now_ns;
}

static int64_t poll_monotonic(void *ctx)
{
    (void)ctx;
    return world.now_ns;
}

static int64_t poll_realtime(void *ctx)
{
    return machine_realtime_ns(((struct process *)ctx)->machine);
}

static int poll_set(void *ctx, int fd, unsigned events, void *tag)
{
    struct process *p = ctx;
    struct descriptor *d = descriptor_of(p, fd);
    d->events = events;
    d->tag = tag;
    if (fd >= FIRST_STREAM_FD)
        return streams_set(world.streams, p->machine->host, fd, events, d);
    p->links_active = true;
    if (!events)
        d->process = NULL;
    return 0;
}

static int ready_links(struct process *p, struct poll_event *ret_events, int max)
{
    struct pollfd fds[PROCESS_FDS];
    void *tags[PROCESS_FDS];
    int n = 0, count = 0;
    bool writing = false;
    for (const struct descriptor *d = p->fds; d < p->fds + PROCESS_FDS; d++) {
        if (!d->process || d->fd >= FIRST_STREAM_FD)
            continue;
        writing = writing || d->events & POLL_OUT;
        tags[n] = d->tag;
        fds[n++] = (struct pollfd){.fd = d->fd,
                                   .events = (d->events & POLL_IN ? POLLIN : 0) |
                                             (d->events & POLL_OUT ? POLLOUT : 0)};
    }
    if (poll(fds, (nfds_t)n, 0) < 0)
        fail("poll has failed");
    for (int i = 0; i < n && count < max; i++)
        if (fds[i].revents)
            ret_events[count++] = (struct poll_event){
                tags[i], (fds[i].revents & POLLIN ? POLL_IN : 0) |
                             (fds[i].revents & POLLOUT ? POLL_OUT : 0) |
                             (fds[i].revents & (POLLERR | POLLHUP) ? POLL_ERR : 0)};
    p->links_active = count || writing;
    return count;
}

/* Where the loop would sleep, it returns to the simulator instead. */
static int poll_wait(void *ctx, int timeout_ms, struct poll_event *ret_events, int max)
{
    struct process *p = ctx;
    struct poll_event all[EVENTS];
    int count = p->links_active ? ready_links(p, ret_events, max) : 0;
    int n = streams_ready(world.streams, p->machine->host, all, EVENTS);
    for (int i = 0; i < n && count < max; i++) {
        const struct descriptor *d = all[i].tag;
        if (d->process == p)
            ret_events[count++] = (struct poll_event){d->tag, all[i].events};
    }
    if (count || !timeout_ms)
        return count;
    p->wake_ns = timeout_ms < 0 ? INT64_MAX : world.now_ns + timeout_ms * MS;
    return -E_AGAIN;
}

static void poll_close(void *ctx)
{
    (void)ctx;
}

struct poll process_poll(struct process *p)
{
    static const struct poll_ops ops = {poll_monotonic, poll_realtime, poll_set, poll_wait,
                                        poll_close};
    return (struct poll){&ops, p};
}

void processes_wake_for_network(struct machine *m)
{
    struct poll_event all[EVENTS];
    int n = streams_ready(world.streams, m->host, all, EVENTS);
    for (int i = 0; i < n; i++)
        ((struct descriptor *)all[i].tag)->process->wake_ns = world.now_ns;
}

/* ---- its life ---- */

int role_env_loop(struct role_env *env, struct err *err)
{
    struct process *p = LIST_OF(env, struct process, env);
    (void)err;
    sem_post(&p->yield);
    sem_wait(&p->resume);
    return 0;
}

static void *thread_main(void *ctx)
{
    struct process *p = ctx;
    p->rc = p->run(&p->env, &p->err);
    p->returned = true;
    sem_post(&p->yield);
    return NULL;
}

void process_start(struct process *p)
{
    pthread_attr_t attributes;
    enter(p);
    p->running = true;
    p->returned = false;
    p->err = (struct err){0};
    p->wake_ns = world.now_ns;
    sem_init(&p->resume, 0, 0);
    sem_init(&p->yield, 0, 0);
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    if (pthread_create(&p->thread, &attributes, thread_main, p))
        fail("cannot create a thread");
    pthread_attr_destroy(&attributes);
    sem_wait(&p->yield);
    if (p->returned)
        fail("%s: %s does not start: %s", p->machine->name, role_get(p->role)->name, p->err.text);
}

bool process_run(struct process *p)
{
    enter(p);
    return loop_run(p->env.loop) == -E_AGAIN;
}

/* Not every role frees what it has, so this closes its descriptors as the kernel would. */
void process_end(struct process *p)
{
    enter(p);
    sem_post(&p->resume);
    pthread_join(p->thread, NULL);
    role_env_close(&p->env);
    close(p->env.control_fd);
    for (struct descriptor *d = p->fds; d < p->fds + PROCESS_FDS; d++)
        if (d->process)
            net_close(p, d->fd);
    p->running = false;
}
