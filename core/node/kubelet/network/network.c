/* See network.h. */
#include "node/kubelet/network/network.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/disable.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/ipam.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/policy/policies.h"
#include "node/kubelet/network/routes.h"
#include "node/kubelet/status/cloud.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/register.h"
#include "lib/port/net_prefix.h"

enum { RETRY_MS = 1000, STATUS_MS = 10 * 1000, REPORT_APART_MS = 60 * 1000 };

struct network {
    struct node *node;
    struct cache_listener *listener;
    struct net_prefix range[2]; /* IPv4, IPv6; family 0: not given */
    struct ipam *ipam[2];       /* NULL: no range */
    int family;                 /* that the runtime is asked for next */
    bool runtime, asking, again, up;
    bool by_plugins, served;
    int64_t warn_due_ms; /* of the next event about the node's support for plugins */
    char failure[640]; /* as the condition says it; "": none */
    bool told; /* the event NodeReady */
    struct loop_timer retry;
    bool restoring;         /* the bridge, after another program has changed it */
    int64_t quiet_until_ms; /* such changes are not reported */
    char *firewall_problem;
    struct loop_task publish; /* the namespaces of the addresses */
};

struct pod_network {
    bool host;
    struct net_addr addrs[RUNTIME_MAX_ADDRS];
    size_t addr_count;
};

static void ask(struct network *w);
static void reserve_addrs(struct network *w, struct pod *p);

static void serve(struct network *w)
{
    const struct node_options *o = &w->node->o;
    w->served = true;
    for (int i = 0; i < 2 && w->ipam[i] && o->network_made; i++)
        o->network_made(o->ctx, &w->range[i]);
}

static void failed(struct network *w, const char *why)
{
    char text[sizeof w->failure];
    str_shorten_format(text, sizeof text, "container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady message:%s", why);
    w->up = false;
    if (cstr_eq(text, w->failure))
        return;
    memcpy(w->failure, text, sizeof text);
    log_err("pod network: %s", why);
    registration_refresh(w->node->registration);
}

/* The pod runs on: a plug-in's doubt is no reason to end what may well work. */
static void tell_failed_checks(struct network *w, struct str lines)
{
    enum { WARN_AGAIN_MS = 10 * 60 * 1000 };
    struct node *n = w->node;
    struct pod *p;
    for (struct str line, uid; str_split(&lines, '\n', &line);) {
        if (!str_split(&line, ' ', &uid) || !line.n)
            continue;
        if ((p = map_get(&n->pods, uid))) {
            events_pod(p, NULL, "Warning", "FailedNetworkCheck", STR_FMT "; delete the pod to recreate its network",
                       STR_ARG(line));
        } else if (str_is(uid, RUNTIME_NODE_WARNING) && loop_now_ms(n->loop) >= w->warn_due_ms) {
            events_node(n, "Warning", "FailedNetworkCheck", STR_FMT, STR_ARG(line));
            w->warn_due_ms = loop_now_ms(n->loop) + WARN_AGAIN_MS;
        }
    }
}

static void done(void *ctx, const struct runtime_result *r)
{
    struct network *w = ctx;
    struct node *n = w->node;
    w->asking = false;
    if (r->rc == 0 && w->by_plugins)
        tell_failed_checks(w, str_of(r->message));
    if (w->again) {
        w->again = false;
        w->family = 0;
        ask(w);
        return;
    }
    if (r->rc < 0) {
        if (w->by_plugins && !w->served)
            serve(w); /* their agents are pods that reach the API by its Service */
        failed(w, r->message);
        loop_timer_set(n->loop, &w->retry, RETRY_MS);
        return;
    }
    if ((w->family = w->family == 0 && w->ipam[1])) {
        ask(w);
        return;
    }
    if (w->by_plugins)
        loop_timer_set(n->loop, &w->retry, STATUS_MS);
    if (w->restoring) /* the bridge has an address of the tunnels */
        routes_restore(n->routes);
    w->restoring = false;
    if (w->up)
        return;
    w->up = true;
    w->failure[0] = 0;
    serve(w);
    if (!w->told)
        events_node(n, "Normal", "NodeReady", "Node %s status is now: NodeReady", n->o.node_name);
    w->told = true;
    policies_start(n->policies);
    routes_start(n->routes);
    registration_refresh(n->registration);
    node_pods_wake(n);
}

