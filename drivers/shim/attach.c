/*
 * The clients that are attached to a container. See shim.h.
 *
 * A client gets every byte. What its pipe does not take waits in `pending`, and meanwhile that
 * output of the container is not read, so the slowest client sets the pace.
 */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "drivers/shim/shim.h"

/* PIPE_BYTES stays below LOSSY_BACKLOG_BYTES of core/node/kubelet/server/session.c. */
enum { PIPE_BYTES = 128 * 1024 };
enum { PENDING_BYTES = LOG_REPLAY_BYTES + (SHIM_DRAIN_READS + 4) * SHIM_MSG_BYTES };

static void close_stream(struct attachment *a, int stream)
{
    shim_close(&a->out[stream]);
    buf_done(&a->pending[stream]);
}

static void attachment_free(struct attachment *a)
{
    for (int stream = 0; stream < 2; stream++)
        close_stream(a, stream);
    list_remove(&a->link);
    mem_free(a);
}

void attachments_free(struct proc *p)
{
    struct attachment *a, *next;
    LIST_EACH_SAFE (a, next, &p->attachments, link)
        attachment_free(a);
}

void attachments_write(struct proc *p, int stream, struct str bytes)
{
    struct attachment *a;
    if (p->state == PROC_EXITED)
        return;
    LIST_EACH (a, &p->attachments, link)
        if (a->out[stream] >= 0)
            buf_append_str(&a->pending[stream], bytes);
    if (p->stdin_once && !p->attached)
        buf_append_str(&p->early[stream], bytes);
}

bool attachments_are_behind(struct proc *p, int stream)
{
    struct attachment *a;
    LIST_EACH (a, &p->attachments, link)
        if (buf_len(&a->pending[stream]))
            return true;
    return false;
}

/* False: output is lost, or the client is gone. */
static bool flush(struct shim *s, struct proc *p, struct attachment *a, int stream)
{
    struct buf *pending = &a->pending[stream];
    if (a->out[stream] < 0)
        return true;
    if (pending->failed || shim_events(s, a->slots[stream]) & POLLERR)
        return false;
    ssize_t n = buf_len(pending) ? write(a->out[stream], buf_str(pending).p, buf_len(pending)) : 0;
    if (n < 0)
        return errno == EAGAIN || errno == EINTR;
    buf_consume(pending, (size_t)n);
    if (!buf_len(pending) && (p->state == PROC_EXITED || *proc_output(p, stream) < 0))
        close_stream(a, stream);
    return true;
}

void attachments_flush(struct shim *s, struct proc *p)
{
    struct attachment *a, *next;
    LIST_EACH_SAFE (a, next, &p->attachments, link) {
        const bool complete = flush(s, p, a, 0) && flush(s, p, a, 1);
        if (complete && (a->out[0] >= 0 || a->out[1] >= 0))
            continue;
        shim_report_detached(s, a->session, complete);
        attachment_free(a);
    }
}

static int open_stream(struct attachment *a, int stream, int *ret_fd)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0)
        return -err_from_errno(errno);
    fcntl(ends[1], F_SETFL, O_NONBLOCK);
    fcntl(ends[1], F_SETPIPE_SZ, PIPE_BYTES);
    buf_init(&a->pending[stream], PENDING_BYTES);
    a->out[stream] = ends[1];
    *ret_fd = ends[0];
    return 0;
}

/* Early output that has overflowed is left out as a whole, so that the client sees no gap. */
static void take_early_output(struct proc *p, struct attachment *a, const struct shim_msg *m)
{
    const bool wanted = !field_get_u64(m->fields, SHIM_F_NO_EARLY_OUTPUT, 0);
    for (int stream = 0; stream < 2; stream++) {
        if (wanted && a->out[stream] >= 0 && !p->early[stream].failed)
            buf_append_str(&a->pending[stream], buf_str(&p->early[stream]));
        else if (m->fd_count && a->out[stream] >= 0 && !p->attached)
            log_stream_replay(&p->streams[stream], m->fds[0], &a->pending[stream]);
        buf_done(&p->early[stream]);
    }
    p->attached = true;
}

int proc_attach(struct shim *s, struct proc *p, const struct shim_msg *m)
{
    const bool tty = p->terminal >= 0, input = !field_get_u64(m->fields, SHIM_F_NO_STDIN, 0);
    struct attachment *a = mem_zalloc(sizeof *a);
    int fds[3] = {tty ? p->terminal : input ? p->in : -1, -1, -1}, rc = 0;
    if (!a)
        return -E_NOMEM;
    a->session = field_get_u64(m->fields, SHIM_F_SESSION, 0);
    a->out[0] = a->out[1] = -1;
    list_push_back(&p->attachments, &a->link);
    for (int stream = 0; rc == 0 && stream < (tty ? 1 : 2); stream++)
        rc = open_stream(a, stream, &fds[1 + stream]);
    if (rc == 0) {
        take_early_output(p, a, m);
        shim_reply_streams(s, m->id, fds, tty ? SHIM_STDIN_IS_TERMINAL : 0);
        if (input && p->stdin_once)
            shim_close(&p->in);
    } else {
        attachment_free(a);
    }
    shim_close(&fds[1]);
    shim_close(&fds[2]);
    return rc;
}
