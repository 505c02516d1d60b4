/* See route_feed.h. */
#include "lib/ipc/route_feed.h"

#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/base/mem.h"
#include "lib/ipc/role_link.h"

struct route_feed {
    struct loop *loop;
    struct role_link *link; /* NULL: away */
    struct map routes;
    bool complete;
    const struct route_feed_handlers *handlers; /* or NULL */
    void *ctx;
};

struct route {
    enum route_feed_type type;
    unsigned users;
};

static void send_route(struct route_feed *f, enum route_feed_type type, struct str prefix)
{
    unsigned char buffer[256];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, type, 0);
    imsg_put(&m, ROUTE_FEED_PREFIX, prefix);
    if (type == ROUTE_FEED_COMPLETE && f->complete && f->link && f->handlers)
        f->handlers->describe(f->ctx, &m);
    if (f->link && f->complete && role_link_send(f->link, &m) < 0)
        log_debug("bgp is away"); /* and is told everything when it is back */
}

static void send_all(struct route_feed *f)
{
    struct map_iter it;
    struct str prefix;
    void *route;
    map_iter_init(&f->routes, &it);
    while (map_iter_next(&f->routes, &it, &prefix, &route))
        send_route(f, ((struct route *)route)->type, prefix);
    send_route(f, ROUTE_FEED_COMPLETE, STR(""));
}

int route_feed_add(struct route_feed *f, enum route_feed_type type, struct str prefix)
{
    if (!f)
        return 0;
    struct route *r = map_get(&f->routes, prefix);
    if (!r) {
        if (!(r = mem_zalloc(sizeof *r)) || map_set(&f->routes, prefix, r, NULL) < 0) {
            mem_free(r);
            return -E_NOMEM;
        }
        r->type = type;
        send_route(f, type, prefix);
    }
    r->users++;
    return 0;
}

void route_feed_remove(struct route_feed *f, struct str prefix)
{
    struct route *r = f ? map_get(&f->routes, prefix) : NULL;
    if (!r || --r->users)
        return;
    send_route(f, ROUTE_FEED_GONE, prefix);
    mem_free(map_remove(&f->routes, prefix));
}

void route_feed_complete(struct route_feed *f)
{
    if (!f || f->complete)
        return;
    f->complete = true;
    send_all(f);
}

void route_feed_listen(struct route_feed *f, const struct route_feed_handlers *handlers, void *ctx)
{
    if (!f)
        return;
    f->handlers = handlers;
    f->ctx = ctx;
}

static void received(void *ctx, struct imsg_in *m)
{
    const struct route_feed *f = ctx;
    if (f->handlers)
        f->handlers->message(f->ctx, m);
}

void route_feed_detach(struct route_feed *f)
{
    if (!f)
        return;
    role_link_free(f->link);
    f->link = NULL;
}

static void closed(void *ctx, int rc)
{
    (void)rc;
    route_feed_detach(ctx);
}

int route_feed_attach(struct route_feed *f, int fd)
{
    static const struct role_link_handlers handlers = {.message = received, .closed = closed};
    if (!f)
        return -E_NOT_FOUND;
    route_feed_detach(f);
    const int rc = role_link_new(f->loop, fd, &handlers, f, &f->link);
    send_all(f);
    return rc;
}

int route_feed_new(struct loop *loop, struct route_feed **ret_feed)
{
    struct route_feed *f = mem_zalloc(sizeof *f);
    if (!f)
        return -E_NOMEM;
    f->loop = loop;
    *ret_feed = f;
    return 0;
}

void route_feed_free(struct route_feed *f)
{
    if (!f)
        return;
    route_feed_detach(f);
    map_done(&f->routes, mem_free);
    mem_free(f);
}
