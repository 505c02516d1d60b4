/* See fallback_route.h. */
#include "kernel-glue/netlink/fallback_route.h"

#include <linux/rtnetlink.h>
#include <sys/socket.h>
#include <unistd.h>

#include "kernel-glue/netlink/links.h"
#include "kernel-glue/netlink/netlink.h"

enum { REQUEST_BYTES = 256, FLAGS = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE };

int fallback_route_add(const struct net_prefix *to, const char *link, struct err *err)
{
    const struct net_addr base = net_prefix_base(to);
    const struct rtmsg info = {.rtm_family = AF_INET,
                               .rtm_dst_len = (uint8_t)to->bits,
                               .rtm_table = RT_TABLE_DEFAULT,
                               .rtm_protocol = RTPROT_STATIC,
                               .rtm_scope = RT_SCOPE_LINK,
                               .rtm_type = RTN_UNICAST};
    struct buf out;
    int fd, rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, err);
    if (rc < 0)
        return rc;
    buf_init(&out, REQUEST_BYTES);
    const size_t at = netlink_begin(&out, RTM_NEWROUTE, FLAGS, 1, &info, sizeof info);
    netlink_put(&out, RTA_DST, base.ip, 4);
    netlink_put_u32(&out, RTA_OIF, (uint32_t)link_index(link));
    rc = netlink_finish(fd, &out, at, err);
    close(fd);
    return rc < 0 ? err_wrap(err, rc, "add a route to %s in the table `default`", link) : 0;
}
