/*
 * See logread.h. Regular files are always ready, so a reader takes a bounded piece a turn and, at
 * the end of a file that still grows, looks again a little later.
 */
#include "node/kubelet/server/logread.h"

#include "lib/codec/time.h"
#include "node/kubelet/context.h"
#include "node/kubelet/server/logs.h"
#include "lib/port/fd.h"

enum {
    CHUNK_BYTES = 16 * 1024,
    LINE_BYTES = 64 * 1024, /* the runtime cuts lines far below */
    LOOK_MS = 200,
    ROTATED_EVERY = 5, /* looks between two questions whether the file was rotated */
};

struct logread {
    struct node *node;
    int fd;
    char *path;
    struct logread_options o;
    const struct logread_handlers *h;
    void *ctx;
    off_t at, end; /* end: of the file when it was asked for; only who follows reads on */
    struct buf input; /* an unfinished line */
    int64_t given_bytes;
    bool paused, asking, freed, last_round;
    bool in_line; /* the last entry was partial */
    unsigned looks;
    int next_fd; /* the file that took this one's place, or -1 */
    struct loop_timer timer;
};

static void dispose(struct logread *r)
{
    fd_close(r->fd);
    fd_close(r->next_fd);
    buf_done(&r->input);
    mem_free(r->path);
    mem_free(r);
}

void logread_free(struct logread *r)
{
    if (!r || r->freed)
        return;
    loop_timer_cancel(r->node->loop, &r->timer);
    r->freed = true;
    if (!r->asking)
        dispose(r);
}

/* ---- tail ---- */

/* Where the last `lines` lines of the file begin. */
static off_t tail_start(int fd, off_t end, int64_t lines)
{
    char block[CHUNK_BYTES];
    off_t at = end;
    int64_t seen = -1; /* the last end of line begins nothing, or what is still being written */
    if (lines == 0)
        return end > 0 ? end : 0;
    while (at > 0) {
        size_t n = at < CHUNK_BYTES ? (size_t)at : CHUNK_BYTES;
        at -= (off_t)n;
        if (fd_read_at(fd, at, block, n) != (ssize_t)n)
            return 0;
        for (size_t i = n; i-- > 0;)
            if (block[i] == '\n' && ++seen == lines)
                return at + (off_t)i + 1;
    }
    return 0;
}

/* ---- lines ---- */

/* False: the reader must stop (paused, limit reached, freed). */
static bool give(struct logread *r, struct str bytes)
{
    int64_t left = r->o.limit_bytes - r->given_bytes;
    if (r->o.limit_bytes >= 0 && (int64_t)bytes.n > left)
        bytes.n = (size_t)left;
    r->given_bytes += (int64_t)bytes.n;
    if (bytes.n && !r->h->data(r->ctx, bytes)) {
        r->paused = true;
        return false;
    }
    return !r->freed;
}

static bool limit_reached(const struct logread *r)
{
    return r->o.limit_bytes >= 0 && r->given_bytes >= r->o.limit_bytes;
}

static void put_line(struct logread *r, struct str line, struct buf *out)
{
    struct logs_line l;
    int64_t us;
    if (logs_parse(line, &l) < 0)
        return; /* half a line after a power cut */
    if (r->o.since_us && time_parse(l.time, &us, NULL) == 0 && us < r->o.since_us)
        return;
    if (r->o.timestamps && !r->in_line) {
        buf_append_str(out, l.time);
        buf_putc(out, ' ');
    }
    buf_append_str(out, l.text);
    r->in_line = l.partial;
    if (!l.partial)
        buf_putc(out, '\n');
}

