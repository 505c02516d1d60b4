/* See lwip.h. */
#include "drivers/net/lwip/lwip.h"

#include <lwip/acd.h>
#include <lwip/autoip.h>
#include <lwip/dhcp.h>
#include <lwip/etharp.h>
#include <lwip/inet_chksum.h>
#include <lwip/init.h>
#include <lwip/netif.h>
#include <lwip/prot/autoip.h>
#include <lwip/prot/dhcp.h>
#include <lwip/prot/iana.h>
#include <lwip/timeouts.h>
#include <lwip/udp.h>
#include <netif/ethernet.h>
#include <sys/socket.h>
#include <unistd.h>

#undef mem_free /* lwipopts.h renames it to lwIP's, which cannot free what mem_zalloc returns */
#include "drivers/net/lwip/conflict.h"
#include "kernel-glue/boot/packet.h"
#include "kernel-glue/netlink/link_list.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/port/crypto.h"

enum {
    MTU = 1500, /* announced as the max size of a DHCP message */
    MAX_FRAME = 1536,
    FRAMES_PER_TURN = 64,
    IDLE_TICK_MS = 2000,
    AFTER_DECLINE_MS = 10000, /* RFC 2131 section 3.1.5 */
    DEFEND_MS = 10000,        /* RFC 5227 section 2.4 */
    WITHDRAW_TICKS = 2,       /* of lwIP's fine timer, for the caller to remove an address */
    DECLINE_BYTES = 300,
};
/* Offsets and sizes within a frame. */
enum { ETHER_TYPE = 12, ETHERNET = 14, ARP_SENDER = ETHERNET + 8 };
enum { IP_LENGTH = 2, IP_PROTOCOL = 9, IP_SUM = 10 };
enum { UDP_PORT = 2, UDP_LENGTH = 4, UDP_SUM = 6, UDP_HEADER = 8 };

struct lwip_stack {
    struct loop *loop;
    struct loop_timer timer;
    int64_t began_ms, paused_ms; /* lwIP's clock stands still while there is no port */
};

struct lwip_port {
    struct lwip_stack *stack;
    struct lwip_port_options o;
    struct netif netif;
    struct acd acd;
    struct autoip autoip;
    struct loop_fd watch;
    struct loop_timer after_decline, check_timer;
    struct conflict_check check; /* has the address in use */
    int64_t defend_at_ms;        /* not before */
    struct net_addr wanted;
    bool dhcp;
    bool asked_again; /* for the address in use, after an offer of another */
    bool muted;       /* lwIP's response to the current input is dropped */
};

/* ---- what lwIP needs from its platform ---- */

uint32_t sys_now(void);
uint32_t sys_now(void)
{
    const struct lwip_port *p = netif_list ? netif_list->state : NULL;
    return p ? (uint32_t)(loop_now_ms(p->stack->loop) - p->stack->began_ms) : 0;
}

unsigned lwip_port_rand(void)
{
    unsigned r;
    crypto_random(&r, sizeof r);
    return r;
}

/* dhcp_parse_ack reads them, per interface. */
void dhcp_set_ntp_servers(u8_t count, const ip4_addr_t *addrs)
{
    (void)count;
    (void)addrs;
}

static ip4_addr_t to_ip4(const struct net_addr *a)
{
    ip4_addr_t ip;
    memcpy(&ip.addr, a->ip, 4);
    return ip;
}

/* ---- timers ---- */

/* lwIP's timers tick ten times a second, whether or not they have anything to count. */
static uint32_t needed_tick_ms(const struct lwip_port *p)
{
    const struct dhcp *d = netif_dhcp_data(&p->netif);
    if (p->acd.state != ACD_STATE_OFF && p->acd.state != ACD_STATE_ONGOING)
        return ACD_TMR_INTERVAL;
    return d && d->request_timeout ? DHCP_FINE_TIMER_MSECS : IDLE_TICK_MS;
}

static void arm(struct lwip_stack *s)
{
    uint32_t tick_ms = IDLE_TICK_MS;
    for (const struct netif *n = netif_list; n; n = n->next)
        tick_ms = LWIP_MIN(tick_ms, needed_tick_ms(n->state));
    int64_t due_ns = loop_now_ns(s->loop) + (int64_t)tick_ms * 1000000;
    if (netif_list && (!loop_timer_armed(&s->timer) || s->timer.due_ns > due_ns))
        loop_timer_set(s->loop, &s->timer, tick_ms);
}

