/* See packet.h. */
#include "kernel-glue/boot/packet.h"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <linux/if_packet.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"

enum { DHCP_CLIENT = 68, ICMPV6 = 58, SOLICITATION = 135, ADVERTISEMENT = 136, WHOLE = 0x40000 };

/* ARP, and UDP to the DHCP client. Frames of a VLAN belong to another interface; VLAN 0 only
 * carries a priority. X is the length of the IP header. */
static const struct sock_filter lease_filter[] = {
    /*  0 */ BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_VLAN_TAG_PRESENT)),
    /*  1 */ BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 0, 2, 0),
    /*  2 */ BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_VLAN_TAG)),
    /*  3 */ BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, 0xfff, 11, 0),
    /*  4 */ BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 12), /* EtherType */
    /*  5 */ BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_ARP, 8, 0),
    /*  6 */ BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_IP, 0, 8),
    /*  7 */ BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 23), /* protocol */
    /*  8 */ BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 17, 0, 6),
    /*  9 */ BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 20), /* fragment offset */
    /* 10 */ BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, 0x1fff, 4, 0),
    /* 11 */ BPF_STMT(BPF_LDX | BPF_B | BPF_MSH, 14),
    /* 12 */ BPF_STMT(BPF_LD | BPF_H | BPF_IND, 16), /* destination port */
    /* 13 */ BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, DHCP_CLIENT, 0, 1),
    /* 14 */ BPF_STMT(BPF_RET | BPF_K, WHOLE),
    /* 15 */ BPF_STMT(BPF_RET | BPF_K, 0),
};

static const struct sock_filter neighbors_filter[] = {
    BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 20), /* next header */
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ICMPV6, 0, 4),
    BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 54), /* type */
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SOLICITATION, 1, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ADVERTISEMENT, 0, 1),
    BPF_STMT(BPF_RET | BPF_K, WHOLE),
    BPF_STMT(BPF_RET | BPF_K, 0),
};

/* A socket for all protocols also sees the frames of the card's VLANs, which are other links. */
static const struct sock_filter claims_filter[] = {
    BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 12), /* EtherType */
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_ARP, 6, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETH_P_802_EX1, 5, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_IPV6, 0, 7),
    BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 20), /* next header */
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ICMPV6, 0, 5),
    BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 54), /* type */
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SOLICITATION, 0, 3),
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_VLAN_TAG_PRESENT)),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 0, 0, 1),
    BPF_STMT(BPF_RET | BPF_K, WHOLE),
    BPF_STMT(BPF_RET | BPF_K, 0),
};

static const struct sock_filter any_filter[] = {BPF_STMT(BPF_RET | BPF_K, WHOLE)};

#define FILTER(f) {.len = sizeof(f) / sizeof(f)[0], .filter = (struct sock_filter *)(f)}
static const struct {
    uint16_t protocol;
    struct sock_fprog program;
} uses[] = {
    [PACKET_LEASE] = {ETH_P_ALL, FILTER(lease_filter)},
    [PACKET_ARP] = {ETH_P_ARP, FILTER(any_filter)},
    [PACKET_ANNOUNCER] = {ETH_P_ALL, FILTER(claims_filter)},
    [PACKET_IPV6_NEIGHBORS] = {ETH_P_IPV6, FILTER(neighbors_filter)},
};

static int card_facts(int fd, const char *card, struct packet_card *facts, int *ret_index)
{
    struct ifreq r = {0};
    STR_MUST_FORMAT(r.ifr_name, sizeof r.ifr_name, "%s", card);
    if (ioctl(fd, SIOCGIFINDEX, &r) < 0)
        return -1;
    *ret_index = r.ifr_ifindex;
    if (ioctl(fd, SIOCGIFHWADDR, &r) < 0)
        return -1;
    memcpy(facts->mac, r.ifr_hwaddr.sa_data, sizeof facts->mac);
    if (ioctl(fd, SIOCGIFMTU, &r) < 0)
        return -1;
    facts->mtu = (uint16_t)r.ifr_mtu;
    return 0;
}

bool packet_card_of(const char *card, struct packet_card *ret_card)
{
    int index, fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;
    const bool found = card_facts(fd, card, ret_card, &index) == 0;
    close(fd);
    return found;
}

int packet_open(const char *card, enum packet_use use, int *ret_fd, struct packet_card *ret_card, struct err *err)
{
    struct sockaddr_ll at = {.sll_family = AF_PACKET, .sll_protocol = htons(uses[use].protocol)};
    struct packet_card facts;
    int index, on = 1;
    /* Protocol 0: nothing arrives before it is bound. */
    int fd = socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return err_set_errno(err, "packet socket");
    int rc = setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &uses[use].program, sizeof uses[use].program);
    if (rc == 0)
        rc = setsockopt(fd, SOL_PACKET, PACKET_IGNORE_OUTGOING, &on, sizeof on);
    if (rc == 0)
        rc = setsockopt(fd, SOL_PACKET, PACKET_AUXDATA, &on, sizeof on);
    if (rc == 0)
        rc = card_facts(fd, card, &facts, &index);
    if (rc == 0) {
        at.sll_ifindex = index;
        rc = bind(fd, (struct sockaddr *)&at, sizeof at);
    }
    if (rc < 0) {
        rc = err_set_errno(err, "packet socket on %s", card);
        close(fd);
        return rc;
    }
    *ret_fd = fd;
    *ret_card = facts;
    return 0;
}

/* What a neighbour on the same host sends has a checksum that its card was to compute, and there is
 * no such card: none is what UDP writes as 0. */
static void clear_checksum(unsigned char *frame, size_t n)
{
    enum { ETHERNET = 14, PROTOCOL = ETHERNET + 9, UDP = 17, CHECKSUM = 6 };
    size_t udp = ETHERNET + 4u * (n > ETHERNET ? frame[ETHERNET] & 15u : 0);
    if (n >= udp + 8 && frame[12] == ETHERTYPE_IP >> 8 && frame[13] == (ETHERTYPE_IP & 255) && frame[PROTOCOL] == UDP)
        frame[udp + CHECKSUM] = frame[udp + CHECKSUM + 1] = 0;
}

ssize_t packet_receive(int fd, void *frame, size_t room)
{
    union {
        struct cmsghdr align;
        char space[CMSG_SPACE(sizeof(struct tpacket_auxdata))];
    } control;
    struct iovec iov = {frame, room};
    struct msghdr h = {
        .msg_iov = &iov, .msg_iovlen = 1, .msg_control = control.space, .msg_controllen = sizeof control.space};
    ssize_t n = recvmsg(fd, &h, MSG_DONTWAIT | MSG_TRUNC);
    for (struct cmsghdr *c = n > 0 ? CMSG_FIRSTHDR(&h) : NULL; c; c = CMSG_NXTHDR(&h, c)) {
        struct tpacket_auxdata aux;
        if (c->cmsg_level != SOL_PACKET || c->cmsg_type != PACKET_AUXDATA || c->cmsg_len < CMSG_LEN(sizeof aux))
            continue;
        memcpy(&aux, CMSG_DATA(c), sizeof aux);
        if (aux.tp_status & TP_STATUS_CSUMNOTREADY)
            clear_checksum(frame, (size_t)n < room ? (size_t)n : room);
    }
    return n;
}