static bool take_lines(struct logread *r)
{
    struct buf out CLEANUP_BUF = {0};
    struct str all = buf_str(&r->input);
    ptrdiff_t at;
    buf_init(&out, CHUNK_BYTES * 4 + LINE_BYTES);
    while ((at = str_find_byte(all, '\n')) >= 0) {
        put_line(r, str_make(all.p, (size_t)at), &out);
        all.p += at + 1;
        all.n -= (size_t)at + 1;
    }
    buf_consume(&r->input, buf_len(&r->input) - all.n);
    if (r->input.failed)
        buf_done(&r->input), buf_init(&r->input, LINE_BYTES + CHUNK_BYTES);
    return give(r, buf_str(&out));
}

/* ---- following ---- */

static void reopened(void *ctx, const struct runtime_result *res, const struct runtime_streams *s)
{
    struct logread *r = ctx;
    r->asking = false;
    if (r->freed) {
        if (res->rc == 0 && s->out >= 0)
            fd_close(s->out);
        dispose(r);
        return;
    }
    if (res->rc == 0 && s->out >= 0) {
        fd_seek_end(s->out); /* see logread_new */
        if (fd_files_differ(r->fd, s->out) && r->next_fd < 0)
            r->next_fd = s->out;
        else
            fd_close(s->out);
    }
}

static void look_again(struct logread *r)
{
    struct runtime *rt = r->node->runtime;
    loop_timer_set(r->node->loop, &r->timer, LOOK_MS);
    if (++r->looks % ROTATED_EVERY || r->asking)
        return;
    r->asking = true;
    rt->ops->log_open(rt->self, r->path, reopened, r);
}

static void at_end(struct logread *r)
{
    if (r->next_fd >= 0) {
        fd_close(r->fd);
        r->fd = r->next_fd;
        r->next_fd = -1;
        r->at = 0;
        loop_timer_set(r->node->loop, &r->timer, 0);
    } else if (r->o.follow && r->h->alive(r->ctx)) {
        look_again(r);
    } else if (r->o.follow && !r->last_round) {
        r->last_round = true; /* what was written between the last read and the exit */
        loop_timer_set(r->node->loop, &r->timer, LOOK_MS);
    } else {
        r->h->end(r->ctx);
    }
}

static void on_timer(void *ctx)
{
    struct logread *r = ctx;
    char *p = buf_reserve(&r->input, CHUNK_BYTES);
    if (r->paused)
        return;
    size_t most = r->o.follow || r->end - r->at > CHUNK_BYTES ? CHUNK_BYTES : (size_t)(r->end - r->at);
    ssize_t n = p ? fd_read_at(r->fd, r->at, p, most) : -1;
    if (n <= 0) {
        at_end(r);
        return;
    }
    buf_commit(&r->input, (size_t)n);
    r->at += n;
    bool more = take_lines(r);
    if (r->freed)
        return;
    if (limit_reached(r))
        r->h->end(r->ctx);
    else if (more)
        loop_timer_set(r->node->loop, &r->timer, 0);
}

void logread_resume(struct logread *r)
{
    if (!r->paused)
        return;
    r->paused = false;
    loop_timer_set(r->node->loop, &r->timer, 0);
}

int logread_new(struct node *n, int fd, const char *path, const struct logread_options *o,
                const struct logread_handlers *h, void *ctx, struct logread **ret_reader)
{
    struct logread *r = mem_zalloc(sizeof *r);
    char *copy = mem_strdup(path);
    if (!r || !copy) {
        mem_free(r);
        mem_free(copy);
        return -E_NOMEM;
    }
    r->node = n;
    r->fd = fd;
    r->next_fd = -1;
    r->path = copy;
    r->o = *o;
    r->h = h;
    r->ctx = ctx;
    buf_init(&r->input, LINE_BYTES + CHUNK_BYTES);
    loop_timer_init(&r->timer, on_timer, r);
    /* The runtime shares this file offset, and replays the log from it to the first attach. */
    r->end = fd_seek_end(fd);
    if (o->tail_lines >= 0)
        r->at = tail_start(fd, r->end, o->tail_lines);
    loop_timer_set(n->loop, &r->timer, 0);
    *ret_reader = r;
    return 0;
}
