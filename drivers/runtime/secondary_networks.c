/*
 * Secondary networks of pods (macvlan, ipvlan): namespace access and address allocation. The pods'
 * records say which addresses are in use. See pod_network.h.
 */
#include <stdio.h>

#include "drivers/netif/netif.h"
#include "drivers/runtime/pod_network.h"

static const struct json *find(const struct sandbox *p, const char *name, struct err *err)
{
    const struct json *net = json_first(json_path(p->e->o.settings, "pods.networks"));
    while (net && !cstr_eq(json_path_cstr(net, "name"), name))
        net = net->next;
    for (const struct json *j = json_first(json_get(net, "namespaces")); j; j = j->next)
        if (cstr_eq(json_cstr(j), p->namespace) || cstr_eq(json_cstr(j), "*"))
            return net;
    err_set(err, E_FORBIDDEN, "pods.networks in this machine's keelson.yaml does not %s",
            net ? "open it to the pod's namespace" : "have it");
    return NULL;
}

static bool taken(const struct engine *e, const struct net_addr *a)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&e->pods, &it); map_iter_next(&e->pods, &it, NULL, &value);) {
        const struct sandbox *p = value;
        for (size_t i = 0; i < p->joined_count; i++)
            if (net_addr_same_ip(&p->joined[i], a))
                return true;
    }
    return false;
}

static struct net_addr after(struct net_addr a)
{
    for (int i = a.family == 6 ? 15 : 3; i >= 0 && ++a.ip[i] == 0;)
        i--;
    return a;
}

/* Neither the first nor the last of the subnet. */
static bool free_in(const struct engine *e, const struct net_prefix *subnet,
                    const struct net_addr *a)
{
    const struct net_addr first = net_prefix_base(subnet), next = after(*a);
    return !net_addr_same_ip(a, &first) && net_prefix_contains(subnet, &next) && !taken(e, a);
}

static int choose(const struct engine *e, const struct json *net, struct str selection,
                  struct net_prefix *ret_address, struct err *err)
{
    struct net_prefix subnet, range;
    if (net_prefix_parse(json_path_str(net, "subnet"), &subnet) < 0 ||
        net_prefix_parse(json_path_str(net, "pod_cidr"), &range) < 0)
        return err_set(err, E_SYNTAX, "its subnet or pod_cidr is invalid");
    struct net_addr a = net_prefix_base(&range);
    if (selection.n && net_addr_parse(selection, false, &a) < 0)
        a.family = 0;
    while (!selection.n && net_prefix_contains(&range, &a) && !free_in(e, &subnet, &a))
        a = after(a);
    if (!net_prefix_contains(&range, &a) || !free_in(e, &subnet, &a))
        return err_set(err, E_LIMIT, "%s is %s free address in %s",
                       selection.n ? selection.p : "there", selection.n ? "not a" : "no",
                       json_path_cstr(net, "pod_cidr"));
    *ret_address = (struct net_prefix){a, subnet.bits};
    return 0;
}

int pod_network_join(struct sandbox *p, int namespace_fd, const struct json *selections,
                     struct buf *summary, struct err *err)
{
    char link[32], text[NET_ADDR_TEXT];
    if (json_count(selections) > RUNTIME_MAX_ADDRS)
        return err_set(err, E_LIMIT, "a pod joins at most %d networks", RUNTIME_MAX_ADDRS);
    for (const struct json *j = json_first(selections); j; j = j->next) {
        const char *name = json_path_cstr(j, "name");
        const struct json *net = find(p, name, err);
        struct netif_child c = {.name = link,
                                .card = json_path_cstr(net, "interface"),
                                .ipvlan = cstr_eq(json_path_cstr(net, "type"), "ipvlan")};
        snprintf(link, sizeof link, "net%zu", p->joined_count + 1);
        int rc = net ? choose(p->e, net, json_path_str(j, "ip"), &c.address, err) : -E_FORBIDDEN;
        if (rc < 0 || (rc = netif_pod_join(namespace_fd, &c, err)) < 0)
            return err_wrap(err, rc, "network \"%.63s\"", name);
        p->joined[p->joined_count++] = c.address.addr;
        buf_printf(summary, "%s [%s/%u] from %s\n", link,
                   net_addr_format(&c.address.addr, false, text), c.address.bits, name);
    }
    return 0;
}
