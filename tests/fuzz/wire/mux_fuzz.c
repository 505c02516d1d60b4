/* What the other end of a carrier connection sends. The first byte chooses the side and the size of
 * the pieces.
 */
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/net/socket/socket.h"
#include "lib/net/mux.h"
#include "tests/unit/drivers/steady_poll.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PAIRS = 8 };

static int far_ends[PAIRS], pair_count;

static int connect_pair(void *ctx, const struct net_addr *to, int *ret_fd)
{
    int pair[2];
    (void)ctx;
    if (to && !to->family) /* a node has made the API server dial */
        abort();
    if (pair_count == PAIRS || socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) < 0)
        return -E_LIMIT;
    if (pair_count)
        send(pair[1], "hello", 5, 0);
    far_ends[pair_count++] = pair[1];
    *ret_fd = pair[0];
    return 0;
}

static void closed(void *ctx, const char *why)
{
    struct mux **m = ctx;
    (void)why;
    mux_free(*m);
    *m = NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct net_ops ops = *net_socket().ops;
    struct mux *m;
    struct mux_options o = {.net = {&ops, NULL}, .closed = closed, .ctx = &m};
    struct conn *carrier;
    struct poll poll;
    int fd;
    if (!size || steady_poll_open(&poll) < 0 || loop_new(poll, &o.loop) < 0)
        return 0;
    ops.connect = connect_pair;
    o.target.family = data[0] & 1 ? 4 : 0;
    const struct conn_options plain = {.loop = o.loop, .net = o.net};
    if (connect_pair(NULL, NULL, &fd) < 0 || conn_adopt(&plain, fd, &carrier) < 0 ||
        mux_new(&o, carrier, &m) < 0 || connect_pair(NULL, NULL, &fd) < 0 || mux_carry(m, fd) < 0)
        abort();
    for (size_t at = 1, step = data[0] + 1u; at < size && m; at += step)
        if (send(far_ends[0], data + at, size - at < step ? size - at : step, MSG_NOSIGNAL) < 0 ||
            loop_turn(o.loop, 0) < 0)
            break;
    mux_free(m);
    loop_free(o.loop);
    while (pair_count)
        close(far_ends[--pair_count]);
    return 0;
}
