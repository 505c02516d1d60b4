/* See neighbor.h. */
#include "lib/net/neighbor.h"

enum {
    ETHERNET = 14, TYPE_ARP = 0x0806, TYPE_IPV6 = 0x86dd,
    /* ARP, from its beginning */
    ARP = 28, ARP_SENDER_MAC = 8, ARP_SENDER_IP = 14, ARP_TARGET_MAC = 18, ARP_TARGET_IP = 24,
    ARP_OPERATION = 6, ARP_REQUEST = 1, ARP_REPLY = 2,
    /* IPv6 and what follows it */
    IPV6 = 40, ICMPV6 = 58, SOLICITATION = 135, ADVERTISEMENT = 136, ND = 24, ND_TARGET = 8, ND_OPTION = 8,
};

static void put16(uint8_t *p, unsigned v)
{
    p[0] = (uint8_t)(v >> 8);
    p[1] = (uint8_t)v;
}

static unsigned get16(const uint8_t *p)
{
    return (unsigned)p[0] << 8 | p[1];
}

/* A request about itself (RFC 5227, 2.3); a probe has no sender's address yet (2.1.1). */
static size_t arp_frame(enum neighbor_kind kind, const uint8_t *mac, const struct net_addr *addr, uint8_t *f)
{
    static const uint8_t fixed[] = {0, 1, 8, 0, 6, 4, 0, 1}; /* Ethernet, IPv4, their sizes, request */
    uint8_t *arp = f + ETHERNET;
    memset(f, 0xff, 6);
    memcpy(f + 6, mac, 6);
    put16(f + 12, TYPE_ARP);
    memcpy(arp, fixed, sizeof fixed);
    memcpy(arp + ARP_SENDER_MAC, mac, 6);
    if (kind == NEIGHBOR_ANNOUNCEMENT)
        memcpy(arp + ARP_SENDER_IP, addr->ip, 4);
    memcpy(arp + ARP_TARGET_IP, addr->ip, 4);
    return ETHERNET + ARP;
}

/* Over the pseudo header (RFC 8200, 8.1) and the message, whose own sum is 0. */
static unsigned checksum(const uint8_t *ip, size_t size)
{
    uint32_t sum = ICMPV6 + (uint32_t)size;
    for (size_t i = 8; i < IPV6 + size; i += 2)
        sum += get16(ip + i);
    while (sum >> 16)
        sum = (sum & 0xffff) + (sum >> 16);
    return ~sum & 0xffff;
}

/* To all nodes, or, from nobody, to those who may have it (RFC 4862, 5.4.2). */
static size_t nd_frame(enum neighbor_kind kind, const uint8_t *mac, const struct net_addr *addr, uint8_t *f)
{
    bool here = kind == NEIGHBOR_ANNOUNCEMENT;
    uint8_t *ip = f + ETHERNET, *to = ip + 24, *icmp = ip + IPV6;
    size_t size = ND + (here ? ND_OPTION : 0);
    to[0] = 0xff;
    to[1] = 0x02;
    to[15] = 1;
    if (!here)
        memcpy(to, neighbor_group(addr).ip, 16);
    f[0] = f[1] = 0x33;
    memcpy(f + 2, to + 12, 4);
    memcpy(f + 6, mac, 6);
    put16(f + 12, TYPE_IPV6);
    ip[0] = 0x60;
    put16(ip + 4, (unsigned)size);
    ip[6] = ICMPV6;
    ip[7] = 255;
    if (here)
        memcpy(ip + 8, addr->ip, 16);
    icmp[0] = here ? ADVERTISEMENT : SOLICITATION;
    icmp[4] = here ? 0x20 : 0; /* override what you know */
    memcpy(icmp + ND_TARGET, addr->ip, 16);
    if (here) {
        icmp[ND] = 2; /* target's link-layer address, 8 bytes */
        icmp[ND + 1] = 1;
        memcpy(icmp + ND + 2, mac, 6);
    }
    put16(icmp + 2, checksum(ip, size));
    return ETHERNET + IPV6 + size;
}

size_t neighbor_frame(enum neighbor_kind kind, const uint8_t mac[NEIGHBOR_MAC], const struct net_addr *addr,
                      uint8_t ret_frame[NEIGHBOR_FRAME])
{
    memset(ret_frame, 0, NEIGHBOR_FRAME);
    return addr->family == 6 ? nd_frame(kind, mac, addr, ret_frame) : arp_frame(kind, mac, addr, ret_frame);
}

static int read_arp(const uint8_t *arp, const struct net_addr *addr)
{
    static const uint8_t none[4] = {0};
    if (memcmp(arp + ARP_SENDER_IP, addr->ip, 4) == 0)
        return NEIGHBOR_ANNOUNCEMENT;
    return memcmp(arp + ARP_SENDER_IP, none, 4) == 0 && memcmp(arp + ARP_TARGET_IP, addr->ip, 4) == 0 ? NEIGHBOR_PROBE : 0;
}

