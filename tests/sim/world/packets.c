/* Packet sockets on eth0. No frame is delivered, but the kernel of another machine responds to an
 * ARP probe while it has an added address, which is taken to be the one in question. */
#include <net/if.h>
#include <sys/ioctl.h>

#include "kernel.h"
#include "lib/net/neighbor.h"

struct packet_socket {
    struct file file;
    uint8_t reply[NEIGHBOR_FRAME];
    size_t reply_bytes; /* 0: there is none to read */
};

static long packet_read(struct file *f, struct transfer *t)
{
    struct packet_socket *s = (struct packet_socket *)f;
    const size_t n = MIN(t->n, s->reply_bytes);
    memcpy(t->p, s->reply, n);
    s->reply_bytes = 0;
    return n ? (long)n : -EAGAIN;
}

static bool are_connected(const struct machine *a, const struct machine *b)
{
    return a->cut_since_ns[b->number] == NEVER && b->cut_since_ns[a->number] == NEVER;
}

static long packet_write(struct file *f, struct transfer *t)
{
    struct packet_socket *s = (struct packet_socket *)f;
    const struct machine *own = caller()->machine;
    const struct str frame = str_make(t->p, t->n);
    struct net_addr wanted;
    for (int i = 0; i < WORLD_MACHINES && neighbor_asks(frame, &wanted); i++) {
        const uint8_t mac[] = {2, 0, 0, 0, 0, (uint8_t)(i + 1)};
        if (i == own->number || !world_has_added_address(i) ||
            !are_connected(own, &kernel.machines[i]))
            continue;
        s->reply_bytes = neighbor_reply(frame, mac, s->reply);
        file_notify(f, sim.now_ns);
    }
    return (long)t->n;
}

static unsigned packet_events(struct file *f)
{
    return POLLOUT | (((struct packet_socket *)f)->reply_bytes ? POLLIN : 0);
}

static long packet_ioctl(int request, void *argument)
{
    const char mac[] = {2, 0, 0, 0, 0, (char)(caller()->machine->number + 1)};
    struct ifreq *r = argument;
    if (request == SIOCGIFINDEX)
        r->ifr_ifindex = ETH0;
    else if (request == SIOCGIFMTU)
        r->ifr_mtu = ETH0_MTU;
    else if (request == SIOCGIFHWADDR)
        memcpy(r->ifr_hwaddr.sa_data, mac, sizeof mac);
    else
        unsupported("the ioctl", request);
    return 0;
}

struct file *packet_socket_new(int flags)
{
    static const struct file_ops ops = {.read = packet_read,
                                        .write = packet_write,
                                        .events = packet_events,
                                        .ioctl = packet_ioctl,
                                        .is_socket = true};
    return file_new(&ops, sizeof(struct packet_socket), O_RDWR | flags);
}
