/* See dns_port.h. */
#include "drivers/rules/dns_port.h"

#include "drivers/rules/match.h"
#include "drivers/rules/tables.h"
#include "lib/port/dns_socket.h"

#define INPUT  "dns-input"
#define OUTPUT "dns-output"
enum { DNS_PORT = 53 };
enum { SOURCE_PORT_AT = 0, DESTINATION_PORT_AT = 2, UDP_CHECKSUM_AT = 6, TCP_CHECKSUM_AT = 16 };
enum { AFTER_FILTERS = 1000, BEFORE_RAW = -310, BEFORE_SERVICES = -110 };

struct endpoint {
    const struct net_addr *addr;
    uint16_t port;
    bool source; /* of the packet; otherwise its destination */
};

static void match_address(struct nft *n, const struct endpoint *e)
{
    const struct family *f = &match_families[e->addr->family == 6];
    nft_load_network(n, REG_KEY, e->source ? f->source : f->destination, f->n);
    nft_compare(n, REG_KEY, true, e->addr->ip, f->n);
}

static void match_port(struct nft *n, const struct endpoint *e, enum rules_protocol protocol)
{
    const uint8_t port[] = {(uint8_t)(e->port >> 8), (uint8_t)e->port};
    match_protocol(n, protocol);
    nft_load_transport(n, REG_KEY, e->source ? SOURCE_PORT_AT : DESTINATION_PORT_AT, sizeof port);
    nft_compare(n, REG_KEY, true, port, sizeof port);
}

static void load_port(struct nft *n, int reg, uint16_t number)
{
    const uint8_t port[] = {(uint8_t)(number >> 8), (uint8_t)number};
    nft_constant(n, reg, port, sizeof port);
}

/* Every packet of the host passes `base`, so that has one comparison, and `chain` has the rest. */
static void put_rewrites(struct nft *n, const char *base, const char *chain,
                         const struct endpoint *from, uint16_t to)
{
    static const struct {
        enum rules_protocol protocol;
        uint32_t checksum_at; /* 0: a datagram without a checksum, which must stay so */
    } kinds[] = {{RULES_UDP, 0}, {RULES_UDP, UDP_CHECKSUM_AT}, {RULES_TCP, TCP_CHECKSUM_AT}};
    static const uint8_t none[2];
    nft_chain(n, chain);
    nft_rule(n, base);
    match_address(n, from);
    nft_goto(n, chain);
    nft_rule_end(n);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        nft_rule(n, chain);
        match_port(n, from, kinds[i].protocol);
        if (!kinds[i].checksum_at) {
            nft_load_transport(n, REG_KEY, UDP_CHECKSUM_AT, sizeof none);
            nft_compare(n, REG_KEY, true, none, sizeof none);
        }
        load_port(n, REG_KEY, to);
        nft_set_transport(n, REG_KEY, from->source ? SOURCE_PORT_AT : DESTINATION_PORT_AT,
                          sizeof to, kinds[i].checksum_at);
        nft_rule_end(n);
    }
}

static void put_stateless(struct nft *n, const struct net_addr *dns)
{
    nft_base_chain(n, INPUT, "filter", NFT_HOOK_INPUT, AFTER_FILTERS);
    put_rewrites(n, INPUT, "dns-queries", &(struct endpoint){dns, DNS_PORT, false},
                 CLUSTER_DNS_SOCKET_PORT);
    nft_base_chain(n, OUTPUT, "filter", NFT_HOOK_OUTPUT, BEFORE_RAW);
    put_rewrites(n, OUTPUT, "dns-responses", &(struct endpoint){dns, CLUSTER_DNS_SOCKET_PORT, true},
                 DNS_PORT);
}

static bool stateless_is_allowed(const struct net_addr *dns)
{
    struct nft n;
    nft_begin(&n, dns->family, RULES_TABLE "-probe");
    nft_table(&n);
    put_stateless(&n, dns);
    const int rc = nft_check(&n, &(struct err){0});
    nft_done(&n);
    return rc == 0;
}

/* Queries leave a NAT chain: unchanged, or for the server's sockets. */
static void put_verdicts(struct nft *n, const char *chain, const struct net_addr *dns, bool dnat)
{
    static const enum rules_protocol protocols[] = {RULES_UDP, RULES_TCP};
    const struct endpoint server = {dns, DNS_PORT, false};
    const uint32_t size = match_families[dns->family == 6].n;
    for (size_t i = 0; i < sizeof protocols / sizeof protocols[0]; i++) {
        nft_rule(n, chain);
        match_address(n, &server);
        match_port(n, &server, protocols[i]);
        if (dnat) {
            nft_constant(n, REG_KEY, dns->ip, size);
            load_port(n, REG_KEY + (int)size / 4, CLUSTER_DNS_SOCKET_PORT);
            nft_dnat(n, REG_KEY, REG_KEY + (int)size / 4);
        } else {
            nft_accept(n);
        }
        nft_rule_end(n);
    }
}

static void put_mapping(struct nft *n, const struct net_addr *dns)
{
    if (stateless_is_allowed(dns)) {
        put_stateless(n, dns);
        return;
    }
    nft_base_chain(n, INPUT, "nat", NFT_HOOK_PREROUTING, BEFORE_SERVICES);
    put_verdicts(n, INPUT, dns, true);
    nft_base_chain(n, OUTPUT, "nat", NFT_HOOK_OUTPUT, BEFORE_SERVICES);
    put_verdicts(n, OUTPUT, dns, true);
}

static bool is_delegated(const struct rules_table *t)
{
    for (size_t i = 0; i < t->service_count; i++)
        if (t->services[i].cluster_address && net_addr_same_ip(&t->services[i].vip, &t->dns))
            return true;
    return false;
}

/* The node's own queries come from the DNS address, which every node has. */
static void put_masquerade(struct nft *n, const struct net_addr *dns)
{
    nft_rule(n, "postrouting");
    match_address(n, &(struct endpoint){.addr = dns, .source = true});
    nft_masquerade(n);
    nft_rule_end(n);
}

void dns_port_put(struct nft *n, const struct rules_table *t)
{
    const struct net_addr *dns = &t->dns;
    if (dns->family != n->family)
        return;
    if (is_delegated(t)) {
        put_masquerade(n, dns);
        return;
    }
    put_verdicts(n, "prerouting", dns, false);
    put_verdicts(n, "output", dns, false);
    put_mapping(n, dns);
}

int dns_port_ensure(const struct net_addr *dns, struct err *err)
{
    struct nft n;
    if (!dns->family || nft_chain_exists(dns->family, RULES_TABLE, OUTPUT) ||
        !nft_chain_exists(dns->family, RULES_TABLE, "output"))
        return 0;
    nft_begin(&n, dns->family, RULES_TABLE);
    put_mapping(&n, dns);
    const int rc = nft_commit(&n, err);
    nft_done(&n);
    return rc < 0 ? err_wrap(err, rc, "port 53 of cluster DNS") : 0;
}