static void ask(struct network *w)
{
    struct runtime *rt = w->node->runtime;
    if (!w->runtime || !w->ipam[0])
        return;
    if (w->asking) {
        w->again = true;
        return;
    }
    w->asking = true;
    struct runtime_network net = {
        .pods = w->range[w->family], .cluster = w->family ? w->node->o.pod_range6 : w->node->o.pod_range,
        .dns = w->node->o.cluster_dns,
        .dns_disabled = disable_has(json_get(w->node->o.settings, DISABLE_KEY), PART_DNS)};
    rt->ops->network_setup(rt->self, &net, done, w);
}

static void on_retry(void *ctx)
{
    ask(ctx);
}

/* ---- other programs on the host ---- */

void network_changed(void *node, unsigned parts)
{
    struct node *n = node;
    struct network *w = n->network;
    if (loop_now_ms(n->loop) >= w->quiet_until_ms) {
        w->quiet_until_ms = loop_now_ms(n->loop) + REPORT_APART_MS;
        log_warn("another program has changed the pod network's rules or links: restoring them");
        events_node(n, "Warning", "PodNetworkChanged",
                    "Another program, such as a firewall, has changed the pod network's rules or links; restoring them");
    }
    if (parts & RUNTIME_NETWORK_POLICIES)
        policies_restore(n->policies);
    if (parts & RUNTIME_NETWORK_SERVICES && n->o.rules_changed)
        n->o.rules_changed(n->o.ctx);
    if (parts & RUNTIME_NETWORK_ROUTES)
        routes_restore(n->routes);
    if (parts & RUNTIME_NETWORK_BRIDGE) {
        w->restoring = true;
        w->family = 0;
        ask(w);
    }
}

void network_firewall_checked(void *node, const char *problem)
{
    struct node *n = node;
    struct network *w = n->network;
    if (cstr_eq(w->firewall_problem, problem))
        return;
    node_text_set(&w->firewall_problem, problem);
    if (problem[0]) {
        log_err("%s", problem);
        events_node(n, "Warning", "HostFirewallBlocksPods", "%s", problem);
    }
    registration_refresh(n->registration);
}

const char *network_firewall_problem(const struct network *w)
{
    return w->firewall_problem;
}

/* ---- the range ---- */

static void take_all(struct network *w)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&w->node->pods, &it);
    while (map_iter_next(&w->node->pods, &it, &key, &value))
        reserve_addrs(w, value);
}

static bool set_range(struct network *w, struct str text)
{
    struct net_prefix range = {0};
    struct ipam *ipam;
    int rc = net_prefix_parse(text, &range);
    const int i = range.addr.family == 6;
    range.addr = net_prefix_base(&range);
    if (i && !net_prefix_contains(&w->node->o.pod_range6, &range.addr)) {
        if (!w->told)
            log_warn("pods get no addresses of " STR_FMT ": pods.cluster_cidr_ipv6 of this machine's keelson.yaml lacks it",
                     STR_ARG(text));
        return false;
    }
    if (rc == 0 && w->ipam[i] && range.bits == w->range[i].bits && net_addr_same_ip(&range.addr, &w->range[i].addr))
        return false;
    if (rc == 0)
        rc = ipam_new(&range.addr, range.bits, &ipam);
    if (rc < 0) {
        log_err("the node's podCIDR " STR_FMT ": %s", STR_ARG(text), err_text(rc));
        return false;
    }
    if (w->ipam[i])
        log_warn("the node's podCIDR has changed to " STR_FMT, STR_ARG(text));
    else
        log_info("pods get addresses of " STR_FMT, STR_ARG(text));
    ipam_free(w->ipam[i]);
    w->ipam[i] = ipam;
    w->range[i] = range;
    return true;
}

