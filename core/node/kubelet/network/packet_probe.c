/* See packet_probe.h. */
#include "node/kubelet/network/packet_probe.h"

#include "lib/net/dns.h"
#include "lib/net/echo.h"
#include "lib/port/crypto.h"
#include "node/kubelet/context.h"

enum { REQUEST_BYTES = 65536, RESPONSE_BYTES = 1232 };

static void finish(struct packet_probe *p, int rc, const char *why)
{
    packet_probe_done(p);
    p->done(p->ctx, rc, why);
}

static void timed_out(void *ctx)
{
    finish(ctx, -E_UNAVAILABLE, "");
}

static void take_response(struct packet_probe *p, struct str response)
{
    struct dns_summary summary;
    if (p->socket.kind == CHECK_SOCKET_ECHO) {
        if (echo_is_reply(response, p->socket.to.family, p->token))
            finish(p, 0, "");
    } else if (dns_answers(response, buf_str(&p->request))) {
        const bool found = dns_summary(response, &summary) == 0 && summary.answers;
        finish(p, found ? 0 : -E_NOT_FOUND, "");
    }
}

static void ready(void *ctx, unsigned events)
{
    struct packet_probe *p = ctx;
    const struct net *net = &p->node->o.net;
    char response[RESPONSE_BYTES];
    (void)events;
    if (p->socket.kind == CHECK_SOCKET_TCP) {
        const int rc = net->ops->connect_result(net->ctx, p->fd);
        finish(p, rc == 0 || rc == -E_CLOSED ? 0 : -E_UNAVAILABLE, ""); /* closed once accepted */
        return;
    }
    const ssize_t n = net->ops->read(net->ctx, p->fd, response, sizeof response);
    if (n >= 0)
        take_response(p, str_make(response, (size_t)n));
    else if (n != -E_AGAIN)
        finish(p, -E_UNAVAILABLE, "");
}

static void opened(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct packet_probe *p = ctx;
    const struct net *net = &p->node->o.net;
    const bool tcp = p->socket.kind == CHECK_SOCKET_TCP;
    const struct str request = buf_str(&p->request);
    if (r->rc < 0) {
        finish(p, -E_AGAIN, r->message);
        return;
    }
    p->fd = s->out;
    if (p->fd < 0 || (!tcp && net->ops->write(net->ctx, p->fd, request.p, request.n) < 0))
        finish(p, -E_UNAVAILABLE, "");
    else if (p->request.failed ||
             loop_fd_add(p->node->loop, &p->watch, p->fd, tcp ? POLL_OUT : POLL_IN) < 0)
        finish(p, -E_AGAIN, "out of memory");
    else
        loop_timer_set(p->node->loop, &p->timeout, PACKET_PROBE_TIMEOUT_MS);
}

void packet_probe_start(struct packet_probe *p, const struct packet_probe_request *request)
{
    struct runtime *rt = p->node->runtime;
    p->socket = request->socket;
    crypto_random(&p->token, sizeof p->token);
    buf_init(&p->request, REQUEST_BYTES);
    if (p->socket.kind == CHECK_SOCKET_ECHO)
        echo_request_write(&p->request, p->socket.to.family, p->token, request->packet_bytes);
    else if (p->socket.kind == CHECK_SOCKET_UDP &&
             dns_query_write(&p->request, (uint16_t)p->token, request->name, DNS_A) < 0)
        p->request.failed = true;
    rt->ops->check_socket(rt->self, &p->socket, opened, p);
}

void packet_probe_init(struct packet_probe *p, struct node *n, packet_probe_fn *done, void *ctx)
{
    *p = (struct packet_probe){.node = n, .done = done, .ctx = ctx, .fd = -1};
    loop_fd_init(&p->watch, ready, p);
    loop_timer_init(&p->timeout, timed_out, p);
}

void packet_probe_done(struct packet_probe *p)
{
    const struct net *net = &p->node->o.net;
    loop_timer_cancel(p->node->loop, &p->timeout);
    loop_fd_remove(p->node->loop, &p->watch);
    if (p->fd >= 0)
        net->ops->close(net->ctx, p->fd);
    p->fd = -1;
    buf_done(&p->request);
}
