/* Host names to addresses: literal, from the list of hosts, or asked of the resolvers (wire/resolve.h). */
#include "pull/io.h"
#include "wire/resolve.h"

/* A turn runs its timers before it waits, so it can wait after a timer has delivered the result. */
enum { TURN_MS = 100 };

struct answer {
    bool there;
    int rc;
    struct net_addr *addrs;
    size_t count;
};

/* One address of each kind is enough to connect to. */
static void answered(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    struct answer *a = ctx;
    a->there = true;
    a->rc = rc;
    for (size_t i = 0; rc == 0 && i < count && a->count < PULL_ADDRS; i++)
        if (!a->count || a->addrs[a->count - 1].family != addrs[i].family)
            a->addrs[a->count++] = addrs[i];
}

static int ask(struct pull_io *io, const char *host, struct net_addr ret_addrs[PULL_ADDRS], size_t *ret_count,
               struct err *err)
{
    struct answer a = {.addrs = ret_addrs};
    struct resolve_options o = {.loop = io->loop, .net = io->net, .done = answered, .ctx = &a};
    struct resolve *resolve = NULL;
    if (!io->resolver_count)
        return err_set(err, E_UNAVAILABLE, "cannot resolve %s: no resolver is configured", host);
    for (; o.resolver_count < io->resolver_count && o.resolver_count < RESOLVE_RESOLVERS; o.resolver_count++)
        o.resolvers[o.resolver_count] = io->resolvers[o.resolver_count];
    int rc = resolve_start(&o, host, 0, &resolve);
    while (rc == 0 && !a.there)
        rc = loop_turn(io->loop, TURN_MS);
    if (!a.there && rc < 0 && resolve)
        resolve_cancel(resolve);
    if (rc == 0)
        rc = a.rc;
    *ret_count = a.count;
    return rc < 0 ? err_set(err, -rc, "cannot resolve %s: %s", host, rc == -E_NOT_FOUND ? "no such host" : err_text(rc))
                  : 0;
}

int pull_resolve(struct pull_io *io, const char *host, uint16_t port, struct net_addr ret_addrs[PULL_ADDRS],
                 size_t *ret_count, struct err *err)
{
    size_t n = 0;
    if (net_addr_parse(str_of(host), false, &ret_addrs[0]) == 0) {
        n = 1;
    } else {
        for (size_t i = 0; i < io->host_count && n < PULL_ADDRS; i++)
            if (str_eq_nocase(str_of(io->hosts[i].name), str_of(host)))
                ret_addrs[n++] = io->hosts[i].addr;
        if (!n && str_eq_nocase(str_of(host), STR("localhost")))
            n = net_addr_parse(STR("127.0.0.1"), false, &ret_addrs[0]) == 0;
    }
    if (!n) {
        int rc = ask(io, host, ret_addrs, &n, err);
        if (rc < 0)
            return rc;
    }
    for (size_t i = 0; i < n; i++)
        ret_addrs[i].port = port;
    *ret_count = n;
    return 0;
}
