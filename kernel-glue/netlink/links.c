/* See links.h. */
#include "kernel-glue/netlink/links.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <linux/if_link.h>
#include <linux/if_tun.h>
#include <linux/neighbour.h>
#include <linux/rtnetlink.h>

#include "kernel-glue/netlink/netlink.h"
#include "lib/base/str_buffer.h"

enum { REQUEST_BYTES = 1024, ACK = NLM_F_REQUEST | NLM_F_ACK };
/* Of linux/if_tunnel.h, which clashes with libc's headers. */
enum { IPTUN_LOCAL = 2, IPTUN_TTL = 4, IPTUN_PROTO = 9, GRE_LOCAL = 6, GRE_TTL = 8 };

static int take_facts(void *ctx, uint16_t type, struct str payload)
{
    struct link_facts *f = ctx;
    struct ifinfomsg info;
    struct str value;
    if (type != RTM_NEWLINK || payload.n < sizeof info)
        return -E_SYNTAX;
    memcpy(&info, payload.p, sizeof info);
    f->index = info.ifi_index;
    f->up = info.ifi_flags & IFF_UP;
    payload = str_make(payload.p + sizeof info, payload.n - sizeof info);
    while (netlink_next_attribute(&payload, &type, &value))
        if (type == IFLA_MTU && value.n == sizeof f->mtu)
            memcpy(&f->mtu, value.p, value.n);
        else if (type == IFLA_MASTER && value.n == sizeof f->master)
            memcpy(&f->master, value.p, value.n);
        else if (type == IFLA_ADDRESS && value.n <= sizeof f->address)
            memcpy(f->address, value.p, value.n);
    return -E_EOF; /* the one answer is there */
}

int link_find(int fd, const char *name, struct link_facts *ret_facts, struct err *err)
{
    struct buf out CLEANUP_BUF = {0};
    struct ifinfomsg info = {0};
    struct link_facts f = {0};
    struct err why = {0};
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, RTM_GETLINK, NLM_F_REQUEST, 1, &info, sizeof info);
    netlink_put_cstr(&out, IFLA_IFNAME, name);
    netlink_end(&out, at);
    errno = 0;
    int rc = netlink_dump(fd, &out, take_facts, &f, &why);
    if (!f.index && errno != ENODEV)
        return err_set(err, rc < 0 ? -rc : E_IO, "link %s: %s", name, why.text);
    *ret_facts = f;
    return 0;
}

int link_index(const char *name)
{
    struct link_facts facts;
    int fd;
    if (netlink_open(NETLINK_ROUTE_FAMILY, -1, &fd, NULL) < 0)
        return 0;
    const int rc = link_find(fd, name, &facts, NULL);
    close(fd);
    return rc < 0 ? 0 : facts.index;
}

/* ---- making: attributes of the link, kind_begin, attributes of the kind, make_end ---- */

struct making {
    struct buf out;
    const char *name, *kind;
    size_t message, info, data;
};

static struct making make_begin(const char *name)
{
    struct making m = {.name = name};
    struct ifinfomsg info = {0};
    buf_init(&m.out, REQUEST_BYTES);
    m.message =
        netlink_begin(&m.out, RTM_NEWLINK, ACK | NLM_F_CREATE | NLM_F_EXCL, 1, &info, sizeof info);
    netlink_put_cstr(&m.out, IFLA_IFNAME, name);
    return m;
}

static void kind_begin(struct making *m, const char *kind)
{
    m->kind = kind;
    m->info = netlink_nest(&m->out, IFLA_LINKINFO);
    netlink_put_cstr(&m->out, IFLA_INFO_KIND, kind);
    m->data = netlink_nest(&m->out, IFLA_INFO_DATA);
}

static int make_end(int fd, struct making *m, struct err *err)
{
    netlink_nest_end(&m->out, m->data);
    netlink_nest_end(&m->out, m->info);
    int rc = netlink_finish(fd, &m->out, m->message, err);
    if (rc < 0 && errno == EOPNOTSUPP)
        return err_set(err, E_UNSUPPORTED, "this kernel lacks the module %s", m->kind);
    return rc < 0 ? err_wrap(err, rc, "%s link %s", m->kind, m->name) : 0;
}

int link_make(int fd, const char *name, const char *kind, struct err *err)
{
    struct making m = make_begin(name);
    kind_begin(&m, kind);
    return make_end(fd, &m, err);
}

int link_make_vxlan(int fd, const char *name, uint32_t id, uint16_t port, const uint8_t mac[6],
                    struct err *err)
{
    struct making m = make_begin(name);
    netlink_put(&m.out, IFLA_ADDRESS, mac, 6);
    kind_begin(&m, "vxlan");
    netlink_put_u32(&m.out, IFLA_VXLAN_ID, id);
    netlink_put_u16(&m.out, IFLA_VXLAN_PORT, htons(port));
    netlink_put_u8(&m.out, IFLA_VXLAN_LEARNING, 0);
    return make_end(fd, &m, err);
}

int link_make_ipip(int fd, const char *name, const uint8_t local[4], struct err *err)
{
    struct making m = make_begin(name);
    kind_begin(&m, "sit"); /* with the protocol 0 it carries both families; "ipip" only one */
    netlink_put(&m.out, IPTUN_LOCAL, local, 4);
    netlink_put_u8(&m.out, IPTUN_PROTO, 0);
    netlink_put_u8(&m.out, IPTUN_TTL, 64);
    return make_end(fd, &m, err);
}

