/* The pod network and the plugins' sockets of the fake runtime; see fake.h. */
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "lib/base/mem.h"
#include "lib/port/check_socket.h"
#include "lib/port/rules.h"
#include "tests/sim/runtime/fake.h"

enum { QUERY_BYTES = 512, HEADER_BYTES = 12, OPT_RECORD_BYTES = 11 };
enum { FLAGS_AT = 2, ANSWERS_AT = 7, ADDITIONALS_AT = 11 };

struct peer { /* the other end of a check's socket */
    struct loop *loop;
    struct loop_fd watch;
};

static void respond_and_close(void *ctx, unsigned events)
{
    /* An A record for the name in the question. */
    static const uint8_t record[] = {0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 30, 0, 4, 10, 96, 0, 1};
    struct peer *p = ctx;
    const int fd = p->watch.fd;
    uint8_t message[QUERY_BYTES + sizeof record];
    const ssize_t n = read(fd, message, QUERY_BYTES) - OPT_RECORD_BYTES;
    (void)events;
    if (n > HEADER_BYTES) {
        message[FLAGS_AT] |= 0x80;
        message[ANSWERS_AT] = 1;
        message[ADDITIONALS_AT] = 0;
        memcpy(message + n, record, sizeof record);
        send(fd, message, (size_t)n + sizeof record, MSG_NOSIGNAL);
    }
    loop_fd_remove(p->loop, &p->watch);
    close(fd);
    mem_free(p);
}

static int connect_to_peer(struct loop *loop)
{
    struct peer *p = mem_zalloc(sizeof *p);
    int fds[2], rc = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds);
    ASSERT(p && rc == 0);
    p->loop = loop;
    loop_fd_init(&p->watch, respond_and_close, p);
    rc = loop_fd_add(loop, &p->watch, fds[0], POLL_IN);
    ASSERT(rc == 0);
    return fds[1];
}

/* As in a network that filters ICMP. */
static void check_socket(void *self, const struct check_socket *request, runtime_streams_fn *done,
                         void *ctx)
{
    const struct fake_runtime *r = self;
    fake_respond_fd(done, ctx, request->kind == CHECK_SOCKET_ECHO ? -1 : connect_to_peer(r->loop));
}

static void check_attach(void *self, const struct net_addr addrs[2], runtime_done_fn *done,
                         void *ctx)
{
    (void)self, (void)addrs;
    done(ctx, &(struct runtime_result){0, "1500"});
}

static void network_setup(void *self, const struct runtime_network *n, runtime_done_fn *done,
                          void *ctx)
{
    (void)self, (void)n;
    fake_respond(done, ctx, 0);
}

static void routes_apply(void *self, const struct runtime_routes *routes, runtime_done_fn *done,
                         void *ctx)
{
    (void)self, (void)routes;
    fake_respond(done, ctx, 0);
}

static void rules_apply(void *self, const struct rules_table *t, runtime_rejected_fn *rejected,
                        runtime_done_fn *done, void *ctx)
{
    struct fake_service *s = &fake_call(TABLE_GET, (struct table_request){0})->service;
    (void)self, (void)rejected;
    if (!t->partial)
        s->backends = 0;
    for (size_t i = 0; i < t->former_count; i++)
        if (net_addr_same_ip(&t->former[i].vip, &s->vip))
            s->backends = 0;
    for (size_t i = 0; i < t->service_count; i++)
        if (net_addr_same_ip(&t->services[i].vip, &s->vip))
            s->backends = t->services[i].backend_count;
    if (s->backends < s->fewest_backends)
        s->fewest_backends = s->backends;
    fake_respond(done, ctx, 0);
}

static void policy_apply(void *self, const struct policy_table *t, runtime_rejected_fn *rejected,
                         runtime_done_fn *done, void *ctx)
{
    (void)self, (void)t, (void)rejected;
    fake_respond(done, ctx, 0);
}

/* There are no plugins: nothing connects, and each list is empty. */
static void plugin_open(void *self, enum runtime_plugin_file what, const char *name,
                        struct str input, runtime_streams_fn *done, void *ctx)
{
    (void)self, (void)name, (void)input;
    fake_respond_fd(done, ctx,
                    what <= RUNTIME_PLUGINS_WATCH ? eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)
                                                  : fake_file(STR("")));
}

void fake_network_init(struct fake_runtime *r)
{
    r->ops.check_socket = check_socket;
    r->ops.check_attach = check_attach;
    r->ops.network_setup = network_setup;
    r->ops.routes_apply = routes_apply;
    r->ops.rules_apply = rules_apply;
    r->ops.policy_apply = policy_apply;
    r->ops.plugin_open = plugin_open;
}
