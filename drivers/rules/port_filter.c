/* See port_filter.h. The chain "input" selects by port one of the chains that check the source. */
#include "drivers/rules/port_filter.h"

#include <unistd.h>

#include "drivers/rules/match.h"
#include "drivers/rules/tables.h"
#include "drivers/rules/tunnel_filter.h"
#include "kernel-glue/netlink/netlink.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"

enum { PROTOCOL_IPIP = 4, PROTOCOL_IPV6 = 41, PROTOCOL_GRE = 47 };
enum { PORT_AT = 2, UDP_HEADER_BYTES = 8, GRE_FIELD_BYTES = 4, GRE_HEADER_MAX_BYTES = 16 };
enum { AFTER_IPVS = 110 }; /* which takes Services' packets out of the same hook */

struct table {
    struct nft n;
    const struct family *f;
    const struct port_filter *filter;
};

static void end_with_goto(struct table *t, const char *chain)
{
    nft_goto(&t->n, chain);
    nft_rule_end(&t->n);
}

static void accept_source(struct table *t, const char *chain, const struct net_prefix *source)
{
    if (source->addr.family != t->f->number)
        return;
    nft_rule(&t->n, chain);
    match_prefix(&t->n, t->f, t->f->source, source, true);
    nft_accept(&t->n);
    nft_rule_end(&t->n);
}

/* A chain that accepts the CIDRs of the key with its name. next NULL: it drops the rest. */
static void put_sources(struct table *t, const char *chain, const char *next)
{
    struct net_prefix source;
    nft_chain(&t->n, chain);
    for (const struct json *s = json_first(json_get(t->filter->sources, chain)); s; s = s->next)
        if (net_prefix_parse(json_str(s), &source) == 0)
            accept_source(t, chain, &source);
    if (next)
        match_all_jump(&t->n, chain, next);
    else
        match_all_drop(&t->n, chain);
}

static void begin_input_rule(struct table *t, uint8_t protocol, uint16_t port)
{
    const uint8_t port_bytes[] = {(uint8_t)(port >> 8), (uint8_t)port};
    nft_rule(&t->n, "input");
    nft_load_l4proto(&t->n, REG_KEY);
    nft_compare(&t->n, REG_KEY, true, &protocol, sizeof protocol);
    if (!port)
        return;
    nft_load_transport(&t->n, REG_KEY, PORT_AT, sizeof port_bytes);
    nft_compare(&t->n, REG_KEY, true, port_bytes, sizeof port_bytes);
}

static void put_port(struct table *t, uint8_t protocol, uint16_t port, const char *chain)
{
    if (!port)
        return;
    begin_input_rule(t, protocol, port);
    end_with_goto(t, chain);
}

/* On other addresses, the port may be another program's. A socket at [::] also gets IPv4. */
static void put_listener(struct table *t, const struct net_addr *at, const char *chain)
{
    const bool wildcard = net_addr_same_ip(at, &(struct net_addr){.family = at->family});
    if (!at->port || (at->family != t->f->number && !(wildcard && at->family == 6)))
        return;
    begin_input_rule(t, RULES_TCP, at->port);
    if (!wildcard)
        match_prefix(&t->n, t->f, t->f->destination, &(struct net_prefix){*at, 8 * t->f->n}, true);
    end_with_goto(t, chain);
}

/* A chain of its own, because nft 1.0 crashes when it reads a rule that has both IPIP's protocol
 * and a field of the transport header. */
static void put_tunnel_chain(struct table *t, const char *chain, uint8_t protocol, uint16_t port)
{
    nft_chain(&t->n, chain);
    begin_input_rule(t, protocol, port);
    end_with_goto(t, chain);
}

/* Packets that carry one for a pod, after header_bytes. The host's own tunnels carry others, and
 * tunnel_filter.h drops those if they come out of ours. */
static void put_encapsulated(struct table *t, const char *chain, int family, uint32_t header_bytes)
{
    const struct family *inner = &match_families[family];
    const struct net_prefix *pods = &t->filter->pods[family];
    if (!pods->addr.family)
        return;
    nft_rule(&t->n, chain);
    match_inner_prefix(&t->n, inner, header_bytes + inner->destination, pods);
    end_with_goto(t, "nodes");
}

