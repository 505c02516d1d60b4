/* See lookup.h. */
#include "controlplane/join/lookup.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/net/resolve.h"

struct lookup {
    struct lookup_options o;
    struct str remaining;
    char name[CLIENT_SERVER_NAME]; /* that is being resolved */
    struct resolve *resolve;
    struct loop_task next;
};

static void resolved(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    struct lookup *l = ctx;
    l->resolve = NULL;
    if (rc < 0)
        log_warn("server %s: %s", l->name,
                 rc == -E_NOT_FOUND ? "the name has no address" : err_text(rc));
    for (size_t i = 0; rc == 0 && i < count; i++) {
        struct client_server server = {.addr = addrs[i]};
        STR_MUST_COPY(server.name, sizeof server.name, str_of(l->name));
        l->o.found(l->o.ctx, &server);
    }
    loop_defer(l->o.site.loop, &l->next);
}

static int resolve(struct lookup *l, struct str text)
{
    const struct machine_net *own = l->o.site.own;
    struct resolve_options o = {
        .loop = l->o.site.loop, .net = l->o.site.net, .done = resolved, .ctx = l};
    struct str host;
    uint64_t port;
    if (!str_split(&text, ':', &host) || !host.n || !str_copy(l->name, sizeof l->name, host) ||
        str_to_u64(text, &port) < 0)
        return -E_INVALID;
    for (size_t i = 0; i < own->resolver_count && i < RESOLVE_RESOLVERS; i++)
        o.resolvers[o.resolver_count++] = own->resolvers[i];
    return resolve_start(&o, l->name, (uint16_t)port, &l->resolve);
}

static void next(void *ctx)
{
    struct lookup *l = ctx;
    struct str one;
    while (l->remaining.n && str_split(&l->remaining, ',', &one)) {
        struct client_server server = {0};
        if (net_addr_parse(one, true, &server.addr) == 0) {
            l->o.found(l->o.ctx, &server);
            continue;
        }
        int rc = resolve(l, one);
        if (rc == 0)
            return;
        log_warn("server " STR_FMT ": %s", STR_ARG(one), err_text(rc));
    }
    l->o.done(l->o.ctx);
}

int lookup_new(const struct lookup_options *o, struct lookup **ret_lookup)
{
    struct lookup *l = mem_alloc(sizeof *l);
    if (!l)
        return -E_NOMEM;
    *l = (struct lookup){.o = *o, .remaining = str_of(o->names)};
    loop_task_init(&l->next, next, l);
    loop_defer(o->site.loop, &l->next);
    *ret_lookup = l;
    return 0;
}

void lookup_free(struct lookup *l)
{
    if (!l)
        return;
    loop_task_cancel(&l->next);
    resolve_cancel(l->resolve);
    mem_free(l);
}
