/* See client_limits.h. A rate is kept as the time at which the client is back within it (the
 * generic cell rate algorithm). */
#include "node/ingress/client_limits.h"

#include "lib/base/log.h"

enum { SWEEP_MS = 60 * 1000, EVICTION_STEPS = 8, NS_PER_MS = 1000 * 1000 };

struct usage_key {
    uint64_t scope; /* a port, or the hash of a set's name, which outlasts its updates */
    uint8_t ip[16];
    uint64_t family;
};

struct client_usage {
    struct list link;
    struct usage_key key;
    struct conn_group connections;
    int64_t requests, within_rate_ns[RATE__COUNT];
    bool reported;
};

static int64_t now_ns(const struct client_limits *l)
{
    return loop_now_ms(l->loop) * NS_PER_MS;
}

static bool is_in_use(const struct client_usage *u)
{
    return u->requests || !list_empty(&u->connections.members);
}

static void usage_free(struct client_limits *l, struct client_usage *u)
{
    map_remove(&l->usages, str_make(&u->key, sizeof u->key));
    list_remove(&u->link);
    mem_free(u);
}

static void sweep(void *ctx)
{
    struct client_limits *l = ctx;
    const int64_t now = now_ns(l);
    for (struct list *at = l->by_age.next; at != &l->by_age;) {
        struct client_usage *u = LIST_OF(at, struct client_usage, link);
        at = at->next;
        if (!is_in_use(u) && u->within_rate_ns[RATE_PER_SECOND] <= now &&
            u->within_rate_ns[RATE_PER_MINUTE] <= now)
            usage_free(l, u);
    }
    if (l->usages.count)
        loop_timer_set(l->loop, &l->sweep, SWEEP_MS);
}

static void touch(struct client_limits *l, struct client_usage *u)
{
    list_remove(&u->link);
    list_push_back(&l->by_age, &u->link);
}

static void make_room(struct client_limits *l)
{
    for (int i = 0; i < EVICTION_STEPS && l->usages.count >= CLIENT_LIMITS_ENTRIES; i++) {
        struct client_usage *oldest = LIST_OF(l->by_age.next, struct client_usage, link);
        if (is_in_use(oldest))
            touch(l, oldest);
        else
            usage_free(l, oldest);
    }
}

static struct client_usage *usage_of(struct client_limits *l, uint64_t scope,
                                     const struct net_addr *client)
{
    struct usage_key key = {.scope = scope, .family = client->family};
    memcpy(key.ip, client->ip, client->family == 4 ? 4 : sizeof key.ip);
    struct client_usage *u = map_get(&l->usages, str_make(&key, sizeof key));
    if (u) {
        touch(l, u);
        return u;
    }
    make_room(l);
    u = mem_zalloc(sizeof *u);
    if (!u || map_set(&l->usages, str_make(&key, sizeof key), u, NULL) < 0) {
        mem_free(u);
        return NULL;
    }
    u->key = key;
    conn_group_init(&u->connections);
    list_push_back(&l->by_age, &u->link);
    if (!loop_timer_armed(&l->sweep))
        loop_timer_set(l->loop, &l->sweep, SWEEP_MS);
    return u;
}

int client_limits_admit_request(struct client_limits *l, const struct route *r,
                                const struct net_addr *client, struct client_usage **ret_usage)
{
    static const int64_t period_ms[RATE__COUNT] = {
        [RATE_PER_SECOND] = 1000, [RATE_PER_MINUTE] = 60 * 1000LL};
    const struct route_limits *limits = r->limits;
    if (ranges_contain(&limits->exempt, client)) {
        *ret_usage = NULL;
        return 0;
    }
    struct client_usage *u = usage_of(l, str_hash(str_of(r->set->name)), client);
    if (!u)
        return -E_NOMEM;
    const int64_t now = now_ns(l);
    if (limits->connections && u->requests >= limits->connections)
        return -E_LIMIT;
    for (int i = 0; i < RATE__COUNT; i++)
        if (limits->rates[i] &&
            (u->within_rate_ns[i] - now) / NS_PER_MS > limits->burst_factor * period_ms[i])
            return -E_LIMIT;
    for (int i = 0; i < RATE__COUNT; i++)
        if (limits->rates[i])
            u->within_rate_ns[i] = (u->within_rate_ns[i] > now ? u->within_rate_ns[i] : now) +
                                   period_ms[i] * NS_PER_MS / limits->rates[i];
    u->requests++;
    *ret_usage = u;
    return 0;
}

void client_limits_release(struct client_usage *u)
{
    if (u)
        u->requests--;
}

struct conn_group *client_limits_admit_connection(struct client_limits *l, uint16_t port,
                                                  const struct net_addr *client, int64_t max)
{
    struct client_usage *u = usage_of(l, port, client);
    char text[NET_ADDR_TEXT];
    int64_t count = 0;
    if (!u)
        return NULL;
    for (const struct list *at = u->connections.members.next; at != &u->connections.members;
         at = at->next)
        count++;
    if (count < max)
        return &u->connections;
    if (!u->reported)
        log_warn("%s has %ld connections to port %u, the class's client-connections: closing "
                 "further ones",
                 net_addr_format(client, false, text), count, port);
    u->reported = true;
    return NULL;
}

void client_limits_init(struct client_limits *l, struct loop *loop)
{
    *l = (struct client_limits){.loop = loop};
    list_init(&l->by_age);
    loop_timer_init(&l->sweep, sweep, l);
}

void client_limits_done(struct client_limits *l)
{
    loop_timer_cancel(l->loop, &l->sweep);
    map_done(&l->usages, mem_free);
}
