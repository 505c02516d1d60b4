/*
 * What a server answers to gRPC calls, whatever it is. The first byte chooses the size of the pieces, and
 * whether calls are cancelled or made anew from within their handlers.
 */
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/net/socket/socket.h"
#include "lib/net/http/grpc_client.h"
#include "tests/unit/drivers/steady_poll.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CALLS = 3 };

struct one {
    struct grpc_client *client;
    struct grpc_client_call *call;
    unsigned messages, behaviour;
};

static int pair[2];
static bool closed;

static int connect_pair(void *ctx, const struct net_addr *to, int *ret_fd)
{
    (void)ctx;
    (void)to;
    *ret_fd = pair[0];
    return 0;
}

static int connected(void *ctx, int fd)
{
    (void)ctx;
    (void)fd;
    return 0;
}

static void on_message(void *ctx, struct str bytes);
static void on_end(void *ctx, enum grpc_status status, const char *message, bool lost);
static const struct grpc_client_handlers handlers = {on_message, on_end};

static void call(struct one *o)
{
    struct grpc_client_request r = {.path = "/a/b", .message = STR("question"), .more = o->behaviour & 1};
    if (grpc_client_send(o->client, &r, &handlers, o, &o->call) < 0)
        o->call = NULL;
}

static void on_message(void *ctx, struct str bytes)
{
    struct one *o = ctx;
    if (bytes.n > GRPC_CLIENT_MESSAGE_MAX)
        abort();
    o->messages++;
    if (o->behaviour & 2 && o->call) {
        grpc_client_cancel(o->call);
        o->call = NULL;
    } else if (o->behaviour & 1 && o->messages < 5) {
        (void)!grpc_client_write(o->call, STR("more"));
    }
}

static void on_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct one *o = ctx;
    (void)status;
    if (!o->call || !message)
        abort();
    o->call = NULL;
    if (!lost && o->messages++ < 5)
        call(o);
}

static void on_opened(void *ctx)
{
    struct one *all = ctx;
    for (unsigned i = 0; i < CALLS; i++)
        call(&all[i]);
}

static void on_closed(void *ctx, const char *message)
{
    (void)ctx;
    closed = message != NULL;
}

static void drain(int fd)
{
    char sink[65536];
    while (recv(fd, sink, sizeof sink, MSG_DONTWAIT) > 0)
        ;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t settings[] = {0, 0, 0, 4, 0, 0, 0, 0, 0};
    struct net net = net_socket();
    struct net_ops ops = *net.ops;
    struct net_addr nowhere = {.family = 4};
    struct one all[CALLS] = {0};
    struct grpc_client *client;
    struct loop *l;
    struct poll poll;
    if (size == 0 || steady_poll_open(&poll) < 0 || loop_new(poll, &l) < 0)
        return 0;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) < 0)
        abort();
    ops.connect = connect_pair;
    ops.connect_result = connected;
    net.ops = &ops;
    closed = false;
    struct grpc_client_options o = {
        .loop = l, .net = net, .authority = "server:1", .opened = on_opened, .closed = on_closed, .ctx = all};
    if (grpc_client_new(&o, &nowhere, &client) < 0)
        abort();
    for (unsigned i = 0; i < CALLS; i++)
        all[i] = (struct one){.client = client, .behaviour = data[0] + i};
    size_t step = (size_t)(data[0] >> 2) * 16 + 1;
    (void)!write(pair[1], settings, sizeof settings);
    for (size_t at = 1; at < size && !closed; at += step) {
        size_t n = size - at < step ? size - at : step;
        (void)!write(pair[1], data + at, n);
        (void)!loop_turn(l, 0);
        (void)!loop_turn(l, 0);
        drain(pair[1]);
    }
    if (data[0] & 4) {
        shutdown(pair[1], SHUT_WR);
        (void)!loop_turn(l, 0);
    }
    grpc_client_free(client);
    loop_free(l);
    close(pair[1]);
    return 0;
}
