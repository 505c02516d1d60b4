/* See host_dns.h. */
#include "machine/config/host_dns.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

void host_dns_add_server(struct machine_net *net, const struct net_addr *addr)
{
    for (size_t i = 0; i < net->resolver_count; i++)
        if (net_addr_same_ip(&net->resolvers[i], addr))
            return;
    if (net->resolver_count < MACHINE_MAX_RESOLVERS)
        net->resolvers[net->resolver_count++] = *addr;
}

void host_dns_add_domain(struct machine_net *net, struct str domain)
{
    struct str rest = str_of(net->search), known;
    size_t used = rest.n;
    while (str_split(&rest, ' ', &known))
        if (str_eq(known, domain))
            return;
    if (domain.n && !str_append(net->search, sizeof net->search, "%s" STR_FMT, used ? " " : "",
                                STR_ARG(domain))) {
        net->search[used] = 0;
        log_warn("the search domain " STR_FMT " is left out: the list is full", STR_ARG(domain));
    }
}

void host_dns_add_configured(struct machine_net *net, const struct json *network)
{
    struct net_addr addr;
    for (const struct json *e = json_first(json_get(network, "dns")); e; e = e->next)
        if (net_addr_parse(json_str(e), false, &addr) == 0)
            host_dns_add_server(net, &addr);
    for (const struct json *e = json_first(json_get(network, "search")); e; e = e->next)
        host_dns_add_domain(net, json_str(e));
}
