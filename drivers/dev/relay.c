/* Forwards TCP connections and UDP datagrams between network namespaces, without looking at them,
 * except for DNS queries for the host's name.
 * A socket stays in the namespace where it was made, so the listeners can be in any. */
#include <netinet/in.h>

#include "drivers/dev/dev_int.h"
#include "drivers/loop/epoll.h"
#include "drivers/net/socket/socket.h"
#include "drivers/net/socket/socket_int.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/process.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/loop/loop.h"

enum {
    BUFFER_BYTES = 64 * 1024,
    FLOWS_MAX = 1024,
    FLOW_IDLE_MS = 3 * 60 * 1000,
    ACCEPT_PAUSE_MS = 1000,
    NOBODY = 65534,
};

struct relay {
    const struct dev_plan *plan;
    struct loop *loop;
    const struct net_ops *net;
    struct list flows; /* the least recently used first */
    size_t flow_count;
};

struct port {
    struct relay *relay;
    const struct dev_forward *forward;
    struct loop_fd watch;
    struct loop_timer pause;
};

static struct net_addr target_of(const struct port *p)
{
    const struct dev_forward *f = p->forward;
    return f->to.family ? f->to : p->relay->plan->name_server(f->name_server);
}

/* ---- TCP ---- */

struct side {
    struct loop_fd watch;
    bool ended;          /* nothing more is read from it */
    size_t start, count; /* what has been read from it, and not yet written to the other side */
    char bytes[BUFFER_BYTES];
};

struct connection {
    struct relay *relay;
    bool established;
    struct side sides[2]; /* the client, then the server */
};

static void close_socket(int fd, bool reset)
{
    if (reset)
        setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1},
                   sizeof(struct linger));
    close(fd);
}

static void connection_free(struct connection *c, bool reset)
{
    for (struct side *s = c->sides; s < c->sides + 2; s++) {
        const int fd = s->watch.fd;
        loop_fd_remove(c->relay->loop, &s->watch);
        close_socket(fd, reset);
    }
    mem_free(c);
}

/* False if `from` has failed. If `to` accepts no more, what it has sent is still delivered. */
static bool pump(const struct net_ops *net, struct side *from, const struct side *to)
{
    if (!from->ended && !from->count) {
        const ssize_t n = net->read(NULL, from->watch.fd, from->bytes, sizeof from->bytes);
        if (n < 0)
            return n == -E_AGAIN;
        from->start = 0;
        from->count = (size_t)n;
        from->ended = n == 0;
        if (from->ended)
            net->shutdown_write(NULL, to->watch.fd);
    }
    const ssize_t n =
        from->count ? net->write(NULL, to->watch.fd, from->bytes + from->start, from->count) : 0;
    if (n >= 0) {
        from->start += (size_t)n;
        from->count -= (size_t)n;
    } else if (n != -E_AGAIN) {
        from->count = 0;
        from->ended = true;
    }
    return true;
}

static void on_side(void *ctx, unsigned events)
{
    struct connection *c = ctx;
    struct side *sides = c->sides;
    const struct net_ops *net = c->relay->net;
    (void)events;
    c->established = c->established || net->connect_result(NULL, sides[1].watch.fd) == 0;
    const bool works =
        c->established && pump(net, &sides[0], &sides[1]) && pump(net, &sides[1], &sides[0]);
    if (!works || (sides[0].ended && sides[1].ended)) {
        connection_free(c, !works);
        return;
    }
    for (int i = 0; i < 2; i++)
        loop_fd_set(c->relay->loop, &sides[i].watch,
                    (sides[i].ended || sides[i].count ? 0 : POLL_IN) |
                        (sides[1 - i].count ? POLL_OUT : 0));
}

/* After a failure, the client's socket is still the caller's. */
static int connection_start(const struct port *p, int client)
{
    struct relay *r = p->relay;
    const struct net_addr to = target_of(p);
    int server, rc = r->net->connect(NULL, &to, &server);
    if (rc < 0)
        return rc;
    r->net->allow_backpressure(NULL, server);
    struct connection *c = mem_alloc(sizeof *c);
    for (int i = 0; c && i < 2; i++) {
        loop_fd_init(&c->sides[i].watch, on_side, c);
        c->sides[i].ended = false;
        c->sides[i].count = 0;
    }
    if (!c || loop_fd_add(r->loop, &c->sides[0].watch, client, 0) < 0 ||
        loop_fd_add(r->loop, &c->sides[1].watch, server, POLL_OUT) < 0) {
        mem_free(c);
        close(server);
        return -E_NOMEM;
    }
    c->relay = r;
    c->established = false;
    return 0;
}

static void resume(void *ctx)
{
    struct port *p = ctx;
    loop_fd_set(p->relay->loop, &p->watch, POLL_IN);
}

static void on_client(void *ctx, unsigned events)
{
    struct port *p = ctx;
    struct net_addr peer;
    int client, rc = p->relay->net->accept(NULL, p->watch.fd, &client, &peer);
    (void)events;
    if (rc == 0 && (rc = connection_start(p, client)) < 0)
        close_socket(client, true);
    if (rc == -E_LIMIT || rc == -E_NOMEM) {
        log_warn("cannot forward a connection: %s", err_text(rc));
        loop_fd_set(p->relay->loop, &p->watch, 0);
        loop_timer_set(p->relay->loop, &p->pause, ACCEPT_PAUSE_MS);
    }
}

/* ---- UDP ---- */

