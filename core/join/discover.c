/*
 * See discover.h. A round: the question goes out on every link, in both families, from sockets of its own;
 * what answers within a moment after the first is taken. Then the next round, later and later.
 */
#include "join/discover.h"

#include <stdio.h>

#include "base/log.h"
#include "base/mem.h"
#include "port/crypto.h"
#include "port/multicast.h"
#include "wire/mdns.h"

enum { EARS = 2 * MULTICAST_LINKS, MOMENT_MS = 250, ROUND_MS = 1000, ROUND_MOST_MS = 8000, READS = 64 };

struct ear {
    struct discover *owner;
    struct loop_fd watch;
    int fd;
};

struct discover {
    struct join_site site;
    void (*found)(void *ctx, const struct client_server *servers, size_t count);
    void *ctx;
    struct ear ears[EARS];
    size_t ear_count;
    uint16_t id;
    struct loop_timer timer;
    int64_t round_ms;
    struct {
        struct client_server server;
        char ca_hash[JOIN_CA_HASH];
    } heard[CLIENT_SERVERS];
    size_t heard_count;
    bool told; /* that it is being looked for */
};

static void hush(struct discover *d)
{
    for (size_t i = 0; i < d->ear_count; i++) {
        loop_fd_remove(d->site.loop, &d->ears[i].watch);
        d->site.net.ops->close(d->site.net.ctx, d->ears[i].fd);
    }
    d->ear_count = 0;
}

/* Who answers must be who is announced: nobody sends others to third parties. */
static void take(struct discover *d, const struct mdns_service *s, const struct net_addr *from)
{
    const char *wanted = d->site.join->ca_hash;
    struct net_addr at = *from;
    bool own = false;
    at.port = s->port;
    for (size_t i = 0; i < s->addr_count; i++)
        own |= net_addr_same_ip(&s->addrs[i], from);
    if (!own || d->heard_count == CLIENT_SERVERS || (wanted[0] && !cstr_eq(wanted, s->ca_hash)))
        return;
    for (size_t i = 0; i < d->heard_count; i++)
        if (net_addr_same_ip(&d->heard[i].server.addr, from))
            return;
    d->heard[d->heard_count].server = (struct client_server){.addr = at};
    snprintf(d->heard[d->heard_count].ca_hash, JOIN_CA_HASH, "%.*s", JOIN_CA_HASH - 1, s->ca_hash);
    if (!d->heard_count++)
        loop_timer_set(d->site.loop, &d->timer, MOMENT_MS);
}

static void hear(void *ctx, unsigned events)
{
    struct ear *e = ctx;
    struct discover *d = e->owner;
    char message[MDNS_MESSAGE];
    struct net_addr from;
    struct mdns_service s;
    (void)events;
    for (int i = 0; i < READS; i++) {
        ssize_t n = d->site.net.ops->recv_from(d->site.net.ctx, e->fd, message, sizeof message, &from);
        if (n < 0)
            return;
        if (mdns_answer(str_make(message, (size_t)n), d->id, &s) == 0)
            take(d, &s, &from);
    }
}

static void ask_from(struct discover *d, const struct net_addr *own, uint32_t link)
{
    const struct net *net = &d->site.net;
    struct ear *e = &d->ears[d->ear_count];
    struct net_addr at = *own, group = mdns_group(own->family, link);
    struct buf question CLEANUP_BUF;
    buf_init(&question, MDNS_MESSAGE);
    at.port = 0;
    if (d->ear_count == EARS || net->ops->udp_open(net->ctx, &at, &e->fd) < 0)
        return;
    e->owner = d;
    loop_fd_init(&e->watch, hear, e);
    mdns_question(&question, d->id);
    if (question.failed || loop_fd_add(d->site.loop, &e->watch, e->fd, POLL_IN) < 0) {
        net->ops->close(net->ctx, e->fd);
        return;
    }
    d->ear_count++; /* a question that is lost is asked again in the next round */
    (void)!net->ops->send_to(net->ctx, e->fd, buf_str(&question).p, buf_len(&question), &group);
}

static void ask(struct discover *d)
{
    struct multicast_link links[MULTICAST_LINKS];
    const struct machine_net *n = d->site.own;
    size_t count = multicast_links(n->addrs, n->addr_count, links);
    crypto_random(&d->id, sizeof d->id);
    for (size_t i = 0; i < count; i++)
        for (uint8_t family = 4; family <= 6; family += 2)
            for (size_t k = 0; k < links[i].addr_count; k++)
                if (links[i].addrs[k].family == family) {
                    ask_from(d, &links[i].addrs[k], links[i].index);
                    break;
                }
}

/* One of each cluster first. */
static void tell(struct discover *d)
{
    struct client_server servers[CLIENT_SERVERS];
    size_t count = 0;
    bool taken[CLIENT_SERVERS] = {0};
    for (int pass = 0; pass < 2; pass++)
        for (size_t i = 0; i < d->heard_count; i++) {
            bool again = taken[i];
            for (size_t k = 0; k < i && !pass; k++)
                again |= cstr_eq(d->heard[k].ca_hash, d->heard[i].ca_hash);
            if (again)
                continue;
            taken[i] = true;
            servers[count++] = d->heard[i].server;
        }
    hush(d);
    d->found(d->ctx, servers, count);
}

static void next(void *ctx)
{
    struct discover *d = ctx;
    if (d->heard_count) {
        tell(d);
        return;
    }
    hush(d);
    ask(d);
    if (d->round_ms > ROUND_MS && !d->told) {
        log_info("no cluster is announced on this LAN yet: still searching");
        d->site.say(d->site.ctx, "searching the LAN for a cluster; set join.endpoints to name one");
        d->told = true;
    }
    loop_timer_set(d->site.loop, &d->timer, d->round_ms);
    d->round_ms = d->round_ms * 2 < ROUND_MOST_MS ? d->round_ms * 2 : ROUND_MOST_MS;
}

int discover_new(const struct join_site *site, void (*found)(void *ctx, const struct client_server *servers, size_t count),
                 void *ctx, struct discover **ret_discover)
{
    struct discover *d = mem_zalloc(sizeof *d);
    if (!d)
        return -E_NOMEM;
    d->site = *site;
    d->found = found;
    d->ctx = ctx;
    d->round_ms = ROUND_MS;
    loop_timer_init(&d->timer, next, d);
    loop_timer_set(site->loop, &d->timer, 0);
    *ret_discover = d;
    return 0;
}

void discover_free(struct discover *d)
{
    if (!d)
        return;
    hush(d);
    loop_timer_cancel(d->site.loop, &d->timer);
    mem_free(d);
}