static void self_changed(void *ctx, struct object *old, struct object *new)
{
    struct network *w = ctx;
    struct arena a CLEANUP_ARENA = {0};
    (void)old;
    if (!new)
        return; /* registered anew in a moment: its pods stay where they are until then */
    arena_init(&a, LIMIT_REQUEST_ARENA);
    bool changed = false;
    const struct json *cidrs = json_path(object_read(new, &a), "spec.podCIDRs");
    if (w->ipam[1] && json_count(cidrs) == 1 && !strchr(json_cstr(json_first(cidrs)), ':')) {
        log_warn("the node no longer has an IPv6 podCIDR");
        ipam_free(w->ipam[1]);
        w->ipam[1] = NULL;
        w->range[1] = (struct net_prefix){0};
        changed = true;
    }
    for (const struct json *j = json_first(cidrs); j; j = j->next)
        changed |= set_range(w, json_str(j));
    if (!changed)
        return;
    w->up = false;
    w->family = 0;
    take_all(w);
    ask(w);
}

/* ---- life ---- */

static void publish_namespaces(void *node)
{
    const struct node *n = node;
    CLEANUP_BUF struct buf table;
    char text[NET_ADDR_TEXT];
    struct map_iter it;
    void *value;
    buf_init(&table, LIMIT_BODY_BYTES);
    if (!n->o.pod_namespaces)
        return;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        for (size_t i = 0; p->state < POD_ENDED && !network_is_host(p) && i < p->network->addr_count; i++)
            buf_printf(&table, "\n%s %s", net_addr_format(&p->network->addrs[i], false, text), p->namespace);
    }
    n->o.pod_namespaces(n->o.ctx, buf_str(&table));
}

void network_sandbox_changed(struct pod *p)
{
    loop_defer(p->node->loop, &p->node->network->publish);
}

int network_new(struct node *n, struct network **ret_network)
{
    static const struct cache_handlers handlers = {self_changed, NULL};
    struct network *w = mem_zalloc(sizeof *w);
    if (!w)
        return -E_NOMEM;
    w->node = n;
    w->by_plugins = json_path_bool(n->o.settings, "network.cni", false);
    loop_timer_init(&w->retry, on_retry, w);
    loop_task_init(&w->publish, publish_namespaces, n);
    int rc = cache_listen(n->self, &handlers, w, &w->listener);
    if (rc < 0) {
        mem_free(w);
        return rc;
    }
    *ret_network = w;
    return 0;
}

void network_free(struct network *w)
{
    if (!w)
        return;
    loop_timer_cancel(w->node->loop, &w->retry);
    loop_task_cancel(&w->publish);
    cache_unlisten(w->listener);
    ipam_free(w->ipam[0]);
    ipam_free(w->ipam[1]);
    mem_free(w->firewall_problem);
    mem_free(w);
}

void network_start(struct network *w)
{
    w->runtime = true;
    w->family = 0;
    w->asking = w->again = false; /* a former runtime answers no more */
    ask(w);
}

void network_lost(struct network *w)
{
    w->runtime = w->up = false;
    routes_stop(w->node->routes);
    loop_timer_cancel(w->node->loop, &w->retry);
}

bool network_by_plugins(const struct network *w)
{
    return w->by_plugins;
}

bool network_up(const struct network *w)
{
    return w->up;
}

const char *network_waits_for(const struct network *w)
{
    if (w->failure[0])
        return w->failure;
    return w->ipam[0] ? "container runtime network not ready: NetworkReady=false reason:NetworkNotSetUp "
                     "message:the node's bridge is being created"
                   : "container runtime network not ready: NetworkReady=false "
                     "reason:NetworkPluginNotReady message:the node has no podCIDR yet";
}

const struct net_prefix *network_range(const struct network *w)
{
    return w->ipam[0] ? w->range : NULL;
}

void network_spare_addrs(struct network *w, struct net_addr ret_addrs[2])
{
    ret_addrs[0] = ret_addrs[1] = (struct net_addr){0};
    for (int i = 0; i < 2 && w->ipam[i]; i++)
        if (ipam_spare(w->ipam[i], &ret_addrs[i]) < 0) {
            ret_addrs[0].family = 0;
            return;
        }
}

