/* See capture.h. */
#include "kernel-glue/boot/capture.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/filter.h>
#include <linux/if_packet.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

enum { INSTRUCTIONS_MAX = 64, BUFFER_BYTES = 4 * 1024 * 1024, WHOLE = 0x40000 };

#define LOAD_FIELD(field)                BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + (field)))
#define IF_EQUAL(value, then, otherwise) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, then, otherwise)
#define DROP                             BPF_STMT(BPF_RET | BPF_K, 0)

/* Each part drops the packet or continues with the next part. */
struct program {
    struct sock_filter code[INSTRUCTIONS_MAX];
    unsigned short count;
};

static void add(struct program *p, const struct sock_filter *code, size_t size)
{
    memcpy(p->code + p->count, code, size);
    p->count += size / sizeof *code;
}

/* Loopback shows each packet as it is sent and again as it is received. */
static void drop_duplicates(struct program *p)
{
    static const struct sock_filter code[] = {
        LOAD_FIELD(SKF_AD_HATYPE), IF_EQUAL(ARPHRD_LOOPBACK, 0, 3), LOAD_FIELD(SKF_AD_PKTTYPE),
        IF_EQUAL(PACKET_OUTGOING, 0, 1), DROP};
    add(p, code, sizeof code);
}

/* On a match, skips so many instructions. */
static void compare_address(struct program *p, const uint8_t *ip, unsigned words, unsigned offset,
                            unsigned skip)
{
    for (unsigned i = 0; i < words; i++) {
        const unsigned left = words - 1 - i;
        uint32_t word;
        memcpy(&word, ip + sizeof word * i, sizeof word);
        const struct sock_filter code[] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offset + 4 * i),
                                           IF_EQUAL(ntohl(word), left ? 0 : skip, 2 * left)};
        add(p, code, sizeof code);
    }
}

static void require_host(struct program *p, const struct net_addr *host)
{
    const bool v4 = host->family == 4;
    const unsigned words = v4 ? 1 : 4, source = v4 ? 12 : 8;
    const struct sock_filter family[] = {LOAD_FIELD(SKF_AD_PROTOCOL),
                                         IF_EQUAL(v4 ? ETHERTYPE_IP : ETHERTYPE_IPV6, 1, 0), DROP};
    add(p, family, sizeof family);
    compare_address(p, host->ip, words, source, 2 * words + 1);
    compare_address(p, host->ip, words, source + 4 * words, 1);
    add(p, &family[2], sizeof family[2]);
}

/* X is the length of the IP header. */
static void require_port(struct program *p, uint16_t port)
{
    const struct sock_filter code[] = {
        /*  0 */ LOAD_FIELD(SKF_AD_PROTOCOL),
        /*  1 */ IF_EQUAL(ETHERTYPE_IPV6, 0, 3),
        /*  2 */ BPF_STMT(BPF_LDX | BPF_IMM, 40),
        /*  3 */ BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 6), /* next header */
        /*  4 */ BPF_STMT(BPF_JMP | BPF_JA, 5),
        /*  5 */ IF_EQUAL(ETHERTYPE_IP, 0, 11),
        /*  6 */ BPF_STMT(BPF_LD | BPF_H | BPF_ABS, 6), /* fragment offset */
        /*  7 */ BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, 0x1fff, 9, 0),
        /*  8 */ BPF_STMT(BPF_LDX | BPF_B | BPF_MSH, 0),
        /*  9 */ BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 9), /* protocol */
        /* 10 */ IF_EQUAL(IPPROTO_TCP, 2, 0),
        /* 11 */ IF_EQUAL(IPPROTO_UDP, 1, 0),
        /* 12 */ IF_EQUAL(IPPROTO_SCTP, 0, 4),
        /* 13 */ BPF_STMT(BPF_LD | BPF_H | BPF_IND, 0),
        /* 14 */ IF_EQUAL(port, 3, 0),
        /* 15 */ BPF_STMT(BPF_LD | BPF_H | BPF_IND, 2),
        /* 16 */ IF_EQUAL(port, 1, 0),
        /* 17 */ DROP,
    };
    add(p, code, sizeof code);
}

static int configure(int fd, const struct capture_filter *f, unsigned index)
{
    static const struct sock_filter keep = BPF_STMT(BPF_RET | BPF_K, WHOLE);
    const struct sockaddr_ll at = {
        .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = (int)index};
    const int on = 1, buffer_bytes = BUFFER_BYTES;
    struct program p = {0};
    drop_duplicates(&p);
    if (f->host.family)
        require_host(&p, &f->host);
    if (f->port)
        require_port(&p, f->port);
    add(&p, &keep, sizeof keep);
    const struct sock_fprog program = {.len = p.count, .filter = p.code};
    /* A user namespace may not force it. */
    if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &buffer_bytes, sizeof buffer_bytes) < 0)
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_bytes, sizeof buffer_bytes);
    if (setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_TIMESTAMP, &on, sizeof on) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RXQ_OVFL, &on, sizeof on) < 0)
        return -1;
    return bind(fd, (const struct sockaddr *)&at, sizeof at);
}

int capture_open(const struct capture_filter *f, int *ret_fd, struct err *err)
{
    const unsigned index =
        f->interface[0] && strlen(f->interface) < IFNAMSIZ ? if_nametoindex(f->interface) : 0;
    if (f->interface[0] && !index)
        return err_set(err, E_NOT_FOUND, "the node has no interface \"%.40s\"", f->interface);
    /* Protocol 0: nothing arrives before it is bound. */
    const int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd >= 0 && configure(fd, f, index) == 0) {
        *ret_fd = fd;
        return 0;
    }
    const int rc = err_set_errno(err, "packet socket");
    if (fd >= 0)
        close(fd);
    return rc;
}

int capture_receive(int fd, void *bytes, size_t room, struct capture_packet *ret_packet,
                    struct err *err)
{
    union {
        struct cmsghdr align;
        char space[CMSG_SPACE(sizeof(struct timeval)) + CMSG_SPACE(sizeof(uint32_t))];
    } control;
    struct sockaddr_ll from = {0};
    struct timeval time = {0};
    struct iovec iov = {bytes, room};
    struct msghdr h = {.msg_name = &from,
                       .msg_namelen = sizeof from,
                       .msg_iov = &iov,
                       .msg_iovlen = 1,
                       .msg_control = control.space,
                       .msg_controllen = sizeof control.space};
    const ssize_t n = recvmsg(fd, &h, MSG_TRUNC);
    if (n < 0) /* the capture goes on when a link comes up again */
        return errno == EAGAIN || errno == EINTR || errno == ENETDOWN
                   ? 0
                   : err_set_errno(err, "packet socket");
    struct capture_packet packet = {.link = {.protocol = from.sll_protocol,
                                             .interface_index = htonl((uint32_t)from.sll_ifindex),
                                             .hardware_type = htons(from.sll_hatype),
                                             .packet_type = from.sll_pkttype,
                                             .address_bytes = from.sll_halen},
                                    .size_bytes = (size_t)n};
    memcpy(packet.link.address, from.sll_addr, sizeof packet.link.address);
    for (struct cmsghdr *c = CMSG_FIRSTHDR(&h); c; c = CMSG_NXTHDR(&h, c))
        if (c->cmsg_type == SO_TIMESTAMP)
            memcpy(&time, CMSG_DATA(c), sizeof time);
        else if (c->cmsg_type == SO_RXQ_OVFL)
            memcpy(&packet.dropped, CMSG_DATA(c), sizeof packet.dropped);
    packet.time_us = time.tv_sec * INT64_C(1000000) + time.tv_usec;
    *ret_packet = packet;
    return 1;
}
