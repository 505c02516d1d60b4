/* NodePorts: a host port is taken once for each address and protocol; 0.0.0.0 clashes with all. */
#include "controlplane/scheduler/plugins/plugins.h"

static enum sched_verdict pre_filter(struct sched_part *p)
{
    return p->cycle->pod.class->ports.count ? SCHED_YES : SCHED_SKIP;
}

static enum sched_verdict filter(struct sched_part *p, const struct sched_node *node)
{
    const struct sched_share *share;
    LIST_EACH(share, &node->shares, node_link)
        if (share->count && host_ports_conflict(&share->class->ports, &p->cycle->pod.class->ports)) {
            sched_reason(p, "node(s) didn't have free ports for the requested pod ports");
            return SCHED_NO;
        }
    return SCHED_YES;
}

static uint64_t basis(struct sched_part *p, struct buf *key)
{
    const struct sched_class *c = p->cycle->pod.class;
    for (const struct host_port *port = c->ports.at; port < c->ports.at + c->ports.count; port++)
        buf_printf(key, "%s %s %u,", port->ip, port->protocol, port->port);
    return 0;
}

static bool helps(void *self, const struct sched_class *waiting, const struct sched_event *event)
{
    (void)self;
    return event->change != SCHED_POD_REMOVED || host_ports_conflict(&event->class->ports, &waiting->ports);
}

const struct sched_plugin sched_node_ports = {
    .name = "NodePorts",
    .local = true,
    .changes = SCHED_NODE_CHANGED | SCHED_POD_REMOVED,
    .pre_filter = pre_filter,
    .filter = filter,
    .basis = basis,
    .helps = helps,
};
