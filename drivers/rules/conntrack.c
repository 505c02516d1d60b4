/* See conntrack.h. */
#include "drivers/rules/conntrack.h"

#include <ifaddrs.h>
#include <netinet/in.h>
#include <unistd.h>

#include "base/mem.h"
#include "kernel-glue/netlink/conntrack.h"
#include "kernel-glue/netlink/netlink.h"

enum { BATCH = 256 };

enum { MOST_ADDRS = 256 };

struct stale {
    struct conntrack_flow flows[BATCH];
    char original[BATCH][128]; /* the kernel's bytes, kept past the dump */
    size_t count;
    const struct rules_table *t;
    struct net_addr own[MOST_ADDRS]; /* of this node */
    size_t own_count;
};

static bool among(const struct net_addr *at, size_t count, const struct conntrack_flow *f)
{
    for (size_t i = 0; i < count; i++)
        if (at[i].port == f->answers_port && memcmp(at[i].ip, f->answers_from, f->family == 6 ? 16 : 4) == 0)
            return true;
    return false;
}

static bool redirected(const struct conntrack_flow *f)
{
    return memcmp(f->to, f->answers_from, f->family == 6 ? 16 : 4) != 0;
}

static bool is_own(const struct stale *s, const struct conntrack_flow *f)
{
    struct net_addr to = {.family = f->family};
    memcpy(to.ip, f->to, sizeof to.ip);
    for (size_t i = 0; i < s->own_count; i++)
        if (net_addr_same_ip(&s->own[i], &to))
            return true;
    return false;
}

static bool addressed(const struct stale *all, const struct rules_service *s, const struct conntrack_flow *f)
{
    if (s->protocol != RULES_UDP || s->vip.port != f->to_port)
        return false;
    if (s->node_port)
        return is_own(all, f);
    return s->vip.family == f->family && memcmp(s->vip.ip, f->to, f->family == 6 ? 16 : 4) == 0;
}

/* The service is gone, or its port: the flow would go to whoever gets the pod's address next. */
static bool abandoned(const struct rules_table *t, const struct conntrack_flow *f)
{
    const struct net_prefix *pods = t->cluster.addr.family ? &t->cluster : &t->pods;
    struct net_addr from = {.family = f->family};
    memcpy(from.ip, f->answers_from, sizeof from.ip);
    return redirected(f) && pods->addr.family == f->family && net_prefix_contains(pods, &from);
}

static bool is_stale(const struct stale *s, const struct conntrack_flow *f)
{
    const struct rules_table *t = s->t;
    for (size_t i = 0; i < t->service_count; i++)
        if (addressed(s, &t->services[i], f))
            return !among(t->services[i].backends, t->services[i].backend_count, f) &&
                   !among(t->services[i].inside, t->services[i].inside_count, f);
    for (size_t i = 0; i < t->former_count; i++)
        if (addressed(s, &t->former[i], f))
            return redirected(f);
    return !t->partial && abandoned(t, f);
}

static int collect(void *ctx, const struct conntrack_flow *f)
{
    struct stale *s = ctx;
    if (f->protocol != RULES_UDP || s->count == BATCH || f->original.n > sizeof s->original[0])
        return 0;
    if (!is_stale(s, f))
        return 0;
    memcpy(s->original[s->count], f->original.p, f->original.n);
    s->flows[s->count] = *f;
    s->flows[s->count].original.p = s->original[s->count];
    s->count++;
    return 0;
}

static void learn_own(struct stale *s)
{
    struct ifaddrs *list = NULL;
    if (getifaddrs(&list) < 0)
        return;
    for (struct ifaddrs *i = list; i && s->own_count < MOST_ADDRS; i = i->ifa_next) {
        struct net_addr a = {0};
        if (i->ifa_addr && i->ifa_addr->sa_family == AF_INET) {
            a.family = 4;
            memcpy(a.ip, &((const struct sockaddr_in *)(const void *)i->ifa_addr)->sin_addr, 4);
        } else if (i->ifa_addr && i->ifa_addr->sa_family == AF_INET6) {
            a.family = 6;
            memcpy(a.ip, &((const struct sockaddr_in6 *)(const void *)i->ifa_addr)->sin6_addr, 16);
        }
        if (a.family)
            s->own[s->own_count++] = a;
    }
    freeifaddrs(list);
}

static int flush_family(int fd, uint8_t family, struct stale *s, struct err *err)
{
    int rc;
    do { /* as long as there are more than fit at once */
        s->count = 0;
        rc = conntrack_each(fd, family, collect, s, err);
        for (size_t i = 0; i < s->count && rc == 0; i++)
            rc = conntrack_forget(fd, &s->flows[i], err);
    } while (rc == 0 && s->count == BATCH);
    return rc == -E_UNSUPPORTED ? 0 : rc;
}

static bool any_udp(const struct rules_service *at, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (at[i].protocol == RULES_UDP)
            return true;
    return false;
}

int conntrack_flush_stale(const struct rules_table *t, struct err *err)
{
    struct stale *s;
    int fd, rc;
    if (t->partial && !any_udp(t->services, t->service_count) && !any_udp(t->former, t->former_count))
        return 0;
    if (!(s = mem_zalloc(sizeof *s)))
        return err_set(err, E_NOMEM, "out of memory");
    s->t = t;
    learn_own(s);
    if ((rc = netlink_open(NETLINK_NETFILTER_FAMILY, -1, &fd, err)) == 0) {
        rc = flush_family(fd, 4, s, err);
        if (rc == 0)
            rc = flush_family(fd, 6, s, err);
        close(fd);
    }
    mem_free(s);
    return rc;
}
