/*
 * Reads the output of the pod's processes. See shim.h.
 *
 * A container's goes to its log and its attached clients. The kubelet reads an exec's pipes itself.
 * The shim keeps a copy of them and discards the output once the session is released, so that the
 * command neither blocks nor gets SIGPIPE when its client or the kubelet is gone.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "drivers/shim/shim.h"

/* Then the pipe is closed, which ends a command that would write for ever. */
enum { DISCARD_BYTES = 256 * 1024 * 1024 };

int *proc_output(struct proc *p, int stream)
{
    return stream == 0 && p->terminal >= 0 ? &p->terminal : &p->out[stream];
}

void proc_watch(struct shim *s, struct proc *p)
{
    struct attachment *a;
    p->report_slot = shim_watch(s, p->report, POLLIN);
    for (int stream = 0; stream < 2; stream++) {
        const bool paused =
            p->is_exec ? p->state == PROC_STARTING : attachments_are_behind(p, stream);
        p->slots[stream] = shim_watch(s, paused ? -1 : *proc_output(p, stream),
                                      p->is_exec && !p->released ? 0 : POLLIN);
        LIST_EACH (a, &p->attachments, link)
            a->slots[stream] =
                shim_watch(s, a->out[stream], buf_len(&a->pending[stream]) ? POLLOUT : 0);
    }
}

/* Into s->io. At the end of the output, which is EIO for a terminal, *fd is closed. */
static size_t read_output(struct shim *s, int *fd)
{
    ssize_t n = read(*fd, s->io, SHIM_MSG_BYTES);
    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
        shim_close(fd);
    return n < 0 ? 0 : (size_t)n;
}

/* True: there may be more. */
static bool pump_container(struct shim *s, struct proc *p, int stream)
{
    int *fd = proc_output(p, stream);
    const size_t n = *fd < 0 ? 0 : read_output(s, fd);
    if (n) {
        log_stream_write(&p->streams[stream], s->io, n, &s->scratch);
        attachments_write(p, stream, str_make(s->io, n));
    } else if (*fd < 0) {
        log_stream_end(&p->streams[stream], &s->scratch);
    }
    return n > 0;
}

static void pump_exec(struct shim *s, struct proc *p, int stream)
{
    const bool has_writers = !(shim_events(s, p->slots[stream]) & POLLHUP);
    if (has_writers && p->released)
        p->discarded_bytes += read_output(s, &p->out[stream]);
    if (!has_writers || p->discarded_bytes > DISCARD_BYTES)
        shim_close(&p->out[stream]);
}

void proc_pump(struct shim *s, struct proc *p)
{
    for (int stream = 0; stream < 2; stream++) {
        if (!shim_events(s, p->slots[stream]))
            continue;
        if (p->is_exec)
            pump_exec(s, p, stream);
        else
            pump_container(s, p, stream);
    }
}

void proc_drain(struct shim *s, struct proc *p)
{
    for (int stream = 0; stream < 2; stream++) {
        for (int i = 0; i < SHIM_DRAIN_READS && pump_container(s, p, stream); i++)
            continue;
        log_stream_end(&p->streams[stream], &s->scratch);
    }
}

void proc_release(struct proc *p)
{
    p->released = true;
    for (int stream = 0; stream < 2; stream++)
        if (p->out[stream] >= 0)
            fcntl(p->out[stream], F_SETFL, O_NONBLOCK);
    if (p->outlives_session || p->finished_ns)
        return;
    if (p->monitored && monitor_signal(p->pid, SIGKILL) == 0)
        return;
    /* It is not reaped, so the number is still its own. It leads a group once it has started. */
    if (kill(-p->pid, SIGKILL) < 0)
        kill(p->pid, SIGKILL);
}
