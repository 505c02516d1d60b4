/* See init_network.h. */
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "init/init_int.h"
#include "init/machine.h"
#include "kernel-glue/boot/machine.h"

enum {
    ADDRESS_WAIT_MS = 15000
}; /* then the cluster starts without an address: DHCP may come later */

/* No clock of this machine is right that says an earlier time: 2026-11-01. */
static const int64_t built_s = 1793491200;

static void seeded(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    uint64_t saved;
    if (rc < 0)
        console_error(&i->console, message);
    else if (result && imsg_get_u64(result, TAG_STEP_FIRST, &saved) &&
             machine_clock_at_least((int64_t)saved))
        log_warn("the machine's clock was behind the last boot: set to that");
}

static void no_address(void *ctx)
{
    struct init *i = ctx;
    if (i->met & NEED_ADDRESS)
        return;
    console_error(&i->console, "no address yet: neither DHCP nor keelson.yaml gives one");
    init_meet(i, NEED_ADDRESS);
}

static void address_set(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    struct machine_net net = {0};
    (void)result;
    if (rc < 0) {
        log_err("%s", message);
        console_error(&i->console, message);
        return;
    }
    for (size_t n = 0; n < i->network.lease.addr_count; n++)
        net.addrs[net.addr_count++] = i->network.lease.addrs[n];
    for (size_t n = 0; n < i->network.lease.dns_count; n++)
        net.resolvers[net.resolver_count++] = i->network.lease.dns[n];
    str_copy(net.search, sizeof net.search, str_of(i->network.lease.search));
    /* A restarted lease tells again what is known: nobody needs to hear that. */
    if (memcmp(&net, &i->sup.start.net, sizeof net) != 0)
        supervisor_set_net(&i->sup, &net);
    console_changed(&i->console);
    init_meet(i, NEED_ADDRESS);
}

static void leased(struct init *i, const struct imsg_in *m)
{
    struct config_network n;
    if (config_network_get(m, &n) < 0 || !n.interface[0])
        return;
    i->network.lease = n;
    i->network.address_text[0] = 0;
    i->network.routes_text[0] = 0;
    for (size_t a = 0; a < n.addr_count; a++) {
        char text[NET_ADDR_TEXT];
        size_t at = strlen(i->network.address_text);
        snprintf(i->network.address_text + at, sizeof i->network.address_text - at, "%s%s/%u",
                 a ? "," : "", net_addr_format(&n.addrs[a], false, text), n.prefix_lens[a]);
    }
    if (!n.addr_count) /* lost: what there is goes */
        snprintf(i->network.address_text, sizeof i->network.address_text, "none");
    snprintf(i->network.gateway_text, sizeof i->network.gateway_text, "none");
    if (n.gateway.family)
        net_addr_format(&n.gateway, false, i->network.gateway_text);
    snprintf(i->network.mtu_text, sizeof i->network.mtu_text, "%u", n.mtu);
    for (size_t r = 0; r < n.route_count; r++) {
        char to[NET_ADDR_TEXT], via[NET_ADDR_TEXT];
        size_t at = strlen(i->network.routes_text);
        snprintf(i->network.routes_text + at, sizeof i->network.routes_text - at, "%s%s/%u>%s",
                 r ? "," : "", net_addr_format(&n.routes[r].to, false, to), n.routes[r].bits,
                 net_addr_format(&n.routes[r].via, false, via));
    }
    struct setup_step s = {.argv = {"address", i->network.lease.interface, i->network.address_text,
                                    i->network.gateway_text, i->network.mtu_text,
                                    i->network.routes_text},
                           .fd = -1,
                           .done = address_set};
    init_step(i, s);
}

void init_network_message(struct init *i, struct imsg_in *m)
{
    uint64_t now;
    if (m->type == MSG_LEASE)
        leased(i, m);
    else if (m->type == MSG_CLOCK && imsg_get_u64(m, TAG_VALUE, &now) &&
             (int64_t)(now / 1000000000) >= built_s && machine_clock_set((int64_t)now) < 0)
        log_warn("the clock cannot be set");
}

void init_network_state_mounted(struct init *i)
{
    init_step(i, (struct setup_step){.argv = {"seed", INIT_STATE_DIR}, .fd = -1, .done = seeded});
}

void init_network_configured(struct init *i)
{
    loop_timer_set(i->loop, &i->network.address_wait, ADDRESS_WAIT_MS);
}

void init_network_start(struct init *i)
{
    /* Held so that the kernel sends no ICMP errors for the DHCP packets that lwIP reads. */
    const struct net_addr dhcp_client = {.family = 4, .port = 68};
    struct err err = {0};
    machine_clock_at_least(built_s);
    init_timer(i, &i->network.address_wait, no_address);
    if (machine_hold(&dhcp_client, &err) < 0)
        log_warn("%s", err.text);
}