static void tick(void *ctx)
{
    /* lwIP falls back to a link-local address unless it believes that it already has. */
    for (const struct netif *n = netif_list; n; n = n->next)
        ((struct lwip_port *)n->state)->autoip.state = AUTOIP_STATE_CHECKING;
    if (netif_list)
        sys_check_timeouts();
    arm(ctx);
}

/* ---- sending ---- */

static unsigned get16(const unsigned char *p)
{
    return (unsigned)p[0] << 8 | p[1];
}

static void add16(unsigned char *p, size_t by)
{
    size_t n = get16(p) + by;
    p[0] = (unsigned char)(n >> 8);
    p[1] = (unsigned char)n;
}

/* The offset of the UDP header in an IPv4 frame for this port; 0 for any other frame. */
static size_t udp_offset(const unsigned char *f, size_t size, unsigned port)
{
    if (size <= ETHERNET + IP_PROTOCOL || get16(f + ETHER_TYPE) != ETHTYPE_IP ||
        f[ETHERNET + IP_PROTOCOL] != IP_PROTO_UDP)
        return 0;
    size_t at = ETHERNET + 4u * (f[ETHERNET] & 15u);
    return size >= at + UDP_HEADER && get16(f + at + UDP_PORT) == port ? at : 0;
}

static struct str udp_payload(const unsigned char *f, size_t size, size_t udp)
{
    return str_make(f + udp + UDP_HEADER, size - udp - UDP_HEADER);
}

static size_t request_options(const struct lwip_port *p, unsigned char *f, size_t size, size_t udp)
{
    size_t added = dhcp_request_options(f + udp + UDP_HEADER, size - udp - UDP_HEADER,
                                        p->o.host_name, &p->wanted);
    add16(f + ETHERNET + IP_LENGTH, added);
    add16(f + udp + UDP_LENGTH, added);
    memset(f + udp + UDP_SUM, 0, 2); /* optional in IPv4 */
    memset(f + ETHERNET + IP_SUM, 0, 2);
    uint16_t sum = inet_chksum(f + ETHERNET, (uint16_t)(udp - ETHERNET));
    memcpy(f + ETHERNET + IP_SUM, &sum, sizeof sum);
    return size + added;
}

static err_t output(struct netif *n, struct pbuf *packet)
{
    const struct lwip_port *p = n->state;
    unsigned char frame[MAX_FRAME + DHCP_EXTRA_BYTES];
    size_t size = pbuf_copy_partial(packet, frame, MAX_FRAME, 0);
    if (size != packet->tot_len)
        return ERR_BUF;
    size_t udp = udp_offset(frame, size, LWIP_IANA_PORT_DHCP_SERVER);
    /* lwIP counts in minutes, and releases a lease that it takes for expired. */
    if (p->muted || (udp && dhcp_message_type(udp_payload(frame, size, udp)) == DHCP_RELEASE))
        return ERR_OK;
    if (udp)
        size = request_options(p, frame, size, udp);
    return send(p->o.packet_fd, frame, size, MSG_DONTWAIT) == (ssize_t)size ? ERR_OK : ERR_IF;
}

/* ---- conflicts ---- */

static void put_option(unsigned char *message, size_t *at, uint8_t code, const void *value,
                       uint8_t n)
{
    message[(*at)++] = code;
    message[(*at)++] = n;
    memcpy(message + *at, value, n);
    *at += n;
}

/* DHCPDECLINE (RFC 2131 section 4.4.4). lwIP sends one only if it probes before using a lease. */
static void send_decline(struct lwip_port *p, const struct dhcp *d)
{
    static const unsigned char cookie[] = {0x63, 0x82, 0x53, 0x63}, type = DHCP_DECLINE;
    unsigned char message[DECLINE_BYTES] = {DHCP_BOOTREQUEST, 1, 6};
    size_t at = DHCP_OPTIONS_OFS;
    struct udp_pcb *pcb = udp_new();
    struct pbuf *packet = pbuf_alloc(PBUF_TRANSPORT, sizeof message, PBUF_RAM);
    crypto_random(message + offsetof(struct dhcp_msg, xid), 4);
    memcpy(message + offsetof(struct dhcp_msg, chaddr), p->o.mac, sizeof p->o.mac);
    memcpy(message + DHCP_MSG_LEN, cookie, sizeof cookie);
    put_option(message, &at, DHCP_OPTION_MESSAGE_TYPE, &type, 1);
    put_option(message, &at, DHCP_OPTION_REQUESTED_IP, &p->acd.ipaddr.addr, 4);
    put_option(message, &at, DHCP_OPTION_SERVER_ID, &ip_2_ip4(&d->server_ip_addr)->addr, 4);
    message[at] = DHCP_OPTION_END;
    if (pcb && packet && pbuf_take(packet, message, sizeof message) == ERR_OK) {
        ip_set_option(pcb, SOF_BROADCAST);
        pcb->local_port = LWIP_IANA_PORT_DHCP_CLIENT;
        if (udp_sendto_if_src(pcb, packet, IP_ADDR_BROADCAST, LWIP_IANA_PORT_DHCP_SERVER, &p->netif,
                              IP4_ADDR_ANY) != ERR_OK)
            log_warn("cannot send DHCPDECLINE");
    }
    if (packet)
        pbuf_free(packet);
    if (pcb)
        udp_remove(pcb);
}