static int read_nd(const uint8_t *ip, const struct net_addr *addr)
{
    static const uint8_t none[16] = {0};
    const uint8_t *icmp = ip + IPV6;
    if (ip[6] != ICMPV6 || ip[7] != 255 || memcmp(icmp + ND_TARGET, addr->ip, 16) != 0)
        return 0;
    if (icmp[0] == ADVERTISEMENT)
        return NEIGHBOR_ANNOUNCEMENT;
    return icmp[0] == SOLICITATION && memcmp(ip + 8, none, 16) == 0 ? NEIGHBOR_PROBE : 0;
}

int neighbor_read(struct str frame, const struct net_addr *addr, uint8_t ret_mac[NEIGHBOR_MAC])
{
    const uint8_t *f = (const uint8_t *)frame.p;
    int said = 0;
    if (addr->family == 4 && frame.n >= ETHERNET + ARP && get16(f + 12) == TYPE_ARP)
        said = read_arp(f + ETHERNET, addr);
    else if (addr->family == 6 && frame.n >= ETHERNET + IPV6 + ND && get16(f + 12) == TYPE_IPV6)
        said = read_nd(f + ETHERNET, addr);
    if (said)
        memcpy(ret_mac, f + 6, NEIGHBOR_MAC);
    return said;
}

/* To its solicited-node group, or to the address itself by one who checks that it is still here. */
static bool solicits(const uint8_t *ip, struct net_addr *ret_addr)
{
    if (ip[6] != ICMPV6 || ip[7] != 255 || ip[8] == 0xff || get16(ip + IPV6) != SOLICITATION << 8)
        return false;
    *ret_addr = (struct net_addr){.family = 6};
    memcpy(ret_addr->ip, ip + IPV6 + ND_TARGET, 16);
    return true;
}

/* RFC 4861, 7.2.4: who has no address yet is answered through all nodes. */
static void address_advertisement(uint8_t *f, const uint8_t *solicitation)
{
    static const uint8_t none[16] = {0};
    const uint8_t *asker = solicitation + ETHERNET + 8;
    uint8_t *ip = f + ETHERNET, *icmp = ip + IPV6;
    if (memcmp(asker, none, 16) == 0)
        return;
    memcpy(f, solicitation + 6, NEIGHBOR_MAC);
    memcpy(ip + 24, asker, 16);
    icmp[4] |= 0x40; /* solicited */
    put16(icmp + 2, 0);
    put16(icmp + 2, checksum(ip, ND + ND_OPTION));
}

struct net_addr neighbor_group(const struct net_addr *addr)
{
    struct net_addr group = {.family = 6, .ip = {0xff, 0x02, [11] = 1, 0xff}};
    memcpy(group.ip + 13, addr->ip + 13, 3);
    return group;
}

bool neighbor_asks(struct str frame, struct net_addr *ret_addr)
{
    const uint8_t *f = (const uint8_t *)frame.p;
    if (frame.n >= ETHERNET + IPV6 + ND && get16(f + 12) == TYPE_IPV6)
        return solicits(f + ETHERNET, ret_addr);
    if (frame.n < ETHERNET + ARP || get16(f + 12) != TYPE_ARP)
        return false;
    const uint8_t *arp = f + ETHERNET;
    if (get16(arp + ARP_OPERATION) != ARP_REQUEST || memcmp(arp + ARP_SENDER_IP, arp + ARP_TARGET_IP, 4) == 0)
        return false;
    *ret_addr = (struct net_addr){.family = 4};
    memcpy(ret_addr->ip, arp + ARP_TARGET_IP, 4);
    return true;
}

size_t neighbor_reply(struct str request, const uint8_t mac[NEIGHBOR_MAC], uint8_t ret_frame[NEIGHBOR_FRAME])
{
    const char *asked = request.p + ETHERNET;
    struct net_addr addr = {0};
    neighbor_asks(request, &addr);
    const size_t size = neighbor_frame(NEIGHBOR_ANNOUNCEMENT, mac, &addr, ret_frame);
    if (addr.family == 6) {
        address_advertisement(ret_frame, (const uint8_t *)request.p);
        return size;
    }
    memcpy(ret_frame, asked + ARP_SENDER_MAC, NEIGHBOR_MAC);
    put16(ret_frame + ETHERNET + ARP_OPERATION, ARP_REPLY);
    memcpy(ret_frame + ETHERNET + ARP_TARGET_MAC, asked + ARP_SENDER_MAC, NEIGHBOR_MAC + 4);
    return size;
}
