/* See candidates.h. */
#include "controlplane/join/candidates.h"

#include "controlplane/join/browse.h"
#include "controlplane/join/lookup.h"
#include "lib/base/backoff.h"
#include "lib/base/mem.h"

enum { LOOKUP_FIRST_MS = 2000, LOOKUP_MAX_MS = 30 * 1000 };

struct candidates {
    struct candidates_options o;
    struct join_site site;
    struct browse *browse;
    struct lookup *lookup;
    struct loop_timer timer;
    struct backoff backoff;
};

static void announced(void *ctx, const struct mdns_service *service, const struct net_addr *from)
{
    struct candidates *c = ctx;
    struct net_addr at = *from;
    at.port = service->port;
    c->o.found(c->o.ctx, &at, service);
}

static void resolved(void *ctx, const struct client_server *server)
{
    struct candidates *c = ctx;
    c->o.found(c->o.ctx, &server->addr, NULL);
}

static void look_up_later(void *ctx)
{
    struct candidates *c = ctx;
    lookup_free(c->lookup);
    c->lookup = NULL;
    loop_timer_set(c->site.loop, &c->timer,
                   backoff_next(&c->backoff, LOOKUP_FIRST_MS, LOOKUP_MAX_MS));
}

static void look_up(void *ctx)
{
    struct candidates *c = ctx;
    const struct lookup_options o = {
        .site = c->site, .names = c->o.names, .found = resolved, .done = look_up_later, .ctx = c};
    if (lookup_new(&o, &c->lookup) < 0)
        look_up_later(c);
}

int candidates_new(const struct candidates_options *o, struct candidates **ret_candidates)
{
    struct role_env *env = o->env;
    struct candidates *c = mem_alloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    *c = (struct candidates){.o = *o,
                             .site = {.loop = env->loop, .net = env->net, .own = &env->start.net}};
    if (o->lan && browse_new(&c->site, announced, c, &c->browse) < 0) {
        mem_free(c);
        return -E_NOMEM;
    }
    loop_timer_init(&c->timer, look_up, c);
    loop_timer_set(env->loop, &c->timer, 0);
    *ret_candidates = c;
    return 0;
}

void candidates_free(struct candidates *c)
{
    if (!c)
        return;
    loop_timer_cancel(c->site.loop, &c->timer);
    browse_free(c->browse);
    lookup_free(c->lookup);
    mem_free(c);
}