static void restart_after_decline(void *ctx)
{
    struct lwip_port *p = ctx;
    if (lwip_port_start_dhcp(p, NULL) < 0)
        loop_timer_set(p->stack->loop, &p->after_decline, AFTER_DECLINE_MS);
}

static void stop_defending(struct lwip_port *p)
{
    acd_stop(&p->acd);
    p->check.address.addr.family = 0;
    loop_timer_cancel(p->stack->loop, &p->check_timer);
}

static void give_way(struct lwip_port *p)
{
    if (dhcp_supplied_address(&p->netif))
        send_decline(p, netif_dhcp_data(&p->netif));
    bool dhcp = p->dhcp;
    lwip_port_stop(p);
    if (dhcp)
        loop_timer_set(p->stack->loop, &p->after_decline, AFTER_DECLINE_MS);
    p->o.events->conflict(p->o.ctx, p->check.claimant);
}

/* A packet that cannot be sent counts as lost, here and in defend. */
static void continue_check(void *ctx)
{
    struct lwip_port *p = ctx;
    char text[NET_ADDR_TEXT];
    const enum conflict_step step = conflict_check_step(&p->check, loop_now_ms(p->stack->loop));
    if (step == CONFLICT_PROBE) {
        const ip4_addr_t control = to_ip4(&p->check.control);
        etharp_acd_probe(&p->netif, &p->acd.ipaddr);
        etharp_acd_probe(&p->netif, &control);
        loop_timer_set(p->stack->loop, &p->check_timer, CONFLICT_STEP_MS);
    } else if (step == CONFLICT_FOUND) {
        give_way(p);
    } else {
        log_info("keeping %s: " MAC_FMT " has claimed it, but %s",
                 net_addr_format(&p->check.address.addr, false, text), MAC_ARG(p->check.claimant),
                 step == CONFLICT_PROXY ? "does proxy ARP" : "does not use it");
    }
}

/* While lwIP still probes, its own announcements are yet to come. Afterwards the check begins late,
 * because the claimant may be a node that is checking too, and both would give way. */
static void defend(struct lwip_port *p)
{
    const int64_t now_ms = loop_now_ms(p->stack->loop);
    const bool established = p->acd.state == ACD_STATE_ONGOING;
    if (established && now_ms >= p->defend_at_ms) {
        etharp_acd_announce(&p->netif, &p->acd.ipaddr);
        p->defend_at_ms = now_ms + DEFEND_MS;
    }
    loop_timer_set(p->stack->loop, &p->check_timer,
                   CONFLICT_STEP_MS + (established ? CONFLICT_CHECK_MS : 0));
}

/* lwIP only probes and announces: input_arp keeps from it what it would take for a conflict. */
static void ignore_acd(struct netif *n, acd_callback_enum_t what)
{
    (void)n;
    (void)what;
}

void lwip_port_probe(struct lwip_port *p, const struct net_prefix *address)
{
    ip4_addr_t ip = to_ip4(&address->addr);
    netif_set_link_up(&p->netif);
    if (p->acd.state == ACD_STATE_OFF || !ip4_addr_eq(&p->acd.ipaddr, &ip)) {
        stop_defending(p);
        p->check = (struct conflict_check){.address = *address};
        acd_start(&p->netif, &p->acd, ip);
    }
    arm(p->stack);
}

/* ---- receiving ---- */

static void input(struct lwip_port *p, const unsigned char *frame, size_t size)
{
    struct pbuf *packet = pbuf_alloc(PBUF_RAW, (uint16_t)size, PBUF_RAM);
    if (packet && (pbuf_take(packet, frame, (uint16_t)size) != ERR_OK ||
                   p->netif.input(packet, &p->netif) != ERR_OK))
        pbuf_free(packet);
}

