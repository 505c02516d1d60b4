/* How large packets may be: of a link, and on the way out. See route.h. */
#include <linux/if_link.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/socket.h>

#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/route.h"

enum { REQUEST_BYTES = 1024 };

int route_link_mtu(int fd, int index, uint32_t mtu, struct err *err)
{
    struct buf out;
    struct ifinfomsg info = {.ifi_index = index};
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, RTM_NEWLINK, NLM_F_REQUEST | NLM_F_ACK, 1, &info, sizeof info);
    netlink_put_u32(&out, IFLA_MTU, mtu);
    netlink_end(&out, at);
    int rc = netlink_call(fd, &out, 1, err);
    buf_done(&out);
    return rc;
}

/* ---- the way out ---- */

struct way_out {
    int index; /* 0: none */
    uint32_t metric;
};

/* Of several default routes the one that is taken: that of the least metric. */
static int take_route(void *ctx, uint16_t type, struct str payload)
{
    struct way_out *w = ctx;
    struct rtmsg info;
    struct str attributes, value;
    int index = 0;
    uint32_t metric = 0;
    if (type != RTM_NEWROUTE || payload.n < sizeof info)
        return 0;
    memcpy(&info, payload.p, sizeof info);
    if (info.rtm_dst_len || info.rtm_table != RT_TABLE_MAIN || info.rtm_type != RTN_UNICAST)
        return 0;
    attributes = str_make(payload.p + sizeof info, payload.n - sizeof info);
    while (netlink_next_attribute(&attributes, &type, &value))
        if (type == RTA_OIF && value.n == sizeof index)
            memcpy(&index, value.p, sizeof index);
        else if (type == RTA_PRIORITY && value.n == sizeof metric)
            memcpy(&metric, value.p, sizeof metric);
    if (index && (!w->index || metric < w->metric))
        *w = (struct way_out){index, metric};
    return 0;
}

static int take_mtu(void *ctx, uint16_t type, struct str payload)
{
    struct str attributes, value;
    if (type != RTM_NEWLINK || payload.n < sizeof(struct ifinfomsg))
        return -E_EOF;
    attributes = str_make(payload.p + sizeof(struct ifinfomsg), payload.n - sizeof(struct ifinfomsg));
    while (netlink_next_attribute(&attributes, &type, &value))
        if (type == IFLA_MTU && value.n == sizeof(uint32_t))
            memcpy(ctx, value.p, sizeof(uint32_t));
    return -E_EOF; /* the one answer is there */
}

static int find_way_out(int fd, unsigned char family, struct way_out *w, struct err *err)
{
    struct buf out;
    struct rtmsg info = {.rtm_family = family};
    buf_init(&out, REQUEST_BYTES);
    netlink_end(&out, netlink_begin(&out, RTM_GETROUTE, NLM_F_REQUEST | NLM_F_DUMP, 1, &info, sizeof info));
    int rc = netlink_dump(fd, &out, take_route, w, err);
    buf_done(&out);
    return rc;
}

static int route_default_link(int fd, int *ret_index, struct err *err)
{
    struct way_out w = {0};
    int rc = find_way_out(fd, AF_INET, &w, err);
    if (rc == 0 && !w.index)
        rc = find_way_out(fd, AF_INET6, &w, err);
    if (rc < 0 || !w.index)
        return rc < 0 ? rc : err_set(err, E_NOT_FOUND, "there is no default route");
    *ret_index = w.index;
    return 0;
}

int route_default_mtu(int fd, uint32_t *ret_mtu, struct err *err)
{
    int index = 0;
    const int rc = route_default_link(fd, &index, err);
    return rc < 0 ? rc : route_link_mtu_get(fd, index, ret_mtu, err);
}

int route_link_mtu_get(int fd, int index, uint32_t *ret_mtu, struct err *err)
{
    struct buf out;
    struct err ignored = {0};
    uint32_t mtu = 0;
    struct ifinfomsg info = {.ifi_index = index};
    buf_init(&out, REQUEST_BYTES);
    netlink_end(&out, netlink_begin(&out, RTM_GETLINK, NLM_F_REQUEST, 1, &info, sizeof info));
    int rc = netlink_dump(fd, &out, take_mtu, &mtu, &ignored);
    buf_done(&out);
    if (rc != -E_EOF || !mtu)
        return err_set(err, E_NOT_FOUND, "link %d has no MTU", index);
    *ret_mtu = mtu;
    return 0;
}
