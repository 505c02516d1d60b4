/* One table of the bridge family: the name of a link -> the chain of that name. See guard.h. */
#include "drivers/rules/guard.h"

#include "drivers/rules/match.h"
#include "kernel-glue/boot/modules.h"

#define TABLE "keelson"
enum { MAC_BYTES = 6, LINK_NAME_BYTES = 16 };
enum {
    FRAME_DESTINATION = 0,
    FRAME_SOURCE = 6,
    FRAME_TYPE = 12,
    ARP_SENDER_MAC = 8,
    ARP_SENDER_IP = 14
};
enum { ETHER_IPV4 = 0x0800, ETHER_ARP = 0x0806, ETHER_IPV6 = 0x86dd };

static int finish(struct nft *n, struct err *err)
{
    int rc = nft_commit(n, err);
    nft_done(n);
    return rc;
}

static int make_table(struct err *err)
{
    struct nft n;
    struct err why = {0};
    modules_want("nft_meta_bridge");
    nft_begin(&n, NFT_BRIDGE, TABLE);
    nft_table(&n);
    nft_set(&n, "pods", TYPE_LINK_NAME, LINK_NAME_BYTES, 0, -1);
    nft_base_chain(&n, "prerouting", "filter", NFT_HOOK_PREROUTING, -200);
    nft_rule(&n, "prerouting");
    nft_load_input_name(&n, REG_KEY);
    nft_lookup(&n, "pods", REG_KEY, NFT_VERDICT);
    nft_rule_end(&n);
    int rc = finish(&n, &why);
    return rc == 0 ? 0
                   : err_set(err, rc == -E_NOMEM ? E_NOMEM : E_UNSUPPORTED,
                             "no filter on the bridge, which needs CONFIG_NF_TABLES_BRIDGE: %s",
                             why.text);
}

static void allow(struct nft *n, const char *link, uint16_t type, const struct guard_macs *macs,
                  const struct net_addr *addr)
{
    const struct family *f = &match_families[addr->family == 6];
    const uint8_t type_bytes[] = {(uint8_t)(type >> 8), (uint8_t)type};
    nft_rule(n, link);
    nft_load_frame(n, REG_KEY, FRAME_SOURCE, MAC_BYTES);
    nft_compare(n, REG_KEY, true, macs->pod, MAC_BYTES);
    nft_load_frame(n, REG_KEY, FRAME_TYPE, sizeof type_bytes);
    nft_compare(n, REG_KEY, true, type_bytes, sizeof type_bytes);
    if (type == ETHER_IPV4) {
        nft_load_frame(n, REG_KEY, FRAME_DESTINATION, MAC_BYTES);
        nft_compare(n, REG_KEY, true, macs->gateway, MAC_BYTES);
    } else if (type == ETHER_ARP) {
        nft_load_network(n, REG_KEY, ARP_SENDER_MAC, MAC_BYTES);
        nft_compare(n, REG_KEY, true, macs->pod, MAC_BYTES);
    }
    nft_load_network(n, REG_KEY, type == ETHER_ARP ? ARP_SENDER_IP : f->source, f->n);
    nft_compare(n, REG_KEY, true, addr->ip, f->n);
    nft_accept(n);
    nft_rule_end(n);
}

int guard_set(const char *link, const struct guard_macs *macs, const struct net_addr *addrs,
              size_t count, struct err *err)
{
    struct nft n;
    char key[LINK_NAME_BYTES] = {0};
    int rc = nft_chain_exists(NFT_BRIDGE, TABLE, "prerouting") ? guard_remove(link, err)
                                                               : make_table(err);
    if (rc < 0)
        return rc;
    str_copy(key, sizeof key, str_of(link));
    nft_begin(&n, NFT_BRIDGE, TABLE);
    nft_chain(&n, link);
    for (size_t i = 0; i < count; i++) {
        allow(&n, link, addrs[i].family == 6 ? ETHER_IPV6 : ETHER_IPV4, macs, &addrs[i]);
        if (addrs[i].family == 4)
            allow(&n, link, ETHER_ARP, macs, &addrs[i]);
    }
    match_all_drop(&n, link);
    nft_element(&n, "pods", key, sizeof key, NULL, 0, link);
    return finish(&n, err);
}

int guard_remove(const char *link, struct err *err)
{
    struct nft n;
    char key[LINK_NAME_BYTES] = {0};
    if (!nft_chain_exists(NFT_BRIDGE, TABLE, link))
        return 0;
    str_copy(key, sizeof key, str_of(link));
    nft_begin(&n, NFT_BRIDGE, TABLE);
    nft_element_remove(&n, "pods", key, sizeof key);
    nft_chain_remove(&n, link);
    return finish(&n, err);
}
