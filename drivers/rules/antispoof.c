/*
 * See antispoof.h. One table of the bridge family maps an interface name to the chain of that
 * name.
 */
#include "drivers/rules/antispoof.h"

#include "drivers/rules/match.h"
#include "drivers/rules/tables.h"
#include "lib/base/str_buffer.h"

#define TABLE RULES_TABLE
enum { MAC_BYTES = 6, LINK_NAME_BYTES = 16 };
enum {
    FRAME_DESTINATION = 0,
    FRAME_SOURCE = 6,
    FRAME_TYPE = 12,
    ARP_SENDER_MAC = 8,
    ARP_SENDER_IP = 14
};
enum { ETHER_IPV4 = 0x0800, ETHER_ARP = 0x0806, ETHER_IPV6 = 0x86dd };
enum { IPV6_LENGTH = 4, ND_TYPE = 40, ND_TARGET = 48, ND_MAC = 66, ICMPV6 = 58 }; /* RFC 4861 */
enum { ROUTER_SOLICITATION = 133, SOLICITATION = 135, ADVERTISEMENT = 136, REDIRECT = 137 };

static int finish(struct nft *n, struct err *err)
{
    int rc = nft_commit(n, err);
    nft_done(n);
    return rc;
}

static void put_frame(struct nft *n)
{
    nft_set(n, "pods", TYPE_LINK_NAME, LINK_NAME_BYTES, 0, -1);
    nft_base_chain(n, "prerouting", "filter", NFT_HOOK_PREROUTING, -200);
    nft_rule(n, "prerouting");
    nft_load_input_name(n, REG_KEY);
    nft_lookup(n, "pods", REG_KEY, NFT_VERDICT);
    nft_rule_end(n);
}

static int make_table(struct err *err)
{
    struct nft n;
    struct err why = {0};
    nft_begin(&n, NFT_BRIDGE, TABLE);
    nft_table(&n);
    put_frame(&n);
    int rc = finish(&n, &why);
    return rc == 0 ? 0
                   : err_set(err, rc == -E_NOMEM ? E_NOMEM : E_UNSUPPORTED,
                             "no filter on the bridge, which needs CONFIG_NF_TABLES_BRIDGE: %s",
                             why.text);
}

static void begin_rule(struct nft *n, const char *link, uint16_t type,
                       const struct antispoof_macs *macs)
{
    const uint8_t type_bytes[] = {(uint8_t)(type >> 8), (uint8_t)type};
    nft_rule(n, link);
    nft_load_frame(n, REG_KEY, FRAME_TYPE, sizeof type_bytes);
    nft_compare(n, REG_KEY, true, type_bytes, sizeof type_bytes);
    nft_load_frame(n, REG_KEY, FRAME_SOURCE, MAC_BYTES);
    nft_compare(n, REG_KEY, true, macs->pod, MAC_BYTES);
}

static void match_bytes(struct nft *n, uint32_t offset, const void *p, uint32_t len)
{
    nft_load_network(n, REG_KEY, offset, len);
    nft_compare(n, REG_KEY, true, p, len);
}

static void allow(struct nft *n, const char *link, uint16_t type, const struct antispoof_macs *macs,
                  const struct net_addr *addr)
{
    const struct family *f = &match_families[addr->family == 6];
    begin_rule(n, link, type, macs);
    if (type == ETHER_ARP) {
        match_bytes(n, ARP_SENDER_MAC, macs->pod, MAC_BYTES);
    } else {
        nft_load_frame(n, REG_KEY, FRAME_DESTINATION, MAC_BYTES);
        nft_compare(n, REG_KEY, true, macs->gateway, MAC_BYTES);
    }
    match_bytes(n, type == ETHER_ARP ? ARP_SENDER_IP : f->source, addr->ip, f->n);
    nft_accept(n);
    nft_rule_end(n);
}

