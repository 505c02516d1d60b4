/* Links of other kinds than bridge and veth, and neighbours that nobody is asked for. On a socket
 * of netlink_open(NETLINK_ROUTE_FAMILY). A kind that the kernel lacks is -E_UNSUPPORTED. */
#ifndef KERNEL_GLUE_NETLINK_LINKS_H
#define KERNEL_GLUE_NETLINK_LINKS_H

#include "kernel-glue/netlink/route.h"

struct link_facts {
    int index;  /* 0: there is no such link */
    int master; /* the bridge that it is a port of, or 0 */
    uint32_t mtu;
    uint8_t address[6]; /* of an IPIP or GRE link: its IPv4 address */
    bool up;
};
int link_find(int fd, const char *name, struct link_facts *ret_facts, struct err *err) MUST_CHECK;
/* 0 if there is no such link. With CAP_NET_ADMIN, if_nametoindex would then wait for modprobe. */
int link_index(const char *name);

int link_make(int fd, const char *name, const char *kind, struct err *err) MUST_CHECK;
/* RFC 7348. It learns nothing and floods nothing. */
int link_make_vxlan(int fd, const char *name, uint32_t id, uint16_t port, const uint8_t mac[6],
                    struct err *err) MUST_CHECK;
/* IPv4 (RFC 2003) and IPv6 (RFC 4213) in IPv4, from `local` to whatever gateway a route has. */
int link_make_ipip(int fd, const char *name, const uint8_t local[4], struct err *err) MUST_CHECK;
/* GRE (RFC 2784) from `local` to the IPv4 address that is the link-layer address of a neighbor. */
int link_make_gre(int fd, const char *name, const uint8_t local[4], struct err *err) MUST_CHECK;
/* A macvlan in bridge mode or an ipvlan in L2 mode on `parent`, inside of the namespace. */
int link_make_child(int fd, const char *name, bool ipvlan, int parent, int namespace_fd,
                    struct err *err) MUST_CHECK;
int link_make_vlan(int fd, const char *name, int parent, uint16_t id, struct err *err) MUST_CHECK;
struct link_bond { /* numbered as in the kernel's Documentation/networking/bonding.rst */
    uint8_t mode, xmit_hash_policy, lacp_rate;
    uint32_t miimon_ms;
};
int link_make_bond(int fd, const char *name, const struct link_bond *bond,
                   struct err *err) MUST_CHECK;
int link_set_mac(int fd, int index, const uint8_t mac[6], struct err *err) MUST_CHECK;
/* "" removes it. */
int link_set_alias(int fd, int index, const char *alias, struct err *err) MUST_CHECK;
/* A tap, made unless it is there; it outlives the descriptor, which does not block. */
int link_open_tap(const char *name, int *ret_fd, struct err *err) MUST_CHECK;

/* mac NULL: the entry goes, if there is one. */
int link_neighbor(int fd, int index, struct route_ip ip, const uint8_t *mac,
                  struct err *err) MUST_CHECK;
/* The IPv4 address that a VXLAN link sends frames for `mac` to; NULL: the entry goes. */
int link_forwarding(int fd, int index, const uint8_t mac[6], const uint8_t *to,
                    struct err *err) MUST_CHECK;

#endif
