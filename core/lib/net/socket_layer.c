/*
 * See socket_layer.h. The user polls the socket itself, so the TLS layer must hide no work from it:
 * it never reads past the end of a record, and reports a write only once its record has been sent.
 */
#include "lib/net/socket_layer.h"

#include "lib/base/assert.h"
#include "lib/net/octets.h"
#include "lib/port/poll.h"

enum { HEADER_BYTES = 5, RECORD_BYTES = 16 * 1024 };

struct socket_layer {
    struct net below;
    int fd;
    unsigned refs;
    struct tls *tls; /* or NULL */
    char header[HEADER_BYTES];
    size_t header_bytes, record_left;
    size_t unreported; /* plain text of the record that is being sent */
};

int socket_layer_new(struct net below, int fd, struct socket_layer **ret_layer)
{
    struct socket_layer *l = mem_zalloc(sizeof *l);
    if (!l) {
        below.ops->close(below.ctx, fd);
        return -E_NOMEM;
    }
    l->below = below;
    l->fd = fd;
    l->refs = 1;
    *ret_layer = l;
    return 0;
}

void socket_layer_unref(struct socket_layer *l)
{
    if (!l || --l->refs)
        return;
    l->below.ops->close(l->below.ctx, l->fd);
    tls_free(l->tls);
    mem_free(l);
}

static int flush(struct socket_layer *l)
{
    for (struct buf *out = tls_output(l->tls); buf_len(out);) {
        ssize_t n = l->below.ops->write(l->below.ctx, l->fd, buf_str(out).p, buf_len(out));
        if (n < 0)
            return (int)n;
        buf_consume(out, (size_t)n);
    }
    return 0;
}

/* Feeds part of a record to the engine. Returns its size, 0 at the end of the stream, or -E_*. */
static ssize_t fill(struct socket_layer *l)
{
    NOT_ZEROED char bytes[RECORD_BYTES];
    size_t want = l->record_left ? l->record_left : HEADER_BYTES - l->header_bytes;
    ssize_t n =
        l->below.ops->read(l->below.ctx, l->fd, bytes, want < sizeof bytes ? want : sizeof bytes);
    if (n <= 0)
        return n;
    if (l->record_left) {
        l->record_left -= (size_t)n;
    } else {
        memcpy(l->header + l->header_bytes, bytes, (size_t)n);
        l->header_bytes = (l->header_bytes + (size_t)n) % HEADER_BYTES;
        l->record_left = l->header_bytes ? 0 : octets_get16(l->header + 3);
    }
    int rc = tls_feed(l->tls, str_make(bytes, (size_t)n));
    return rc < 0 ? rc : n;
}

int socket_layer_start_tls(struct socket_layer *l, struct tls_context *context,
                           const char *server_name)
{
    return tls_new(context, server_name, &l->tls);
}

int socket_layer_handshake(struct socket_layer *l, unsigned *ret_events, struct err *err)
{
    for (;;) {
        int rc = tls_handshake(l->tls, err);
        ssize_t n = flush(l);
        if (rc != -E_AGAIN)
            return rc; /* the next write sends what is left */
        *ret_events = n == -E_AGAIN ? POLL_OUT : POLL_IN;
        if (n == 0)
            n = fill(l);
        if (n == -E_AGAIN)
            return -E_AGAIN;
        if (n <= 0)
            return err_set(err, E_CLOSED, "the connection was closed during the TLS handshake");
    }
}

static ssize_t layer_read(void *ctx, int fd, void *p, size_t size)
{
    struct socket_layer *l = ctx;
    if (!l->tls)
        return l->below.ops->read(l->below.ctx, fd, p, size);
    ASSERT(size >= SOCKET_LAYER_READ_BYTES);
    ssize_t n;
    do /* at most one record, so that a peer's empty records cannot hold the loop */
        n = fill(l);
    while (n > 0 && (l->header_bytes || l->record_left));
    return n <= 0 ? n : tls_read(l->tls, p, size);
}

static ssize_t layer_write(void *ctx, int fd, const void *p, size_t size)
{
    struct socket_layer *l = ctx;
    if (!l->tls)
        return l->below.ops->write(l->below.ctx, fd, p, size);
    ssize_t n = flush(l);
    if (n == 0 && !l->unreported) {
        n = tls_write(l->tls, p, size < RECORD_BYTES ? size : RECORD_BYTES);
        if (n < 0)
            return n;
        l->unreported = (size_t)n;
        n = flush(l);
    }
    if (n < 0)
        return n;
    n = (ssize_t)(l->unreported < size ? l->unreported : size);
    l->unreported -= (size_t)n;
    return n;
}

static int layer_connect(void *ctx, const struct net_addr *to, int *ret_fd)
{
    struct socket_layer *l = ctx;
    (void)to;
    l->refs++;
    *ret_fd = l->fd;
    return 0;
}

static int layer_connect_result(void *ctx, int fd)
{
    (void)ctx, (void)fd;
    return 0;
}

static int layer_shutdown_write(void *ctx, int fd)
{
    struct socket_layer *l = ctx;
    return l->below.ops->shutdown_write(l->below.ctx, fd);
}

static void layer_close(void *ctx, int fd)
{
    (void)fd;
    socket_layer_unref(ctx);
}

static size_t layer_unacknowledged(void *ctx, int fd)
{
    const struct net *below = &((struct socket_layer *)ctx)->below;
    return below->ops->unacknowledged ? below->ops->unacknowledged(below->ctx, fd) : 0;
}

static void layer_allow_backpressure(void *ctx, int fd)
{
    const struct net *below = &((struct socket_layer *)ctx)->below;
    if (below->ops->allow_backpressure)
        below->ops->allow_backpressure(below->ctx, fd);
}

struct net socket_layer_net(struct socket_layer *l)
{
    static const struct net_ops ops = {.connect = layer_connect,
                                       .connect_result = layer_connect_result,
                                       .read = layer_read,
                                       .write = layer_write,
                                       .shutdown_write = layer_shutdown_write,
                                       .close = layer_close,
                                       .unacknowledged = layer_unacknowledged,
                                       .allow_backpressure = layer_allow_backpressure};
    return (struct net){&ops, l};
}