static void bound(struct lwip_port *p, const struct dhcp_lease *lease, struct str message)
{
    struct dhcp *d = netif_dhcp_data(&p->netif);
    /* For unicast renewals: lwIP takes the server only from an offer, the gateway from option 3. */
    ip4_addr_t server = to_ip4(&lease->server);
    if (lease->server.family)
        ip_addr_copy_from_ip4(d->server_ip_addr, server);
    for (size_t i = 0; i < lease->route_count; i++) {
        ip4_addr_t gateway = to_ip4(&lease->routes[i].via);
        if (!lease->routes[i].to.bits)
            netif_set_gw(&p->netif, &gateway);
    }
    d->request_timeout = 0;
    p->wanted = lease->address.addr;
    p->asked_again = false;
    lwip_port_probe(p, &lease->address);
    p->o.events->leased(p->o.ctx, lease, message);
}

/* The DHCPDISCOVER waits until the address is gone: a server offers none that responds to ping. */
static void withdraw(struct lwip_port *p)
{
    struct dhcp *d = netif_dhcp_data(&p->netif);
    d->state = DHCP_STATE_BACKING_OFF;
    d->request_timeout = WITHDRAW_TICKS;
    stop_defending(p);
    p->o.events->rejected(p->o.ctx);
}

static bool offers_other_than_used(const struct lwip_port *p, struct str message)
{
    const struct net_addr *used = &p->check.address.addr;
    return used->family && dhcp_message_type(message) == DHCP_OFFER &&
           memcmp(message.p + offsetof(struct dhcp_msg, yiaddr), used->ip, 4) != 0;
}

/* A server that has lost its leases may have pinged the wanted address, and found this node. An
 * authoritative one still grants it in INIT-REBOOT. Any other offers it once it is out of use. */
static void refuse_offer(struct lwip_port *p)
{
    struct dhcp *d = netif_dhcp_data(&p->netif);
    if (p->asked_again) {
        withdraw(p);
        return;
    }
    p->asked_again = true;
    d->offered_ip_addr = to_ip4(&p->check.address.addr);
    d->state = DHCP_STATE_REBOOTING;
    dhcp_network_changed_link_up(&p->netif);
}

/* lwIP decides whether a message is for this client: its state tells. */
static void input_dhcp(struct lwip_port *p, const unsigned char *frame, size_t size, size_t udp)
{
    const struct dhcp *d = netif_dhcp_data(&p->netif);
    struct str message = udp_payload(frame, size, udp);
    struct dhcp_lease lease;
    if (!d || d->state == DHCP_STATE_BOUND)
        return;
    int rc = dhcp_parse_ack(message, &lease);
    if (rc == -E_INVALID) {
        log_warn("ignoring a DHCPACK with an invalid address or netmask");
        return;
    }
    const unsigned before = d->state;
    const bool nak = dhcp_message_type(message) == DHCP_NAK;
    const bool unwanted = offers_other_than_used(p, message);
    p->muted = nak || unwanted;
    input(p, frame, size);
    p->muted = false;
    if (d->state == before)
        return;
    if (d->state == DHCP_STATE_BOUND && rc == 0)
        bound(p, &lease, message);
    else if (unwanted)
        refuse_offer(p);
    else if (nak && (before != DHCP_STATE_REQUESTING || p->check.address.addr.family))
        withdraw(p);
    else if (nak) /* or it might offer and refuse that address forever */
        p->wanted.family = 0;
}

static void input_arp(struct lwip_port *p, const unsigned char *frame, size_t size)
{
    const enum conflict_input what = conflict_check_input(
        &p->check, str_make(frame + ETHERNET, size - ETHERNET), loop_now_ms(p->stack->loop));
    if (what == CONFLICT_UNRELATED)
        input(p, frame, size);
    else if (what == CONFLICT_STARTED)
        defend(p);
}

static void readable(void *ctx, unsigned events)
{
    struct lwip_port *p = ctx;
    unsigned char frame[MAX_FRAME];
    (void)events;
    for (int i = 0; i < FRAMES_PER_TURN; i++) {
        ssize_t n = packet_receive(p->o.packet_fd, frame, sizeof frame);
        if (n <= 0)
            break;
        size_t size = (size_t)n;
        if (size > sizeof frame || size < ETHERNET + SIZEOF_ETHARP_HDR)
            continue;
        size_t udp = udp_offset(frame, size, LWIP_IANA_PORT_DHCP_CLIENT);
        if (udp)
            input_dhcp(p, frame, size, udp);
        else if (get16(frame + ETHER_TYPE) == ETHTYPE_ARP &&
                 !p->o.events->is_local_mac(p->o.ctx, frame + ARP_SENDER))
            input_arp(p, frame, size);
    }
    arm(p->stack);
}

