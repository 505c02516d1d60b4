/* See browse.h. Each round has new sockets, since the node's own addresses may have changed. */
#include "controlplane/join/browse.h"

#include "lib/base/backoff.h"
#include "lib/base/mem.h"
#include "lib/port/crypto.h"
#include "lib/port/multicast.h"

enum { SOCKETS_MAX = 2 * MULTICAST_LINKS, ROUND_MS = 1000, ROUND_MAX_MS = 8000, READS_MAX = 64 };

struct query_socket {
    struct browse *owner;
    struct loop_fd watch;
    int fd;
};

struct browse {
    struct join_site site;
    browse_fn *fn;
    void *ctx;
    struct query_socket sockets[SOCKETS_MAX];
    size_t socket_count;
    uint16_t id;
    struct loop_timer timer;
    struct backoff backoff; /* exact: RFC 6762 section 5.2 */
};

static void close_sockets(struct browse *b)
{
    for (size_t i = 0; i < b->socket_count; i++) {
        loop_fd_remove(b->site.loop, &b->sockets[i].watch);
        b->site.net.ops->close(b->site.net.ctx, b->sockets[i].fd);
    }
    b->socket_count = 0;
}

/* Otherwise a responder could send nodes to a third party. */
static bool announces_itself(const struct mdns_service *s, const struct net_addr *from)
{
    for (size_t i = 0; i < s->addr_count; i++)
        if (net_addr_same_ip(&s->addrs[i], from))
            return true;
    return false;
}

static void receive(void *ctx, unsigned events)
{
    struct query_socket *q = ctx;
    struct browse *b = q->owner;
    const struct net *net = &b->site.net;
    char message[MDNS_MESSAGE];
    struct net_addr from;
    struct mdns_service s;
    (void)events;
    for (int i = 0; i < READS_MAX; i++) {
        ssize_t n = net->ops->recv_from(net->ctx, q->fd, message, sizeof message, &from);
        if (n < 0)
            return;
        if (mdns_answer(str_make(message, (size_t)n), b->id, &s) == 0 &&
            announces_itself(&s, &from))
            b->fn(b->ctx, &s, &from);
    }
}

/* A query that fails or is lost is repeated in the next round. */
static void query_from(struct browse *b, const struct net_addr *own, uint32_t link)
{
    const struct net *net = &b->site.net;
    struct query_socket *q = &b->sockets[b->socket_count];
    struct net_addr at = *own, group = mdns_group(own->family, link);
    struct buf query CLEANUP_BUF;
    buf_init(&query, MDNS_MESSAGE);
    at.port = 0;
    if (net->ops->udp_open(net->ctx, &at, &q->fd) < 0)
        return;
    q->owner = b;
    loop_fd_init(&q->watch, receive, q);
    mdns_question(&query, b->id);
    if (query.failed || loop_fd_add(b->site.loop, &q->watch, q->fd, POLL_IN) < 0) {
        net->ops->close(net->ctx, q->fd);
        return;
    }
    b->socket_count++;
    (void)!net->ops->send_to(net->ctx, q->fd, buf_str(&query).p, buf_len(&query), &group);
}

static void query_link(struct browse *b, const struct multicast_link *link, uint8_t family)
{
    for (size_t i = 0; i < link->addr_count; i++)
        if (link->addrs[i].family == family) {
            query_from(b, &link->addrs[i], link->index);
            return;
        }
}

static void next_round(void *ctx)
{
    struct browse *b = ctx;
    struct multicast_link links[MULTICAST_LINKS];
    size_t count = multicast_links(b->site.own->addrs, b->site.own->addr_count, links);
    close_sockets(b);
    crypto_random(&b->id, sizeof b->id);
    for (size_t i = 0; i < count; i++) {
        query_link(b, &links[i], 4);
        query_link(b, &links[i], 6);
    }
    loop_timer_set(b->site.loop, &b->timer,
                   backoff_next_exact(&b->backoff, ROUND_MS, ROUND_MAX_MS));
}

int browse_new(const struct join_site *site, browse_fn *fn, void *ctx, struct browse **ret_browse)
{
    struct browse *b = mem_alloc(sizeof *b);
    if (!b)
        return -E_NOMEM;
    *b = (struct browse){.site = *site, .fn = fn, .ctx = ctx};
    loop_timer_init(&b->timer, next_round, b);
    loop_timer_set(site->loop, &b->timer, 0);
    *ret_browse = b;
    return 0;
}

void browse_free(struct browse *b)
{
    if (!b)
        return;
    close_sockets(b);
    loop_timer_cancel(b->site.loop, &b->timer);
    mem_free(b);
}
