/* See filtered_listener.h. */
#include "kernel-glue/boot/filtered_listener.h"

#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/filter.h>

enum { LOOPBACK_INDEX = 1, BACKLOG = 1024, ETHERTYPE_IPV4 = 0x0800, ETHERTYPE_IPV6 = 0x86dd };
enum { INTERFACE = SKF_AD_OFF + SKF_AD_IFINDEX, ETHERTYPE = SKF_AD_OFF + SKF_AD_PROTOCOL };
enum {
    SOURCE4 = SKF_NET_OFF + 12,
    DESTINATION4 = SKF_NET_OFF + 16,
    DESTINATION6 = SKF_NET_OFF + 24
};
enum { FIXED_INSTRUCTIONS = 32, CLIENT_INSTRUCTIONS = 5 };
enum { CLIENTS_MAX = (BPF_MAXINSNS - FIXED_INSTRUCTIONS) / CLIENT_INSTRUCTIONS };
#define ACCEPT UINT32_MAX /* the bytes to keep */
#define DROP   0

static void put(struct sock_fprog *p, uint16_t code, uint32_t value)
{
    p->filter[p->len++] = (struct sock_filter){.code = code, .k = value};
}

static void load(struct sock_fprog *p, int field)
{
    put(p, BPF_LD | BPF_W | BPF_ABS, (uint32_t)field);
}

static void skip_unless(struct sock_fprog *p, uint32_t value, int instructions)
{
    put(p, BPF_JMP | BPF_JEQ | BPF_K, value);
    p->filter[p->len - 1].jf = (uint8_t)instructions;
}

static void accept_if(struct sock_fprog *p, uint32_t value)
{
    skip_unless(p, value, 1);
    put(p, BPF_RET | BPF_K, ACCEPT);
}

static uint32_t word_of(const struct net_addr *a, int index)
{
    uint32_t words[4];
    memcpy(words, a->ip, sizeof words);
    return ntohl(words[index]);
}

static void put_destination(struct sock_fprog *p, const struct net_addr *at)
{
    const bool six = at->family == 6;
    const int words = six ? 4 : 1;
    if (!six && at->ip[0] == IN_LOOPBACKNET) /* with route_localnet, neighbors can send to it */
        return;
    load(p, ETHERTYPE);
    skip_unless(p, six ? ETHERTYPE_IPV6 : ETHERTYPE_IPV4, 2 * words + 1);
    for (int i = 0; i < words; i++) {
        load(p, (six ? DESTINATION6 : DESTINATION4) + 4 * i);
        skip_unless(p, word_of(at, i), 2 * (words - i) - 1);
    }
    put(p, BPF_RET | BPF_K, ACCEPT);
}

/* The program counts against net.core.optmem_max, and the kernel expands each load from the packet.
 * So the source stays in the accumulator and the interface in the index register. */
static void put_sources(struct sock_fprog *p, const struct filtered_client *clients, size_t count)
{
    load(p, INTERFACE);
    put(p, BPF_MISC | BPF_TAX, 0);
    load(p, ETHERTYPE);
    skip_unless(p, ETHERTYPE_IPV6, 1);
    put(p, BPF_RET | BPF_K, DROP);
    load(p, SOURCE4);
    for (size_t i = 0; i < count; i++) {
        if (!clients[i].source.family)
            continue;
        skip_unless(p, word_of(&clients[i].source, 0), CLIENT_INSTRUCTIONS - 1);
        put(p, BPF_MISC | BPF_TXA, 0);
        accept_if(p, (uint32_t)clients[i].link);
        put(p, BPF_LD | BPF_IMM, word_of(&clients[i].source, 0));
    }
}

int filtered_listener_admit(int fd, const struct net_addr *at,
                            const struct filtered_client *clients, size_t count, struct err *err)
{
    struct sock_filter instructions[BPF_MAXINSNS];
    struct sock_fprog program = {.filter = instructions};
    if (count > CLIENTS_MAX)
        return err_set(err, E_LIMIT, "a socket filter holds at most %d clients", CLIENTS_MAX);
    load(&program, INTERFACE);
    accept_if(&program, LOOPBACK_INDEX);
    for (size_t i = 0; i < count; i++)
        if (!clients[i].source.family)
            accept_if(&program, (uint32_t)clients[i].link);
    put_destination(&program, at);
    put_sources(&program, clients, count);
    put(&program, BPF_RET | BPF_K, DROP);
    if (setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0)
        return 0;
    return err_set_errno(err, "attach a socket filter%s",
                         errno == ENOMEM ? " (raise net.core.optmem_max)" : "");
}

static int bind_wildcard(int fd, const struct net_addr *at)
{
    const struct sockaddr_in four = {.sin_family = AF_INET, .sin_port = htons(at->port)};
    const struct sockaddr_in6 six = {.sin6_family = AF_INET6, .sin6_port = htons(at->port)};
    const int on = 1, off = 0;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (at->family == 4)
        return bind(fd, (const void *)&four, sizeof four);
    setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
    return bind(fd, (const void *)&six, sizeof six);
}

int filtered_listener_open(const struct net_addr *at, int *ret_fd, struct err *err)
{
    const int fd =
        socket(at->family == 6 ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return err_set_errno(err, "socket");
    int rc = filtered_listener_admit(fd, at, NULL, 0, err);
    if (rc == 0 && (bind_wildcard(fd, at) < 0 || listen(fd, BACKLOG) < 0))
        rc = errno == EADDRINUSE
                 ? err_set(err, E_CONFLICT, "port %u is in use", at->port)
                 : err_set_errno(err, "bind to port %u of the host's other addresses", at->port);
    if (rc < 0)
        close(fd);
    else
        *ret_fd = fd;
    return rc;
}
