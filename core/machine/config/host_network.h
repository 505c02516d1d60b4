/* The interfaces that `network:` of keelson.yaml describes, as structs. */
#ifndef CONFIG_HOST_NETWORK_H
#define CONFIG_HOST_NETWORK_H

#include "lib/codec/json.h"
#include "lib/port/net_prefix.h"

enum {
    HOST_MAX_INTERFACES = 8,
    HOST_MAX_TOTAL_ADDRESSES = 8,
    HOST_MAX_ADDRESSES = 4, /* this and the following: per interface */
    HOST_MAX_ROUTES = 16,
    HOST_MAX_MEMBERS = 8,
    HOST_LINK_TEXT = 18,
};

/* The NTP Pool does not allow its default zone as a product's default. */
#define HOST_DEFAULT_NTP_SERVER "time.cloudflare.com"

/* In the order of the kernel's numbers. */
#define HOST_BOND_MODES                                                                  \
    "balance-rr", "active-backup", "balance-xor", "broadcast", "802.3ad", "balance-tlb", \
        "balance-alb"
#define HOST_BOND_HASH_POLICIES "layer2", "layer3+4", "layer2+3", "encap2+3", "encap3+4"
#define HOST_BOND_LACP_RATES    "slow", "fast"

/* Selects a link by its name, or a NIC by its permanent MAC address. */
struct host_link {
    char text[HOST_LINK_TEXT]; /* as written; "": not given */
    bool by_mac;
    uint8_t mac[6];
};

struct host_route {
    struct net_prefix to;
    struct net_addr via; /* family 0: on-link */
    uint32_t metric;     /* 0: the interface's */
    bool gateway;        /* from `gateway` or `gateway6`, which may be outside the subnets */
};

struct host_interface {
    struct host_link link; /* not given: any wired NIC */
    bool dhcp;
    struct net_prefix addresses[HOST_MAX_ADDRESSES];
    size_t address_count;
    struct host_route routes[HOST_MAX_ROUTES + 2];
    size_t route_count;
    uint32_t mtu; /* 0: not given */
    struct {
        uint16_t id; /* 0: not a VLAN */
        struct host_link parent;
    } vlan;
    struct {
        struct host_link members[HOST_MAX_MEMBERS];
        size_t member_count; /* 0: not a bond */
        uint8_t mode, hash_policy, lacp_rate;
        uint32_t miimon_ms;
    } bond;
};

struct host_network {
    struct host_interface interfaces[HOST_MAX_INTERFACES];
    size_t count; /* at least 1: without `interfaces`, the keys of `network` describe one */
};

/* False if the text is neither an interface name nor a unicast MAC address. */
bool host_link_parse(struct str text, struct host_link *ret_link);
bool host_link_equal(const struct host_link *a, const struct host_link *b);
/* An element of `routes`. False if `to` is neither a CIDR nor "default". */
bool host_route_read(const struct json *route, struct host_route *ret_route);
/* These expect values that have passed the rows of config_keys.c. `network` may be NULL. */
void host_interface_read(const struct json *entry, struct host_interface *ret_interface);
void host_network_read(const struct json *network, struct host_network *ret_network);

#endif
