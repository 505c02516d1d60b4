/* See discover.h. Those that respond within a moment after the first are taken. */
#include "controlplane/join/discover.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "controlplane/join/browse.h"

enum { MOMENT_MS = 250, TELL_MS = 1000 };

struct discover {
    struct join_site site;
    void (*found)(void *ctx, const struct client_server *servers, size_t count);
    void *ctx;
    struct browse *browse;
    struct loop_timer timer;
    struct {
        struct client_server server;
        char ca_hash[JOIN_CA_HASH];
    } heard[CLIENT_SERVERS];
    size_t heard_count;
};

static void take(void *ctx, const struct mdns_service *s, const struct net_addr *from)
{
    struct discover *d = ctx;
    const char *wanted = d->site.join->ca_hash;
    struct net_addr at = *from;
    at.port = s->port;
    for (size_t i = 0; i < d->heard_count; i++)
        if (net_addr_same_ip(&d->heard[i].server.addr, from))
            return;
    /* After a CA rotation the cluster announces another hash than the pinned one, so the others follow. */
    size_t place = wanted[0] && cstr_eq(wanted, s->ca_hash) ? 0 : d->heard_count;
    if (place == CLIENT_SERVERS)
        return;
    if (!d->heard_count)
        loop_timer_set(d->site.loop, &d->timer, MOMENT_MS);
    if (d->heard_count < CLIENT_SERVERS)
        d->heard_count++;
    memmove(&d->heard[place + 1], &d->heard[place], (d->heard_count - 1 - place) * sizeof d->heard[0]);
    d->heard[place].server = (struct client_server){.addr = at};
    if (!str_copy(d->heard[place].ca_hash, JOIN_CA_HASH, str_of(s->ca_hash)))
        d->heard[place].ca_hash[0] = '?'; /* matches no CA */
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
    browse_free(d->browse);
    d->browse = NULL;
    d->found(d->ctx, servers, count);
}

static void next(void *ctx)
{
    struct discover *d = ctx;
    if (d->heard_count) {
        tell(d);
        return;
    }
    log_info("no cluster is announced on this LAN yet: still searching. " DISCOVER_HOST_ADVICE
             ". This machine's firewall must accept UDP from port 5353");
    d->site.say(d->site.ctx, "searching the LAN for a cluster; set join.endpoints to name one");
}

int discover_new(const struct join_site *site, void (*found)(void *ctx, const struct client_server *servers, size_t count),
                 void *ctx, struct discover **ret_discover)
{
    struct discover *d = mem_zalloc(sizeof *d);
    if (!d || browse_new(site, take, d, &d->browse) < 0) {
        mem_free(d);
        return -E_NOMEM;
    }
    d->site = *site;
    d->found = found;
    d->ctx = ctx;
    loop_timer_init(&d->timer, next, d);
    loop_timer_set(site->loop, &d->timer, TELL_MS);
    *ret_discover = d;
    return 0;
}

void discover_free(struct discover *d)
{
    if (!d)
        return;
    browse_free(d->browse);
    loop_timer_cancel(d->site.loop, &d->timer);
    mem_free(d);
}
