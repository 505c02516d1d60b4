/* See api_access.h. */
#include "drivers/runtime/api_access.h"

#include <unistd.h>

#include "drivers/netif/netif.h"
#include "drivers/runtime/pod_network.h"
#include "kernel-glue/boot/filtered_listener.h"
#include "kernel-glue/netlink/links.h"
#include "lib/base/log.h"

#define REMEDY "To accept all connections, set --listen 0.0.0.0:%u"

static bool find_host_link(struct sandbox *p)
{
    struct err err = {0};
    const int ns = p->host_link.index ? -1 : pod_network_hold(p);
    if (ns < 0)
        return p->host_link.index > 0;
    const int rc = link_peer_find(ns, "eth0", &p->host_link, &err);
    close(ns);
    if (rc < 0)
        log_warn("pod %s/%s cannot reach the API: %s. " REMEDY, p->namespace, p->name, err.text,
                 p->e->o.api_listen->port);
    if (rc == -E_UNSUPPORTED)
        p->host_link.index = -1;
    return rc == 0;
}

static size_t list_clients(struct engine *e, struct filtered_client *clients)
{
    struct map_iter it;
    void *value;
    size_t count = 0;
    clients[count++].link = link_index(NETIF_BRIDGE);
    if (!json_path_bool(e->o.settings, "network.cni", false))
        return count;
    for (map_iter_init(&e->pods, &it); map_iter_next(&e->pods, &it, NULL, &value);) {
        struct sandbox *p = value;
        if (!p->shim_pid || p->adding || !p->addr_count || p->addrs[0].family != 4 ||
            !find_host_link(p))
            continue;
        struct filtered_client *client = &clients[count++];
        client->link = p->host_link.master ? p->host_link.master : p->host_link.index;
        if (p->host_link.master)
            client->source = p->addrs[0];
    }
    return count;
}

void api_access_update(struct engine *e)
{
    const struct net_addr *at = e->o.api_listen;
    struct err err = {0};
    if (!at)
        return;
    CLEANUP_FREE struct filtered_client *clients = mem_calloc(e->pods.count + 1, sizeof *clients);
    if (!clients ||
        filtered_listener_admit(e->o.api_fd, at, clients, list_clients(e, clients), &err) < 0)
        log_err("new pods cannot reach the API: %s. " REMEDY, clients ? err.text : "out of memory",
                at->port);
}

void api_access_revoke(struct sandbox *p)
{
    const bool admitted = p->host_link.index > 0;
    p->host_link.index = -1;
    if (admitted)
        api_access_update(p->e);
}
