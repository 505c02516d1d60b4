/* NodePorts: a host port is taken once for each address and protocol; 0.0.0.0 clashes with all. */
#include "sched/plugins/plugins.h"

static bool any_address(const char *ip)
{
    return ip[0] == 0 || cstr_eq(ip, "0.0.0.0") || cstr_eq(ip, "::");
}

static bool clash(const struct sched_port *a, const struct sched_port *b)
{
    return a->port == b->port && cstr_eq(a->protocol, b->protocol) &&
           (any_address(a->ip) || any_address(b->ip) || cstr_eq(a->ip, b->ip));
}

static bool classes_clash(const struct sched_class *a, const struct sched_class *b)
{
    for (size_t i = 0; i < a->port_count; i++)
        for (size_t k = 0; k < b->port_count; k++)
            if (clash(&a->ports[i], &b->ports[k]))
                return true;
    return false;
}

static enum sched_verdict pre_filter(struct sched_part *p)
{
    return p->cycle->pod.class->port_count ? SCHED_YES : SCHED_SKIP;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    const struct sched_share *share;
    LIST_EACH(share, &node->shares, node_link)
        if (share->count && classes_clash(share->class, p->cycle->pod.class)) {
            sched_reason(p, "node(s) didn't have free ports for the requested pod ports");
            return SCHED_NO;
        }
    return SCHED_YES;
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    const struct sched_class *c = p->cycle->pod.class;
    for (const struct sched_port *port = c->ports; port < c->ports + c->port_count; port++)
        buf_printf(key, "%s %s %u,", port->ip, port->protocol, port->port);
    return 0;
}

static bool helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    (void)self;
    return event->change != SCHED_POD_REMOVED || classes_clash(event->class, waiting);
}

const struct sched_plugin sched_node_ports = {
    .name = "NodePorts",
    .changes = SCHED_NODE_CHANGED | SCHED_POD_REMOVED,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
    .helps = helps,
};