/* An annotation can select any type at any time. WireGuard ignores unknown senders by itself. */
static void put_tunnels(struct table *t)
{
    nft_rule(&t->n, "input");
    tunnel_filter_match_vxlan(&t->n);
    end_with_goto(t, "nodes");
    put_tunnel_chain(t, "tunnel-udp", RULES_UDP, t->filter->udp_tunnel_port);
    put_tunnel_chain(t, "tunnel-ipip", PROTOCOL_IPIP, 0);
    put_tunnel_chain(t, "tunnel-sit", PROTOCOL_IPV6, 0);
    put_tunnel_chain(t, "tunnel-gre", PROTOCOL_GRE, 0);
    for (int family = 0; family < MATCH_FAMILIES; family++) {
        put_encapsulated(t, "tunnel-udp", family, UDP_HEADER_BYTES);
        put_encapsulated(t, family ? "tunnel-sit" : "tunnel-ipip", family, 0);
        for (uint32_t n = GRE_FIELD_BYTES; n <= GRE_HEADER_MAX_BYTES; n += GRE_FIELD_BYTES)
            put_encapsulated(t, "tunnel-gre", family, n);
    }
}

static void begin_input(struct table *t)
{
    static const uint32_t loopback_index = 1;
    nft_base_chain(&t->n, "input", "filter", NFT_HOOK_INPUT, AFTER_IPVS);
    nft_rule(&t->n, "input");
    nft_load_input(&t->n, REG_KEY);
    nft_compare(&t->n, REG_KEY, true, &loopback_index, sizeof loopback_index);
    nft_accept(&t->n);
    nft_rule_end(&t->n);
}

static void put_input(struct table *t)
{
    const struct port_filter *filter = t->filter;
    begin_input(t);
    put_listener(t, &filter->api, "api");
    put_listener(t, &filter->peers, "nodes");
    put_listener(t, &filter->kubelet, "monitoring");
    if (!json_absent(json_get(filter->sources, "rescue")))
        put_listener(t, &filter->rescue, "rescue");
    put_port(t, RULES_TCP, filter->health_port, "monitoring");
    put_port(t, RULES_TCP, filter->ingress_metrics_port, "monitoring");
    put_port(t, RULES_TCP, filter->dns_port, "pods");
    put_port(t, RULES_UDP, filter->dns_port, "pods");
    if (filter->udp_tunnel_port && t->f->number == 4)
        put_tunnels(t);
}

static int add_table(const struct port_filter *filter, int family, const char *name, int fd,
                     struct err *err)
{
    struct table t = {.f = &match_families[family], .filter = filter};
    nft_begin(&t.n, t.f->number, name);
    nft_table_owned(&t.n);
    put_sources(&t, "nodes", NULL);
    nft_chain(&t.n, "pods");
    accept_source(&t, "pods", &filter->pods[family]);
    match_all_jump(&t.n, "pods", "nodes");
    put_sources(&t, "api", "pods");
    put_sources(&t, "monitoring", "pods");
    put_sources(&t, "rescue", "nodes");
    put_input(&t);
    const int rc = nft_commit_on(&t.n, fd, err);
    nft_done(&t.n);
    return rc;
}

bool port_filter_has_persistent(void)
{
    return nft_chain_exists(4, RULES_FIREWALL_TUNNEL_TABLE, NULL);
}

int port_filter_set_persistent(const struct port_filter *filter, struct err *err)
{
    struct table t = {.f = &match_families[0], .filter = filter};
    nft_begin(&t.n, t.f->number, RULES_FIREWALL_TUNNEL_TABLE);
    nft_table_clear(&t.n, filter->udp_tunnel_port != 0);
    if (filter->udp_tunnel_port) {
        put_sources(&t, "nodes", NULL);
        begin_input(&t);
        put_tunnels(&t);
    }
    const int rc = nft_commit(&t.n, err);
    nft_done(&t.n);
    return rc;
}

int port_filter_open(const struct port_filter *filter, int *ret_fd, struct err *err)
{
    char name[NFT_NAME_BYTES], id[37];
    crypto_uuid(id);
    STR_MUST_FORMAT(name, sizeof name, RULES_FIREWALL_TABLE_PREFIX "%.8s", id);
    int fd, rc = netlink_open_own(NETLINK_NETFILTER_FAMILY, &fd, err);
    if (rc < 0)
        return rc;
    rc = add_table(filter, 0, name, fd, err);
    if (rc == 0 && (rc = add_table(filter, 1, name, fd, err)) < 0 &&
        !file_exists(FILE_HERE, "/proc/sys/net/ipv6"))
        rc = 0; /* a kernel without IPv6 */
    if (rc < 0)
        close(fd);
    else
        *ret_fd = fd;
    return rc;
}
