/* See loopback.h. */
#include "drivers/rules/loopback.h"

enum { BEFORE_DNAT = -101, AFTER_DNAT = -99, BEFORE_FILTERS = -400 };

static const struct family *const ipv4 = &match_families[0];
static const struct net_prefix loopback = {{.family = 4, .ip = {127}}, 8};
static const struct net_prefix unspecified = {{.family = 4}, 32};

void loopback_clear_source(struct nft *n)
{
    nft_constant(n, REG_KEY, unspecified.addr.ip, ipv4->n);
    nft_set_ipv4_address(n, REG_KEY, ipv4->source);
}

static void restore_destination(struct nft *n)
{
    static const uint8_t mask[4] = {0xff};
    nft_fully_translated(n, REG_KEY, true);
    nft_load_ipv4_client(n, REG_KEY, false);
    nft_mask(n, REG_KEY, mask, unspecified.addr.ip, ipv4->n);
    nft_compare(n, REG_KEY, true, loopback.addr.ip, ipv4->n);
    nft_load_ipv4_client(n, REG_KEY, false);
    nft_set_ipv4_address(n, REG_KEY, ipv4->destination);
}

static void begin_hook(struct nft *n, const char *chain, enum nft_hook hook, int priority)
{
    nft_base_chain(n, chain, "filter", hook, priority);
    nft_rule(n, chain);
}

static void put_requests(struct nft *n)
{
    nft_rule(n, LOOPBACK_CHAIN);
    match_prefix(n, ipv4, ipv4->source, &loopback, true);
    loopback_clear_source(n);
    nft_rule_end(n);

    nft_rule(n, "postrouting");
    match_prefix(n, ipv4, ipv4->source, &unspecified, true);
    nft_translated(n, REG_KEY);
    nft_masquerade(n);
    nft_rule_end(n);

    begin_hook(n, "loopback-output", NFT_HOOK_OUTPUT, BEFORE_DNAT);
    match_prefix(n, ipv4, ipv4->source, &loopback, true);
    nft_fully_translated(n, REG_KEY, false);
    loopback_clear_source(n);
    nft_rule_end(n);
}

static void put_replies(struct nft *n)
{
    begin_hook(n, "loopback-prerouting", NFT_HOOK_PREROUTING, AFTER_DNAT);
    match_prefix(n, ipv4, ipv4->destination, &loopback, true);
    nft_fully_translated(n, REG_KEY, true);
    nft_load_ipv4_client(n, REG_KEY, true);
    nft_set_ipv4_address(n, REG_KEY, ipv4->destination);
    nft_rule_end(n);

    begin_hook(n, "loopback-input", NFT_HOOK_INPUT, BEFORE_FILTERS);
    restore_destination(n);
    nft_rule_end(n);
}

void loopback_put(struct nft *n)
{
    nft_chain(n, LOOPBACK_CHAIN);
    if (match_unsupported(ipv4, restore_destination))
        return;
    put_requests(n);
    put_replies(n);
}