/* Only in the plain form: no header before it, and no option but the true hardware address. */
static void allow_discovery(struct nft *n, const char *link, const struct antispoof_macs *macs,
                            const uint8_t ip[16])
{
    static const struct {
        uint8_t type;
        bool option;
    } forms[] = {{SOLICITATION, true}, {ADVERTISEMENT, true}, {ADVERTISEMENT, false}};
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        const uint8_t length_and_next[] = {0, forms[i].option ? 32 : 24, ICMPV6};
        begin_rule(n, link, ETHER_IPV6, macs);
        match_bytes(n, IPV6_LENGTH, length_and_next, sizeof length_and_next);
        match_bytes(n, ND_TYPE, &forms[i].type, 1);
        match_bytes(n, match_families[1].source, ip, 16);
        if (forms[i].type == ADVERTISEMENT)
            match_bytes(n, ND_TARGET, ip, 16);
        if (forms[i].option)
            match_bytes(n, ND_MAC, macs->pod, MAC_BYTES);
        nft_accept(n);
        nft_rule_end(n);
    }
}

static void put_discovery(struct nft *n, const char *link, const struct antispoof_macs *macs,
                          const struct net_addr *addr)
{
    static const uint8_t icmp = ICMPV6, first = ROUTER_SOLICITATION, last = REDIRECT;
    const uint8_t *m = macs->pod;
    const uint8_t link_local[16] = {0xfe, 0x80, [8] = m[0] ^ 2, m[1], m[2],
                                    0xff, 0xfe, m[3],           m[4], m[5]};
    allow_discovery(n, link, macs, addr->ip);
    allow_discovery(n, link, macs, link_local);
    begin_rule(n, link, ETHER_IPV6, macs);
    nft_load_l4proto(n, REG_KEY);
    nft_compare(n, REG_KEY, true, &icmp, 1);
    nft_load_transport(n, REG_KEY, 0, 1);
    nft_between(n, REG_KEY, &first, &last, 1);
    nft_drop(n);
    nft_rule_end(n);
}

static void put_pod(struct nft *n, const char *link, const struct antispoof_macs *macs,
                    const struct net_addr *addrs, size_t count)
{
    char key[LINK_NAME_BYTES] = {0};
    STR_MUST_COPY(key, sizeof key, str_of(link));
    nft_chain(n, link);
    for (size_t i = 0; i < count; i++) {
        if (addrs[i].family == 6)
            put_discovery(n, link, macs, &addrs[i]);
        allow(n, link, addrs[i].family == 6 ? ETHER_IPV6 : ETHER_IPV4, macs, &addrs[i]);
        if (addrs[i].family == 4)
            allow(n, link, ETHER_ARP, macs, &addrs[i]);
    }
    match_all_drop(n, link);
    nft_element(n, "pods", key, sizeof key, NULL, 0, link);
}

int antispoof_replace(const struct antispoof_pod *pods, size_t count, struct err *err)
{
    struct nft n;
    if (!count && !nft_chain_exists(NFT_BRIDGE, TABLE, NULL))
        return 0;
    nft_begin(&n, NFT_BRIDGE, TABLE);
    nft_table_clear(&n, true);
    put_frame(&n);
    for (size_t i = 0; i < count; i++)
        put_pod(&n, pods[i].link, &pods[i].macs, pods[i].addrs, pods[i].count);
    return finish(&n, err);
}

int antispoof_set(const char *link, const struct antispoof_macs *macs, const struct net_addr *addrs,
                  size_t count, struct err *err)
{
    struct nft n;
    int rc = nft_chain_exists(NFT_BRIDGE, TABLE, "prerouting") ? antispoof_remove(link, err)
                                                               : make_table(err);
    if (rc < 0)
        return rc;
    nft_begin(&n, NFT_BRIDGE, TABLE);
    put_pod(&n, link, macs, addrs, count);
    return finish(&n, err);
}

int antispoof_remove(const char *link, struct err *err)
{
    struct nft n;
    char key[LINK_NAME_BYTES] = {0};
    if (!nft_chain_exists(NFT_BRIDGE, TABLE, link))
        return 0;
    STR_MUST_COPY(key, sizeof key, str_of(link));
    nft_begin(&n, NFT_BRIDGE, TABLE);
    nft_element_remove(&n, "pods", key, sizeof key);
    nft_chain_remove(&n, link);
    const int rc = finish(&n, err);
    return rc < 0 && nft_chain_exists(NFT_BRIDGE, TABLE, link) ? rc : 0; /* or it was replaced */
}
