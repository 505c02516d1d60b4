/* See hostports.h. */
#include "node/kubelet/network/hostports.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/sandbox.h"
#include "node/kubelet/status/events.h"
#include "lib/port/rules.h"

struct hostports {
    struct loop_task task;
};

struct pod_host_ports { /* exists while they are open */
    size_t count;
    struct rules_host_port at[];
};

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
        const struct json *ports = json_get(step_container(s, p->containers[i]), "ports");
        for (struct json *j = json_first(ports); j; j = j->next)
            for (size_t k = 0; k < network_addrs(p).count; k++) {
                if (!read_port(&network_addrs(p).at[k], j, &one))
                    continue;
                if (to)
                    to[count] = one;
                count++;
            }
    }
    return count;
}

void hostports_sync(struct step *s)
{
    struct pod *p = s->pod;
    bool open = sandbox_is_running(p) && !network_is_host(p) && p->state < POD_ENDED;
    if (open == (p->host_ports != NULL))
        return;
    network_sandbox_changed(p);
    if (!open) {
        hostports_forget(p);
        return;
    }
    size_t count = read_ports(s, NULL);
    if (!(p->host_ports = mem_zalloc(sizeof *p->host_ports + count * sizeof *p->host_ports->at))) {
        pod_retry_later(p);
        return;
    }
    p->host_ports->count = read_ports(s, p->host_ports->at);
    if (count)
        hostports_tell(p->node);
}

static size_t count_of(const struct pod *p)
{
    return p->host_ports ? p->host_ports->count : 0;
}

void hostports_pod_free(struct pod *p)
{
    mem_free(p->host_ports);
    p->host_ports = NULL;
}

void hostports_forget(struct pod *p)
{
    if (count_of(p))
        hostports_tell(p->node);
    hostports_pod_free(p);
}

static struct pod *pod_at(const struct node *n, const struct net_addr *pod)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        size_t i = 0;
        while (i < count_of(p) && !net_addr_same_ip(&p->host_ports->at[i].to, pod))
            i++;
        if (i < count_of(p))
            return p;
    }
    return NULL;
}

void node_host_port_rejected(void *node, const struct net_addr *pod, const char *message)
{
    struct pod *p = pod_at(node, pod);
    if (p)
        events_pod(p, NULL, "Warning", "FailedHostPort", "%s", message);
}

int64_t hostports_describe_pod(void *node, const struct net_addr *pod, char *name, size_t size)
{
    const struct pod *p = pod_at(node, pod);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (!p)
        return INT64_MAX;
    str_shorten_format(name, size, "pod %s/%s", p->namespace, p->name);
    return time_text_ms(json_path_str(pod_tree(p, &a), "metadata.creationTimestamp"), INT64_MAX);
}

/* ---- telling ---- */

static void tell(void *ctx)
{
    struct node *n = ctx;
    struct map_iter it;
    struct str key;
    void *value;
    size_t count = 0, at = 0;
    if (!node_recovered(n) || !n->o.host_ports)
        return;
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value))
        count += count_of(value);
    struct rules_host_port *all = mem_calloc(count + 1, sizeof *all);
    if (!all) {
        log_err("hostPorts: %s", err_text(-E_NOMEM));
        return;
    }
    map_iter_init(&n->pods, &it);
    while (map_iter_next(&n->pods, &it, &key, &value)) {
        const struct pod *p = value;
        if (count_of(p))
            memcpy(all + at, p->host_ports->at, count_of(p) * sizeof *all);
        at += count_of(p);
    }
    n->o.host_ports(n->o.ctx, all, count);
    mem_free(all);
}

int hostports_new(struct node *n, struct hostports **ret_hostports)
{
    struct hostports *h = mem_zalloc(sizeof *h);
    if (!h)
        return -E_NOMEM;
    loop_task_init(&h->task, tell, n);
    *ret_hostports = h;
    return 0;
}

void hostports_free(struct hostports *h)
{
    if (h)
        loop_task_cancel(&h->task);
    mem_free(h);
}

void hostports_tell(struct node *n)
{
    loop_defer(n->loop, &n->hostports->task);
}
