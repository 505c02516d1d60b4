/* See ingress_tag.h. */
#include "drivers/rules/ingress_tag.h"

#include "drivers/rules/ipvs_services.h"
#include "kernel-glue/abi/own_users.h"
#include "lib/port/ingress_identity.h"

_Static_assert((int)INGRESS_IPVS_MARK == (int)VIRTUAL_MARK, "the proxy looks for this mark");

enum { DESTINATION_PORT_AT = 2, FLAGS_AT = 13, URGENT_AT = 18, AFTER_MASQUERADE = 200 };
static const uint8_t tag_bytes[] = {0x6b, 0x69};

static void match_syn(struct nft *n)
{
    static const uint8_t syn = 0x02, none = 0;
    match_protocol(n, RULES_TCP);
    nft_load_transport(n, REG_KEY, FLAGS_AT, 1);
    nft_mask(n, REG_KEY, &syn, &none, 1);
    nft_compare(n, REG_KEY, false, &none, 1);
}

void ingress_tag_match(struct nft *n)
{
    match_syn(n);
    nft_load_transport(n, REG_KEY, URGENT_AT, sizeof tag_bytes);
    nft_compare(n, REG_KEY, true, tag_bytes, sizeof tag_bytes);
}

void ingress_tag_match_listener(struct nft *n)
{
    static const uint32_t mark = INGRESS_LISTENER_MARK;
    nft_load_receiver_mark(n, REG_KEY);
    nft_compare(n, REG_KEY, true, &mark, sizeof mark);
}

void ingress_tag_set(struct nft *n)
{
    const uint32_t uid = own_users_translate(INGRESS_PROXY_UID);
    match_protocol(n, RULES_TCP);
    nft_load_sender_uid(n, REG_KEY);
    nft_compare(n, REG_KEY, true, &uid, sizeof uid);
    nft_constant(n, REG_KEY, tag_bytes, sizeof tag_bytes);
    nft_store_tcp(n, REG_KEY, URGENT_AT, sizeof tag_bytes);
}

static void mark_translated(struct nft *n)
{
    static const uint8_t first[] = {INGRESS_DATAGRAM_PORT_MIN >> 8,
                                    INGRESS_DATAGRAM_PORT_MIN & 0xff},
                         last[] = {0xff, 0xff};
    match_protocol(n, RULES_UDP);
    nft_load_transport(n, REG_KEY, DESTINATION_PORT_AT, sizeof first);
    nft_between(n, REG_KEY, first, last, sizeof first);
    nft_translated(n, REG_KEY);
    match_change_mark(n, INGRESS_DNAT_MARK, true);
}

static void put_datagram_mark(struct nft *n, const struct family *f)
{
    if (match_unsupported(f, mark_translated)) /* HOST_NFT_CT */
        return;
    nft_base_chain(n, "filter-input", "filter", NFT_HOOK_INPUT, 0);
    nft_rule(n, "filter-input");
    mark_translated(n);
    nft_rule_end(n);
}

void ingress_tag_put(struct nft *n, const struct family *f, const struct net_prefix *cluster,
                     bool tag)
{
    put_datagram_mark(n, f);
    nft_chain(n, "ingress-tag");
    if (tag) {
        nft_rule(n, "ingress-tag");
        ingress_tag_set(n);
        nft_accept(n);
        nft_rule_end(n);
    }
    nft_rule(n, "ingress-tag");
    ingress_tag_match(n);
    match_own_address(n, true);
    nft_drop(n);
    nft_rule_end(n);
    nft_base_chain(n, "filter-postrouting", "filter", NFT_HOOK_POSTROUTING, AFTER_MASQUERADE);
    nft_rule(n, "filter-postrouting");
    match_syn(n);
    match_prefix(n, f, f->destination, cluster, true);
    nft_goto(n, "ingress-tag");
    nft_rule_end(n);
}

bool ingress_tag_unsupported(const struct family *f)
{
    return match_unsupported(f, ingress_tag_set);
}

bool ingress_tag_listener_unsupported(const struct family *f)
{
    return match_unsupported(f, ingress_tag_match_listener);
}
