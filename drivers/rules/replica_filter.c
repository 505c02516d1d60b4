/* See replica_filter.h. A map leads from each port to a chain of its own. */
#include "drivers/rules/replica_filter.h"

#include "drivers/rules/match.h"
#include "drivers/rules/tables.h"
#include "lib/base/str_buffer.h"

#define PORTS "ports"

enum { PORT_AT = 2, CHAIN_BYTES = 16 };

struct port {
    uint8_t key[2];
    char chain[CHAIN_BYTES];
};

static struct port port_of(uint16_t number)
{
    struct port port = {.key = {(uint8_t)(number >> 8), (uint8_t)number}};
    STR_MUST_FORMAT(port.chain, sizeof port.chain, "port-%u", number);
    return port;
}

static int commit(struct nft *n, struct err *err)
{
    const int rc = nft_commit(n, err);
    nft_done(n);
    return rc < 0 ? err_wrap(err, rc, "the packet filter of replicated volumes") : 0;
}

int replica_filter_allow(const struct net_addr *own, const struct net_addr *peer, struct err *err)
{
    const struct family *f = &match_families[own->family == 6];
    const struct port port = port_of(own->port);
    struct nft n;
    nft_begin(&n, f->number, RULES_REPLICA_TABLE);
    nft_table(&n);
    nft_set(&n, PORTS, TYPE_SERVICE, sizeof port.key, 0, -1);
    nft_base_chain(&n, "input", "filter", NFT_HOOK_INPUT, 0);
    nft_chain_clear(&n, "input");
    nft_rule(&n, "input");
    match_protocol(&n, RULES_TCP);
    nft_load_transport(&n, REG_KEY, PORT_AT, sizeof port.key);
    nft_lookup(&n, PORTS, REG_KEY, NFT_VERDICT);
    nft_rule_end(&n);
    nft_chain(&n, port.chain);
    nft_chain_clear(&n, port.chain);
    nft_rule(&n, port.chain);
    match_prefix(&n, f, f->destination, &(struct net_prefix){*own, (uint8_t)(8 * f->n)}, true);
    match_prefix(&n, f, f->source, &(struct net_prefix){*peer, (uint8_t)(8 * f->n)}, false);
    nft_drop(&n);
    nft_rule_end(&n);
    nft_element(&n, PORTS, port.key, sizeof port.key, NULL, 0, port.chain);
    return commit(&n, err);
}

int replica_filter_remove(uint16_t number, struct err *err)
{
    const struct port port = port_of(number);
    int rc = 0;
    for (const struct family *f = match_families; rc == 0 && f < match_families + MATCH_FAMILIES;
         f++) {
        struct nft n;
        if (!nft_chain_exists(f->number, RULES_REPLICA_TABLE, port.chain))
            continue;
        nft_begin(&n, f->number, RULES_REPLICA_TABLE);
        nft_element_remove(&n, PORTS, port.key, sizeof port.key);
        nft_chain_remove(&n, port.chain);
        rc = commit(&n, err);
    }
    return rc;
}