/* ---- pods and their addresses ---- */

int network_pod_new(struct pod *p, const struct json *spec)
{
    if (!(p->network = mem_zalloc(sizeof *p->network)))
        return -E_NOMEM;
    p->network->host = json_path_bool(spec, "hostNetwork", false);
    return 0;
}

void network_pod_free(struct pod *p)
{
    mem_free(p->network);
}

bool network_is_host(const struct pod *p)
{
    return p->network->host;
}

struct pod_addrs network_addrs(const struct pod *p)
{
    return (struct pod_addrs){p->network->addrs, p->network->addr_count};
}

struct pod_addrs network_pod_ips(const struct pod *p)
{
    return p->network->host ? cloud_host_ips(p->node) : network_addrs(p);
}

int network_give(struct network *w, struct pod *p)
{
    if (w->by_plugins)
        p->network->addr_count = 0; /* those of its former sandbox */
    if (p->network->addr_count > 0 || w->by_plugins)
        return 0;
    if (!w->up)
        return -E_AGAIN;
    int rc = 0;
    for (int i = 0; i < 2 && w->ipam[i] && (rc = ipam_give(w->ipam[i], p->uid, &p->network->addrs[i])) == 0; i++)
        p->network->addr_count++;
    if (rc < 0)
        network_release(p);
    return rc;
}

static void reserve_addrs(struct network *w, struct pod *p)
{
    for (int i = 0; i < 2 && w->ipam[i]; i++)
        ipam_take(w->ipam[i], p->network->addrs, p->network->addr_count, p->uid);
}

void network_adopt(struct pod *p, const struct net_addr *addrs, size_t count)
{
    if (!count && node_is_offline(p->node))
        return; /* it keeps those of network_recall */
    p->network->addr_count = count < RUNTIME_MAX_ADDRS ? count : RUNTIME_MAX_ADDRS;
    memcpy(p->network->addrs, addrs, p->network->addr_count * sizeof *addrs);
    reserve_addrs(p->node->network, p);
}

void network_recall(struct pod *p, const struct json *tree)
{
    struct net_addr addrs[RUNTIME_MAX_ADDRS];
    struct str phase = json_path_str(tree, "status.phase");
    size_t count = 0;
    if (p->network->host || str_is(phase, "Succeeded") || str_is(phase, "Failed"))
        return;
    for (const struct json *j = json_first(json_path(tree, "status.podIPs")); j && count < RUNTIME_MAX_ADDRS; j = j->next)
        count += net_addr_parse(json_path_str(j, "ip"), false, &addrs[count]) == 0;
    network_adopt(p, addrs, count);
}

void network_release(struct pod *p)
{
    struct network *w = p->node->network;
    for (int i = 0; i < 2 && w->ipam[i]; i++)
        ipam_return(w->ipam[i], p->network->addrs, p->network->addr_count, p->uid);
    p->network->addr_count = 0;
}

bool network_is_outdated(const struct pod *p)
{
    const struct network *w = p->node->network;
    for (size_t i = 0; w->ipam[0] && !w->by_plugins && i < p->network->addr_count; i++) {
        const struct net_addr *addr = &p->network->addrs[i];
        const bool six = addr->family == 6;
        if (six && !p->node->o.pod_range6.addr.family)
            continue; /* turning IPv6 off restarts no pod */
        if (!net_prefix_contains(&w->range[six], addr))
            return true;
    }
    return false;
}

void network_attached(struct pod *p, const char *answer)
{
    struct net_addr a;
    for (struct str rest = str_of(answer), line; str_split(&rest, '\n', &line) && line.n;)
        if (net_addr_parse(line, false, &a) < 0)
            events_pod(p, NULL, "Normal", "AddedInterface", "Add " STR_FMT, STR_ARG(line));
        else if (p->network->addr_count < RUNTIME_MAX_ADDRS)
            p->network->addrs[p->network->addr_count++] = a;
}

bool network_first_of_family(const struct net_addr *addrs, size_t at)
{
    for (size_t i = 0; i < at; i++)
        if (addrs[i].family == addrs[at].family)
            return false;
    return true;
}