struct flow {
    struct list link;
    const struct port *port;
    struct net_addr client, server;
    struct loop_fd watch; /* connected to the server */
    struct loop_timer idle;
};

static void flow_free(void *ctx)
{
    struct flow *f = ctx;
    struct relay *r = f->port->relay;
    const int fd = f->watch.fd;
    loop_timer_cancel(r->loop, &f->idle);
    loop_fd_remove(r->loop, &f->watch);
    close(fd);
    list_remove(&f->link);
    r->flow_count--;
    mem_free(f);
}

static void flow_touch(struct flow *f)
{
    struct relay *r = f->port->relay;
    list_remove(&f->link);
    list_push_back(&r->flows, &f->link);
    loop_timer_set(r->loop, &f->idle, FLOW_IDLE_MS);
}

static void on_reply(void *ctx, unsigned events)
{
    struct flow *f = ctx;
    const struct net_ops *net = f->port->relay->net;
    NOT_ZEROED char bytes[BUFFER_BYTES];
    const ssize_t n = net->read(NULL, f->watch.fd, bytes, sizeof bytes);
    (void)events;
    if (n < 0)
        return;
    net->send_to(NULL, f->port->watch.fd, bytes, (size_t)n, &f->client);
    flow_touch(f);
}

static struct flow *flow_new(const struct port *p, const struct net_addr *client,
                             const struct net_addr *server)
{
    struct relay *r = p->relay;
    union address address;
    const socklen_t size = to_kernel(server, &address);
    if (r->flow_count == FLOWS_MAX)
        flow_free(LIST_OF(r->flows.next, struct flow, link));
    const int fd = open_socket(server, SOCK_DGRAM);
    struct flow *f = fd < 0 || connect(fd, &address.any, size) < 0 ? NULL : mem_zalloc(sizeof *f);
    if (f)
        loop_fd_init(&f->watch, on_reply, f);
    if (!f || loop_fd_add(r->loop, &f->watch, fd, POLL_IN) < 0) {
        mem_free(f);
        close(fd);
        return NULL;
    }
    f->port = p;
    f->client = *client;
    f->server = *server;
    list_init(&f->link);
    loop_timer_init(&f->idle, flow_free, f);
    r->flow_count++;
    return f;
}

static struct flow *flow_get(const struct port *p, const struct net_addr *client)
{
    const struct list *flows = &p->relay->flows;
    const struct net_addr server = target_of(p);
    for (struct list *at = flows->prev; at != flows; at = at->prev) {
        struct flow *f = LIST_OF(at, struct flow, link);
        if (f->port == p && f->client.port == client->port &&
            net_addr_same_ip(&f->client, client) && net_addr_same_ip(&f->server, &server))
            return f;
    }
    return flow_new(p, client, &server);
}

static bool respond_for_host(const struct port *p, const struct net_addr *client, struct str query)
{
    CLEANUP_BUF struct buf out = {0};
    buf_init(&out, BUFFER_BYTES);
    if (p->forward->to.family || !p->relay->plan->respond_for_host(query, &out))
        return false;
    p->relay->net->send_to(NULL, p->watch.fd, buf_str(&out).p, buf_len(&out), client);
    return true;
}

static void on_datagram(void *ctx, unsigned events)
{
    const struct port *p = ctx;
    const struct net_ops *net = p->relay->net;
    NOT_ZEROED char bytes[BUFFER_BYTES];
    struct net_addr client;
    const ssize_t n = net->recv_from(NULL, p->watch.fd, bytes, sizeof bytes, &client);
    (void)events;
    if (n < 0 || respond_for_host(p, &client, str_make(bytes, (size_t)n)))
        return;
    struct flow *f = flow_get(p, &client);
    if (!f)
        return;
    net->write(NULL, f->watch.fd, bytes, (size_t)n);
    flow_touch(f);
}

/* ---- the process ---- */

static int drop_privileges(const struct dev_forward *forwards, size_t count, struct err *err)
{
    CLEANUP_FREE int *kept = mem_zalloc(count * sizeof *kept);
    for (size_t i = 0; kept && i < count; i++)
        kept[i] = forwards[i].fd;
    if (!kept || process_close_others(3, kept, count) < 0 ||
        caps_user(NOBODY, NOBODY, NULL, 0) < 0 || process_no_new_privs() < 0)
        return err_set_errno(err, "cannot drop privileges");
    return 0;
}

int dev_relay_run(const struct dev_plan *plan, const struct dev_forward *forwards, size_t count,
                  struct err *err)
{
    struct relay r = {.plan = plan, .net = net_socket().ops};
    CLEANUP_FREE struct port *ports = mem_zalloc(count * sizeof *ports);
    struct poll poll;
    list_init(&r.flows);
    int rc = drop_privileges(forwards, count, err);
    if (rc < 0)
        return rc;
    if ((rc = ports ? poll_epoll_open(&poll) : -E_NOMEM) == 0)
        rc = loop_new(poll, &r.loop);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        struct port *p = &ports[i];
        *p = (struct port){.relay = &r, .forward = &forwards[i]};
        loop_timer_init(&p->pause, resume, p);
        loop_fd_init(&p->watch, forwards[i].udp ? on_datagram : on_client, p);
        rc = loop_fd_add(r.loop, &p->watch, forwards[i].fd, POLL_IN);
    }
    rc = rc < 0 ? rc : loop_run(r.loop);
    return err_set(err, rc < 0 ? -rc : E_INTERNAL, "event loop: %s", err_text(rc));
}