/* ---- ports ---- */

void lwip_port_stop(struct lwip_port *p)
{
    struct dhcp *d = netif_dhcp_data(&p->netif);
    if (d && d->state != DHCP_STATE_OFF) {
        d->state = DHCP_STATE_INIT; /* or it would release the lease */
        dhcp_stop(&p->netif);
    }
    p->dhcp = p->asked_again = false;
    stop_defending(p);
    loop_timer_cancel(p->stack->loop, &p->after_decline);
    netif_set_link_down(&p->netif);
    netif_set_addr(&p->netif, IP4_ADDR_ANY4, IP4_ADDR_ANY4, IP4_ADDR_ANY4);
}

int lwip_port_start_dhcp(struct lwip_port *p, const struct net_addr *previous)
{
    lwip_port_stop(p);
    if (dhcp_start(&p->netif) != ERR_OK) /* sends nothing while the link is down */
        return -E_NOMEM;
    p->dhcp = true;
    p->wanted = previous ? *previous : (struct net_addr){0};
    if (previous) {
        struct dhcp *d = netif_dhcp_data(&p->netif);
        d->offered_ip_addr = to_ip4(previous);
        d->state = DHCP_STATE_REBOOTING;
    }
    netif_set_link_up(&p->netif);
    arm(p->stack);
    return 0;
}

static err_t init_netif(struct netif *n)
{
    const struct lwip_port *p = n->state;
    n->name[0] = 'k';
    n->name[1] = 'n';
    n->output = etharp_output;
    n->linkoutput = output;
    n->mtu = MTU;
    n->hwaddr_len = sizeof p->o.mac;
    memcpy(n->hwaddr, p->o.mac, sizeof p->o.mac);
    n->flags = NETIF_FLAG_BROADCAST | NETIF_FLAG_ETHARP | NETIF_FLAG_ETHERNET;
    return ERR_OK;
}

int lwip_port_new(struct lwip_stack *s, const struct lwip_port_options *o,
                  struct lwip_port **ret_port)
{
    struct lwip_port *p = mem_zalloc(sizeof *p);
    if (!p)
        return -E_NOMEM;
    p->stack = s;
    p->o = *o;
    loop_fd_init(&p->watch, readable, p);
    loop_timer_init(&p->after_decline, restart_after_decline, p);
    loop_timer_init(&p->check_timer, continue_check, p);
    if (!netif_list) {
        s->began_ms += loop_now_ms(s->loop) - s->paused_ms;
        s->paused_ms = loop_now_ms(s->loop);
    }
    int rc = loop_fd_add(s->loop, &p->watch, o->packet_fd, POLL_IN);
    if (rc == 0 && !netif_add_noaddr(&p->netif, p, init_netif, ethernet_input))
        rc = -E_LIMIT;
    if (rc < 0) {
        loop_fd_remove(s->loop, &p->watch);
        mem_free(p);
        return rc;
    }
    autoip_set_struct(&p->netif, &p->autoip);
    acd_add(&p->netif, &p->acd, ignore_acd);
    netif_set_up(&p->netif);
    *ret_port = p;
    return 0;
}

void lwip_port_free(struct lwip_port *p)
{
    if (!p)
        return;
    lwip_port_stop(p);
    dhcp_cleanup(&p->netif);
    netif_remove(&p->netif);
    p->stack->paused_ms = loop_now_ms(p->stack->loop);
    loop_fd_remove(p->stack->loop, &p->watch);
    close(p->o.packet_fd);
    mem_free(p);
}

int lwip_stack_new(struct loop *loop, struct lwip_stack **ret_stack)
{
    struct lwip_stack *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->loop = loop;
    s->began_ms = s->paused_ms = loop_now_ms(loop);
    loop_timer_init(&s->timer, tick, s);
    lwip_init();
    *ret_stack = s;
    return 0;
}

void lwip_stack_free(struct lwip_stack *s)
{
    if (!s)
        return;
    loop_timer_cancel(s->loop, &s->timer);
    mem_free(s);
}