int link_make_gre(int fd, const char *name, const uint8_t local[4], struct err *err)
{
    struct making m = make_begin(name);
    kind_begin(&m, "gre");
    m.kind = "ip_gre"; /* errors name the module */
    netlink_put(&m.out, GRE_LOCAL, local, 4);
    netlink_put_u8(&m.out, GRE_TTL, 64);
    return make_end(fd, &m, err);
}

int link_make_child(int fd, const char *name, bool ipvlan, int parent, int namespace_fd,
                    struct err *err)
{
    struct making m = make_begin(name);
    netlink_put_u32(&m.out, IFLA_LINK, (uint32_t)parent);
    netlink_put_u32(&m.out, IFLA_NET_NS_FD, (uint32_t)namespace_fd);
    kind_begin(&m, ipvlan ? "ipvlan" : "macvlan");
    if (ipvlan)
        netlink_put_u16(&m.out, IFLA_IPVLAN_MODE, IPVLAN_MODE_L2);
    else
        netlink_put_u32(&m.out, IFLA_MACVLAN_MODE, MACVLAN_MODE_BRIDGE);
    return make_end(fd, &m, err);
}

int link_make_vlan(int fd, const char *name, int parent, uint16_t id, struct err *err)
{
    struct making m = make_begin(name);
    netlink_put_u32(&m.out, IFLA_LINK, (uint32_t)parent);
    kind_begin(&m, "vlan");
    netlink_put_u16(&m.out, IFLA_VLAN_ID, id);
    return make_end(fd, &m, err);
}

int link_make_bond(int fd, const char *name, const struct link_bond *bond, struct err *err)
{
    struct making m = make_begin(name);
    kind_begin(&m, "bond");
    netlink_put_u8(&m.out, IFLA_BOND_MODE, bond->mode);
    netlink_put_u32(&m.out, IFLA_BOND_MIIMON, bond->miimon_ms);
    netlink_put_u8(&m.out, IFLA_BOND_XMIT_HASH_POLICY, bond->xmit_hash_policy);
    if (bond->lacp_rate) /* other modes than 802.3ad reject the attribute */
        netlink_put_u8(&m.out, IFLA_BOND_AD_LACP_RATE, bond->lacp_rate);
    return make_end(fd, &m, err);
}

static int set_attribute(int fd, int index, uint16_t type, struct str value, struct err *err)
{
    struct buf out;
    const struct ifinfomsg info = {.ifi_index = index};
    buf_init(&out, REQUEST_BYTES);
    size_t at = netlink_begin(&out, RTM_SETLINK, ACK, 1, &info, sizeof info);
    netlink_put(&out, type, value.p, value.n);
    return netlink_finish(fd, &out, at, err);
}

int link_set_mac(int fd, int index, const uint8_t mac[6], struct err *err)
{
    return set_attribute(fd, index, IFLA_ADDRESS, str_make(mac, 6), err);
}

int link_set_alias(int fd, int index, const char *alias, struct err *err)
{
    return set_attribute(fd, index, IFLA_IFALIAS, str_of(alias), err);
}

int link_open_tap(const char *name, int *ret_fd, struct err *err)
{
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return err_set_errno(err, "/dev/net/tun");
    STR_MUST_COPY(request.ifr_name, sizeof request.ifr_name, str_of(name));
    if (ioctl(fd, TUNSETIFF, &request) < 0 || ioctl(fd, TUNSETPERSIST, 1) < 0) {
        int rc = err_set_errno(err, "tap %s", name);
        close(fd);
        return rc;
    }
    *ret_fd = fd;
    return 0;
}

/* ---- entries ---- */

static int entry(int fd, bool set, struct ndmsg info, struct str ip, const uint8_t *mac,
                 struct err *err)
{
    struct buf out;
    info.ndm_state = NUD_PERMANENT;
    buf_init(&out, REQUEST_BYTES);
    size_t at =
        netlink_begin(&out, set ? RTM_NEWNEIGH : RTM_DELNEIGH,
                      set ? ACK | NLM_F_CREATE | NLM_F_REPLACE : ACK, 1, &info, sizeof info);
    netlink_put(&out, NDA_DST, ip.p, ip.n);
    if (mac)
        netlink_put(&out, NDA_LLADDR, mac, 6);
    int rc = netlink_finish(fd, &out, at, err);
    return rc == 0 || (!set && errno == ENOENT)
               ? 0
               : err_wrap(err, rc, "neighbour on link %d", info.ndm_ifindex);
}

int link_neighbor(int fd, int index, struct route_ip ip, const uint8_t *mac, struct err *err)
{
    const struct ndmsg info = {.ndm_family = ip.family == 6 ? AF_INET6 : AF_INET,
                               .ndm_ifindex = index};
    return entry(fd, mac != NULL, info, str_make(ip.ip, ip.family == 6 ? 16 : 4), mac, err);
}

int link_forwarding(int fd, int index, const uint8_t mac[6], const uint8_t *to, struct err *err)
{
    static const uint8_t any[4];
    const struct ndmsg info = {
        .ndm_family = AF_BRIDGE, .ndm_ifindex = index, .ndm_flags = NTF_SELF};
    return entry(fd, to != NULL, info, str_make(to ? to : any, sizeof any), mac, err);
}
