/* What a set holds. See nft.h. */
#include <errno.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <unistd.h>

#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/nft.h"

enum { REQUEST_BYTES = 1024 };

struct walk {
    int (*fn)(void *ctx, const struct nft_element *e);
    void *ctx;
};

static uint64_t be64_of(struct str v)
{
    uint64_t n = 0;
    for (size_t i = 0; i < v.n && i < 8; i++)
        n = n << 8 | (unsigned char)v.p[i];
    return n;
}

static int one_element(struct walk *w, struct str element)
{
    const struct nft_element e = {
        netlink_attribute(netlink_attribute(element, 0, NFTA_SET_ELEM_KEY), 0, NFTA_DATA_VALUE),
        netlink_attribute(netlink_attribute(element, 0, NFTA_SET_ELEM_DATA), 0, NFTA_DATA_VALUE),
        be64_of(netlink_attribute(element, 0, NFTA_SET_ELEM_EXPIRATION))};
    return w->fn(w->ctx, &e);
}

static int one_message(void *ctx, uint16_t message, struct str payload)
{
    struct str rest, list, element;
    uint16_t type;
    int rc = 0;
    (void)message;
    if (payload.n < sizeof(struct nfgenmsg))
        return 0;
    rest = str_make(payload.p + sizeof(struct nfgenmsg), payload.n - sizeof(struct nfgenmsg));
    while (rc == 0 && netlink_next_attribute(&rest, &type, &list))
        while (rc == 0 && type == NFTA_SET_ELEM_LIST_ELEMENTS &&
               netlink_next_attribute(&list, &(uint16_t){0}, &element))
            rc = one_element(ctx, element);
    return rc;
}

int nft_element_each(uint8_t family, const char *table, const char *name,
                    int (*fn)(void *ctx, const struct nft_element *e), void *ctx, struct err *err)
{
    struct nfgenmsg g = {.nfgen_family = family == 6 ? NFPROTO_IPV6 : NFPROTO_IPV4, .version = NFNETLINK_V0};
    struct walk w = {fn, ctx};
    struct buf out;
    int fd, rc = netlink_open(NETLINK_NETFILTER_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETSETELEM, NLM_F_REQUEST | NLM_F_DUMP, 1, &g,
                              sizeof g);
    netlink_put_cstr(&out, NFTA_SET_ELEM_LIST_TABLE, table);
    netlink_put_cstr(&out, NFTA_SET_ELEM_LIST_SET, name);
    netlink_end(&out, at);
    errno = 0;
    rc = netlink_dump(fd, &out, one_message, &w, err);
    bool absent = rc < 0 && errno == ENOENT;
    buf_done(&out);
    close(fd);
    return absent ? 0 : rc;
}
