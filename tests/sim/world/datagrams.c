/* UDP on the LAN, with multicast. Until world_enable_udp, every datagram is dropped. */
#include "kernel.h"

enum { LOSS_ONE_IN = 2 }; /* on a lossy network */

struct datagram {
    struct list link;
    struct sockaddr_in from;
    size_t size;
    char bytes[];
};

static struct list ports = {&ports, &ports};
static world_multicast_fn *observer;
static bool enabled;

static struct sockaddr_in to_kernel(struct net_addr a)
{
    struct sockaddr_in k = {.sin_family = AF_INET, .sin_port = htons(a.port)};
    memcpy(&k.sin_addr, a.ip, sizeof k.sin_addr);
    return k;
}

static bool is_multicast(const struct sockaddr_in *a)
{
    return IN_MULTICAST(ntohl(a->sin_addr.s_addr));
}

struct sockaddr_in machine_sockaddr(int machine, unsigned port)
{
    return to_kernel(world_address(machine, (uint16_t)port));
}

void udp_bind(struct udp_port *p, struct file *f, const struct sockaddr_in *local)
{
    *p = (struct udp_port){.file = f, .machine = caller()->machine->number, .local = *local};
    list_init(&p->queue);
    list_push_back(&ports, &p->link);
}

bool udp_is_readable(const struct udp_port *p)
{
    return p->file && !list_empty(&p->queue);
}

long udp_receive(struct udp_port *p, struct transfer *t)
{
    if (!udp_is_readable(p))
        return -EAGAIN;
    struct datagram *d = LIST_FIRST(&p->queue, struct datagram, link);
    const size_t n = MIN(t->n, d->size);
    memcpy(t->p, d->bytes, n);
    if (t->address)
        *t->address = d->from;
    list_remove(&d->link);
    free(d);
    return (long)n;
}

void udp_close(struct udp_port *p)
{
    char ignored;
    while (udp_is_readable(p))
        udp_receive(p, &(struct transfer){.p = &ignored});
    if (p->file)
        list_remove(&p->link);
}

/* A socket belongs to the multicast group to which it is bound. */
static bool receives(const struct udp_port *p, const struct sockaddr_in *to)
{
    const in_addr_t own = machine_sockaddr(p->machine, 0).sin_addr.s_addr;
    return p->local.sin_port == to->sin_port &&
           (p->local.sin_addr.s_addr ?: own) == to->sin_addr.s_addr &&
           (is_multicast(to) || own == to->sin_addr.s_addr);
}

static void deliver(int sender, struct sockaddr_in from, struct sockaddr_in to, struct str bytes)
{
    struct udp_port *p;
    LIST_EACH (p, &ports, link) {
        if (!receives(p, &to) || kernel.machines[sender].cut_since_ns[p->machine] != NEVER ||
            (kernel.lossy && prng_below(&sim.entropy, LOSS_ONE_IN) == 0))
            continue;
        struct datagram *d = kernel_alloc(sizeof *d + bytes.n);
        *d = (struct datagram){.from = from, .size = bytes.n};
        memcpy(d->bytes, bytes.p, bytes.n);
        list_push_back(&p->queue, &d->link);
        file_notify(p->file, sim.now_ns + kernel_jitter(2 * MS));
    }
}

long udp_send(const struct udp_port *p, const struct transfer *t)
{
    const struct str bytes = str_make(t->p, t->n);
    if (!enabled || !p->file || !t->address)
        return (long)t->n;
    const uint16_t port = ntohs(p->local.sin_port);
    if (observer && is_multicast(t->address))
        observer(world_address(p->machine, port), bytes);
    deliver(p->machine, machine_sockaddr(p->machine, port), *t->address, bytes);
    return (long)t->n;
}

void world_enable_udp(world_multicast_fn *fn)
{
    enabled = true;
    observer = fn;
}

bool udp_is_enabled(void)
{
    return enabled;
}

void world_send_datagram(struct net_addr from, struct net_addr to, struct str bytes)
{
    deliver(WORKSTATION, to_kernel(from), to_kernel(to), bytes);
}
