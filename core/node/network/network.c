/* See network.h. */
#include "node/network/network.h"

#include "base/limits.h"
#include "base/log.h"
#include "node/network/ipam.h"
#include "node/policy/policies.h"
#include "node/network/routes.h"
#include "node/status/events.h"
#include "node/status/register.h"
#include "port/net_prefix.h"

enum { RETRY_MS = 1000 };

struct network {
    struct node *node;
    struct cache_listener *listener;
    struct net_prefix range; /* family 0: not given yet */
    struct ipam *ipam;       /* NULL: no range */
    bool runtime, asking, again, up;
    bool told; /* the event NodeReady */
    struct loop_timer retry;
};

static void ask(struct network *w);

static void done(void *ctx, const struct runtime_result *r)
{
    struct network *w = ctx;
    struct node *n = w->node;
    w->asking = false;
    if (w->again) {
        w->again = false;
        ask(w);
        return;
    }
    if (r->rc < 0) {
        log_err("pod network: %s", r->message);
        loop_timer_set(n->loop, &w->retry, RETRY_MS);
        return;
    }
    w->up = true;
    if (n->o.network_made)
        n->o.network_made(n->o.ctx, &w->range);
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
    if (!w->runtime || !w->ipam)
        return;
    if (w->asking) {
        w->again = true;
        return;
    }
    w->asking = true;
    struct runtime_network net = {
        .pods = w->range, .cluster = w->node->o.pod_range, .dns = w->node->o.cluster_dns};
    rt->ops->network_setup(rt->self, &net, done, w);
}

static void on_retry(void *ctx)
{
    ask(ctx);
}

/* ---- the range ---- */

static void take_all(struct network *w)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&w->node->pods, &it);
    while (map_iter_next(&w->node->pods, &it, &key, &value))
        network_take(w, value);
}

/* Pods that hold addresses of a former range keep them as long as they run. */
static void set_range(struct network *w, struct str text)
{
    struct net_prefix range;
    struct ipam *ipam;
    int rc = net_prefix_parse(text, &range);
    if (rc == 0 && w->ipam && range.bits == w->range.bits && net_addr_same_ip(&range.addr, &w->range.addr))
        return;
    if (rc == 0)
        rc = ipam_new(&range.addr, range.bits, &ipam);
    if (rc < 0) {
        log_err("the node's podCIDR " STR_FMT ": %s", STR_ARG(text), err_text(rc));
        return;
    }
    if (w->ipam)
        log_warn("the node's podCIDR has changed to " STR_FMT, STR_ARG(text));
    else
        log_info("pods get addresses of " STR_FMT, STR_ARG(text));
    ipam_free(w->ipam);
    w->ipam = ipam;
    w->range = range;
    w->range.addr = net_prefix_base(&range);
    w->up = false;
    take_all(w);
    ask(w);
}

static void self_changed(void *ctx, struct object *old, struct object *new)
{
    struct network *w = ctx;
    struct arena a CLEANUP_ARENA = {0};
    (void)old;
    if (!new)
        return; /* registered anew in a moment: its pods stay where they are until then */
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct str range = json_path_str(object_json(new, &a), "spec.podCIDR");
    if (range.n)
        set_range(w, range);
}

/* ---- life ---- */

int network_new(struct node *n, struct network **ret_network)
{
    static const struct cache_handlers handlers = {self_changed, NULL};
    struct network *w = mem_zalloc(sizeof *w);
    if (!w)
        return -E_NOMEM;
    w->node = n;
    loop_timer_init(&w->retry, on_retry, w);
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
    cache_unlisten(w->listener);
    ipam_free(w->ipam);
    mem_free(w);
}

void network_start(struct network *w)
{
    w->runtime = true;
    w->asking = w->again = false; /* a former runtime answers no more */
    ask(w);
}

void network_lost(struct network *w)
{
    w->runtime = w->up = false;
    routes_stop(w->node->routes);
    loop_timer_cancel(w->node->loop, &w->retry);
}

bool network_up(const struct network *w)
{
    return w->up;
}

const char *network_waits_for(const struct network *w)
{
    return w->ipam ? "container runtime network not ready: NetworkReady=false reason:NetworkNotSetUp "
                     "message:the node's bridge is being made"
                   : "container runtime network not ready: NetworkReady=false "
                     "reason:NetworkPluginNotReady message:the node has no podCIDR yet";
}

const struct net_prefix *network_range(const struct network *w)
{
    return w->ipam ? &w->range : NULL;
}

/* ---- addresses ---- */

int network_give(struct network *w, struct pod *p)
{
    if (p->addr_count > 0)
        return 0;
    if (!w->up)
        return -E_AGAIN;
    int rc = ipam_give(w->ipam, p->uid, &p->addrs[0]);
    if (rc == 0)
        p->addr_count = 1;
    return rc;
}

void network_take(struct network *w, struct pod *p)
{
    if (w->ipam)
        ipam_take(w->ipam, p->addrs, p->addr_count, p->uid);
}

void network_return(struct network *w, struct pod *p)
{
    if (w->ipam)
        ipam_return(w->ipam, p->addrs, p->addr_count, p->uid);
}
