/* See host_addresses.h. */
#include "init/host_addresses.h"

#include "base/log.h"
#include "init/machine.h"

enum { POLL_MS = 3000, CONFIRM_MS = 1000 };

static bool has_all(const struct machine_net *now, const struct machine_net *used)
{
    size_t found = 0;
    for (size_t u = 0; u < used->addr_count; u++) {
        size_t i = 0;
        while (i < now->addr_count && !net_addr_same_ip(&now->addrs[i], &used->addrs[u]))
            i++;
        found += i < now->addr_count;
    }
    return found == used->addr_count;
}

/* The addresses stay. A file that is empty while it is rewritten changes nothing. */
static void follow_resolvers(struct supervisor *s, const struct machine_net *now)
{
    struct machine_net net = s->start.net;
    if (!now->resolver_count)
        return;
    memcpy(net.resolvers, now->resolvers, sizeof net.resolvers);
    memcpy(net.search, now->search, sizeof net.search);
    net.resolver_count = now->resolver_count;
    supervisor_set_net(s, &net);
}

void host_addresses_read(struct supervisor *s)
{
    struct host_net found;
    machine_net_of_node(&s->start, s->configuration.node_ip, &found);
    s->start.net = found.net;
}

void host_addresses_select(struct supervisor *s, const char node_ip[CONFIG_NODE_IP])
{
    struct host_net found;
    if (s->start.appliance || cstr_eq(node_ip, s->configuration.node_ip))
        return;
    memcpy(s->configuration.node_ip, node_ip, CONFIG_NODE_IP);
    machine_net_of_node(&s->start, node_ip, &found);
    supervisor_set_net(s, &found.net);
}

static void poll_addresses(void *ctx)
{
    struct host_addresses *h = ctx;
    struct supervisor *s = h->supervisor;
    const struct machine_net *used = &s->start.net;
    struct host_net found;
    char text[NET_ADDR_TEXT];
    machine_net_of_node(&s->start, s->configuration.node_ip, &found);
    if (found.problem.code && !cstr_eq(found.problem.text, h->logged.text))
        log_warn("%s", found.problem.text);
    h->logged = found.problem;
    const struct machine_net now = found.net;
    bool lost = h->lost || !has_all(&now, used);
    bool better = found.preferred && !net_addr_same_ip(&now.addrs[0], &used->addrs[0]);
    bool due =
        now.addr_count && (lost || better || !used->addr_count) && !machine_net_equal(&now, used);
    bool confirmed = !used->addr_count || machine_net_equal(&now, &h->last);
    h->last = now;
    loop_timer_set(s->o.loop, &h->timer, due && !confirmed ? CONFIRM_MS : POLL_MS);
    if (!due && s->start.with_node)
        follow_resolvers(s, &now);
    if (!due || !confirmed)
        return;
    h->lost = lost;
    log_info("the node's address is %s", net_addr_format(&now.addrs[0], false, text));
    supervisor_set_net(s, &now);
}

void host_addresses_start(struct host_addresses *h, struct supervisor *s)
{
    char pods[NET_PREFIX_TEXT];
    *h = (struct host_addresses){.supervisor = s};
    const bool selects =
        s->configuration.node_ip[0]; /* then the first poll tells what is missing */
    if (s->start.with_node && !s->start.net.addr_count && !selects)
        log_warn("this host has no address a node could have, so none is registered until there is "
                 "one: give an interface that is up an address outside 127.0.0.0/8, "
                 "169.254.0.0/16, fe80::/10, and the pod CIDR %s (cluster.pod_cidr), as in: "
                 "ip address add 192.0.2.1/24 dev eth0",
                 net_prefix_format(&s->start.cluster.pods, pods));
    loop_timer_init(&h->timer, poll_addresses, h);
    if (s->start.with_node || s->start.net.addr_count || selects)
        loop_timer_set(s->o.loop, &h->timer, POLL_MS);
}
