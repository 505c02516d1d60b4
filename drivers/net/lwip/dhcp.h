/*
 * The options of DHCP messages (RFC 2131, 2132), with overloaded fields, long options (RFC 3396),
 * the domain search list (RFC 3397) and classless routes (RFC 3442). Sans-I/O. lwIP runs the
 * protocol; the content of a lease is read here.
 */
#ifndef DRIVERS_NET_LWIP_DHCP_H
#define DRIVERS_NET_LWIP_DHCP_H

#include "lib/base/err.h"
#include "lib/port/net_prefix.h"

/* In the directory of `lease`: the last config_url that a server sent, for the installer. */
#define DHCP_CONFIG_URL_FILE "config-url"

enum {
    DHCP_MAX_MESSAGE = 1500,
    DHCP_MAX_ROUTES = 32,
    DHCP_MAX_SERVERS = 4,
    DHCP_SEARCH = 256,
    DHCP_HOST_NAME = 64,
    DHCP_URL = 256,
    DHCP_EXTRA_BYTES = 6 + 6 + 2 + DHCP_HOST_NAME, /* see dhcp_request_options */
};

struct dhcp_route {
    struct net_prefix to;
    struct net_addr via; /* family 0: on-link */
};

struct dhcp_lease {
    struct net_prefix address;
    struct net_addr server;
    uint32_t seconds; /* UINT32_MAX: infinite */
    uint16_t mtu;     /* 0: not given */
    /* The classless routes, or else the default route of option 3. */
    struct dhcp_route routes[DHCP_MAX_ROUTES];
    size_t route_count;
    struct net_addr dns[DHCP_MAX_SERVERS], ntp[DHCP_MAX_SERVERS]; /* the first ones */
    size_t dns_count, ntp_count;
    char search[DHCP_SEARCH];       /* option 119, or else 15: lower case, space-separated */
    char host_name[DHCP_HOST_NAME]; /* first label of option 12, in lower case; or "" */
    char config_url[DHCP_URL];      /* of keelson.yaml: the site-specific option 234; or "" */
    const char *ignored;            /* static: an option that is invalid or too long; or NULL */
};

/* Reads a DHCPACK. -E_NOT_FOUND: another message. -E_INVALID: it grants no usable address. */
int dhcp_parse_ack(struct str message, struct dhcp_lease *ret_lease) MUST_CHECK;

/* Option 53, or 0. */
unsigned dhcp_message_type(struct str message);

/* Extends a message that has a parameter request list: by the options that lwIP does not request,
 * by the host name unless it is "", and in a DHCPDISCOVER by the wanted address unless its family
 * is 0. The buffer has room for DHCP_EXTRA_BYTES more. Returns by how many the message has grown.
 */
size_t dhcp_request_options(unsigned char *message, size_t n, const char *host_name,
                            const struct net_addr *wanted);

#endif
