/* See conntrack.h. */
#include "kernel-glue/netlink/conntrack.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_conntrack.h>
#include <linux/netlink.h>
#include <unistd.h>

#include "kernel-glue/netlink/netlink.h"

enum { REQUEST_BYTES = 4096 };
enum { FILTER_ADDRESS = 1 << 1, FILTER_PROTOCOL = 1 << 3, FILTER_PORT = 1 << 5 }; /* in no header */

struct walk {
    uint8_t family;
    int fd; /* not that of the dump */
    bool (*stale)(void *ctx, const struct conntrack_flow *f);
    void *ctx;
    struct err *err;
};

static uint16_t port_of(struct str v)
{
    return v.n == 2 ? (uint16_t)((unsigned char)v.p[0] << 8 | (unsigned char)v.p[1]) : 0;
}

/* One direction. */
static struct conntrack_flow read_tuple(uint8_t family, struct str tuple)
{
    struct conntrack_flow f = {.from.family = family, .to.family = family};
    struct str part, value;
    uint16_t type, inner;
    while (netlink_next_attribute(&tuple, &type, &part))
        while (netlink_next_attribute(&part, &inner, &value)) {
            const bool ip = type == CTA_TUPLE_IP && value.n <= sizeof f.to.ip;
            const bool proto = type == CTA_TUPLE_PROTO;
            if (ip && (inner == CTA_IP_V4_SRC || inner == CTA_IP_V6_SRC))
                memcpy(f.from.ip, value.p, value.n);
            else if (ip && (inner == CTA_IP_V4_DST || inner == CTA_IP_V6_DST))
                memcpy(f.to.ip, value.p, value.n);
            else if (proto && inner == CTA_PROTO_SRC_PORT)
                f.from.port = port_of(value);
            else if (proto && inner == CTA_PROTO_DST_PORT)
                f.to.port = port_of(value);
            else if (proto && inner == CTA_PROTO_NUM && value.n == 1)
                f.protocol = (uint8_t)value.p[0];
        }
    return f;
}

static size_t begin(struct buf *out, uint16_t type, uint16_t flags, uint8_t family)
{
    struct nfgenmsg g = {.nfgen_family = family == 6 ? AF_INET6 : AF_INET, .version = NFNETLINK_V0};
    buf_init(out, REQUEST_BYTES);
    return netlink_begin(out, (uint16_t)(NFNL_SUBSYS_CTNETLINK << 8 | type), NLM_F_REQUEST | flags,
                         1, &g, sizeof g);
}

static int one(void *ctx, uint16_t message, struct str payload)
{
    struct walk *w = ctx;
    struct buf out;
    (void)message;
    const struct str original = netlink_attribute(payload, sizeof(struct nfgenmsg), CTA_TUPLE_ORIG);
    const struct str reply = netlink_attribute(payload, sizeof(struct nfgenmsg), CTA_TUPLE_REPLY);
    const struct str status = netlink_attribute(payload, sizeof(struct nfgenmsg), CTA_STATUS);
    struct conntrack_flow f = read_tuple(w->family, original);
    f.replied = status.n != 4 || status.p[3] & IPS_SEEN_REPLY; /* big-endian */
    f.answers_from = read_tuple(w->family, reply).from;
    if (!original.n || !w->stale(w->ctx, &f))
        return 0;
    size_t at = begin(&out, IPCTNL_MSG_CT_DELETE, NLM_F_ACK, w->family);
    netlink_put(&out, CTA_TUPLE_ORIG | NLA_F_NESTED, original.p, original.n);
    int rc = netlink_finish(w->fd, &out, at, w->err);
    return rc == -E_NOT_FOUND ? 0 : rc;
}

/* No IPv6 address: kernels have had that comparison the wrong way round. */
static void put_filter(struct buf *out, const struct conntrack_filter *filter)
{
    uint32_t flags = FILTER_PROTOCOL;
    size_t tuple = netlink_nest(out, CTA_TUPLE_ORIG), nest;
    if (filter->to.family == 4) {
        flags |= FILTER_ADDRESS;
        nest = netlink_nest(out, CTA_TUPLE_IP);
        netlink_put(out, CTA_IP_V4_DST, filter->to.ip, 4);
        netlink_nest_end(out, nest);
    }
    nest = netlink_nest(out, CTA_TUPLE_PROTO);
    netlink_put_u8(out, CTA_PROTO_NUM, filter->protocol);
    if (filter->to.port && filter->protocol == IPPROTO_UDP) {
        flags |= FILTER_PORT;
        netlink_put_u16(out, CTA_PROTO_DST_PORT, htons(filter->to.port));
    }
    netlink_nest_end(out, nest);
    netlink_nest_end(out, tuple);
    nest = netlink_nest(out, CTA_FILTER);
    netlink_put_u32(out, CTA_FILTER_ORIG_FLAGS, flags);
    netlink_nest_end(out, nest);
    if (filter->unreplied) { /* kernels before 5.15 ignore this */
        netlink_put_u32(out, CTA_STATUS, 0);
        netlink_put_u32(out, CTA_STATUS_MASK, htonl(IPS_SEEN_REPLY));
    }
}

static int dump(const struct conntrack_filter *filter, struct walk *w)
{
    struct buf out;
    int fd, rc = netlink_open(NETLINK_NETFILTER_FAMILY, -1, &fd, w->err);
    if (rc < 0)
        return rc;
    size_t at = begin(&out, IPCTNL_MSG_CT_GET, NLM_F_DUMP, filter->family);
    if (filter->protocol)
        put_filter(&out, filter);
    netlink_end(&out, at);
    errno = 0;
    rc = netlink_dump(fd, &out, one, w, w->err);
    const bool untracked = rc < 0 && (errno == EINVAL || errno == EOPNOTSUPP);
    buf_done(&out);
    close(fd);
    return untracked ? 0 : rc;
}

int conntrack_forget(const struct conntrack_filter *filter,
                     bool (*stale)(void *ctx, const struct conntrack_flow *f), void *ctx,
                     struct err *err)
{
    struct walk w = {filter->family, -1, stale, ctx, err};
    int rc = netlink_open(NETLINK_NETFILTER_FAMILY, -1, &w.fd, err);
    if (rc < 0)
        return rc;
    rc = dump(filter, &w);
    close(w.fd);
    return rc;
}
