/* See capacity.h. */
#include "node/service_proxy/capacity.h"

#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "node/service_proxy/table.h"

#define HOLDER_PREFIX "namespace "

struct demand {
    struct share_claim claim;
    struct list refused;
    size_t entries;
    char name[]; /* HOLDER_PREFIX, then the Service's key */
};

static const char *service_of(const struct demand *d)
{
    return d->name + strlen(HOLDER_PREFIX);
}

static struct str namespace_of(const struct demand *d)
{
    return str_make(d->name, strcspn(d->name, "/"));
}

static void demand_free(void *demand)
{
    struct demand *d = demand;
    if (!d)
        return;
    share_release(&d->claim);
    list_remove(&d->refused);
    mem_free(d);
}

static struct demand *demand_of(struct capacity *c, const char *service)
{
    struct demand *d = map_get(&c->by_service, str_of(service));
    if (d)
        return d;
    d = mem_zalloc(sizeof *d + sizeof HOLDER_PREFIX + strlen(service));
    if (!d || map_set(&c->by_service, str_of(service), d, NULL) < 0) {
        mem_free(d);
        return NULL;
    }
    memcpy(d->name, HOLDER_PREFIX, sizeof HOLDER_PREFIX);
    memcpy(d->name + strlen(HOLDER_PREFIX), service, strlen(service) + 1);
    list_init(&d->refused);
    return d;
}

static struct demand *largest_of(const struct share_holder *holder)
{
    struct demand *d, *largest = NULL;
    LIST_EACH (d, &holder->claims, claim.link)
        if (!largest || d->entries >= largest->entries)
            largest = d;
    return largest;
}

int capacity_set(struct capacity *c, const char *service, size_t entries, capacity_fn *evicted,
                 void *ctx)
{
    if (!entries) {
        demand_free(map_remove(&c->by_service, str_of(service)));
        return 0;
    }
    struct demand *d = demand_of(c, service);
    int rc;
    if (!d)
        return -E_NOMEM;
    d->entries = entries;
    list_remove(&d->refused);
    if (d->claim.holder && share_resize(&d->claim, entries) == 0)
        return 0;
    share_release(&d->claim);
    while ((rc = share_take(&c->pool.shares, namespace_of(d), entries, &d->claim)) == -E_TOO_MANY) {
        loop_timer_set(c->pool.loop, &c->report, 0);
        const struct share_holder *holder = share_victim(&c->pool.shares, namespace_of(d), entries);
        struct demand *victim = holder ? largest_of(holder) : NULL;
        if (!victim) {
            list_push_back(&c->refused, &d->refused);
            break;
        }
        share_release(&victim->claim);
        list_push_back(&c->refused, &victim->refused);
        evicted(ctx, service_of(victim));
    }
    return rc;
}

void capacity_each_fitting(const struct capacity *c, capacity_fn *fn, void *ctx)
{
    const struct demand *d;
    LIST_EACH (d, &c->refused, refused)
        if (share_allows(c->pool.shares.capacity, c->pool.shares.used,
                         share_held(&c->pool.shares, namespace_of(d)), d->entries))
            fn(ctx, service_of(d));
}

static void report(void *capacity)
{
    struct capacity *c = capacity;
    const struct demand *d, *largest = NULL;
    struct holder_name name;
    LIST_EACH (d, &c->refused, refused)
        if (!largest || d->entries > largest->entries)
            largest = d;
    if (!largest)
        return;
    str_shorten(name.text, sizeof name.text, namespace_of(largest));
    client_pool_report(&c->pool, name.text);
    loop_timer_set(c->pool.loop, &c->report, SHARE_REPORTED_MS / 2);
}

void capacity_init(struct capacity *c, struct loop *loop, struct client_pool_reporter reporter)
{
    static const struct client_pool_type type = {
        "Service rules", "use fewer ports, addresses or endpoints", TABLE_ENTRIES_MAX, NULL};
    *c = (struct capacity){0};
    client_pool_init(&c->pool, &type, loop, reporter);
    list_init(&c->refused);
    loop_timer_init(&c->report, report, c);
}

void capacity_done(struct capacity *c)
{
    loop_timer_cancel(c->pool.loop, &c->report);
    map_done(&c->by_service, demand_free);
}
