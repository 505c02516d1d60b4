/* See hostports.h. */
#include "node/network/hostports.h"

#include "base/log.h"
#include "node/status/events.h"
#include "port/rules.h"

/* hostIP: "" is all of the node's addresses, "0.0.0.0" and "::" are all of one family. */
static bool read_port(const struct net_addr *to, const struct json *port, struct rules_host_port *ret_port)
{
    static const uint8_t any[16];
    struct str ip = json_path_str(port, "hostIP");
    uint16_t number = (uint16_t)json_path_i64(port, "hostPort", 0);
    struct net_addr at = {0};
    if (!number || (ip.n && net_addr_parse(ip, false, &at) < 0))
        return false;
    if (at.family && at.family != to->family)
        return false;
    *ret_port = (struct rules_host_port){rules_protocol_of(json_path_cstr(port, "protocol")),
                                         memcmp(at.ip, any, sizeof any) ? at : (struct net_addr){0}, *to};
    ret_port->at.port = number;
    ret_port->to.port = (uint16_t)json_path_i64(port, "containerPort", 0);
    return true;
}

static size_t read_ports(const struct step *s, struct rules_host_port *to)
{
    struct pod *p = s->pod;
    size_t count = 0;
    struct rules_host_port one;
    for (size_t i = 0; i < p->container_count; i++) {
        enum container_kind kind = p->containers[i]->kind;
        if (kind != CONTAINER_MAIN && kind != CONTAINER_SIDECAR)
            continue;
        const struct json *ports = json_get(container_spec(s->spec, p->containers[i]), "ports");
        for (struct json *j = json_first(ports); j; j = j->next)
            for (size_t k = 0; k < p->addr_count; k++) {
                if (!read_port(&p->addrs[k], j, &one))
                    continue;
                if (to)
                    to[count] = one;
                count++;
            }
    }
    return count;
}

void hostports_look(struct step *s)
{
    struct pod *p = s->pod;
    bool open = p->sandbox && !p->host_network && p->state < POD_ENDED;
    if (open == p->ports_open)
        return;
    if (!open) {
        hostports_forget(p);
        return;
    }
    size_t count = read_ports(s, NULL);
    p->ports = count ? mem_calloc(count, sizeof *p->ports) : NULL;
    if (count && !p->ports) {
        pod_retry_later(p);
        return;
    }
    p->ports_open = true;
    if (!count)
        return;
    p->port_count = read_ports(s, p->ports);
    hostports_tell(p->node);
}

void hostports_forget(struct pod *p)
{
    if (p->port_count)
        hostports_tell(p->node);
    mem_free(p->ports);
    p->ports = NULL;
    p->port_count = 0;
    p->ports_open = false;
}

void node_host_port_rejected(void *node, const struct net_addr *pod, const char *message)
{
    struct node *n = node;
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        size_t i = 0;
        while (i < p->port_count && !net_addr_same_ip(&p->ports[i].to, pod))
            i++;
        if (i < p->port_count)
            events_pod(p, NULL, "Warning", "FailedHostPort", "%s", message);
    }
}

/* ---- telling ---- */

static void tell(void *ctx)
{
    struct node *n = ctx;
    struct map_iter it;
    struct str key;
    void *value;
    size_t count = 0, at = 0;
    if (!n->recovered || !n->o.host_ports)
        return;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value))
        count += ((struct pod *)value)->port_count;
    struct rules_host_port *all = mem_calloc(count + 1, sizeof *all);
    if (!all) {
        log_err("ports of the node: %s", err_text(-E_NOMEM));
        return;
    }
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value)) {
        const struct pod *p = value;
        if (p->port_count)
            memcpy(all + at, p->ports, p->port_count * sizeof *all);
        at += p->port_count;
    }
    n->o.host_ports(n->o.ctx, all, count);
    mem_free(all);
}

void hostports_init(struct node *n)
{
    loop_task_init(&n->ports, tell, n);
}

void hostports_done(struct node *n)
{
    loop_task_cancel(&n->ports);
}

void hostports_tell(struct node *n)
{
    loop_defer(n->loop, &n->ports);
}
