/* See addresses.h. */
#include "tests/sim/controllers/addresses.h"

#include <stdlib.h>

#include "lib/net/mdns.h"
#include "tests/sim/controllers/requests.h"

enum { PEER_PORT = 2380, FIRST_FREE_OCTET = 20, FREE_OCTETS = 24, PROBING_MS = 5000 };

static const struct json *members; /* that the forger announces */

static struct machine *draw_node(void)
{
    for (;;) {
        struct machine *m = &machines[sim_below(MACHINES)];
        if (m->joined)
            return m;
    }
}

static void forge_response(const struct json *member, struct net_addr asker, struct str query)
{
    struct mdns_service s = {.instance = "forged",
                             .host = "forged",
                             .ca_hash = "sha256:0",
                             .port = API_PORT,
                             .member = strtoull(json_path_cstr(member, "spec.id"), NULL, 16),
                             .peer_port = PEER_PORT,
                             .addrs = {world_address(draw_node()->id, MDNS_PORT)},
                             .addr_count = 1};
    struct mdns_responder responder;
    CLEANUP_BUF struct buf out;
    int64_t now_ms = 0;
    buf_init(&out, 2 * MDNS_MESSAGE);
    mdns_responder_start(&responder, &s, now_ms, 1);
    for (; now_ms < PROBING_MS; now_ms += 250, buf_clear(&out))
        mdns_responder_step(&responder, now_ms, &out);
    mdns_responder_hear(&responder, query, &asker, now_ms, &out);
    if (!buf_len(&out))
        return;
    sim_trace("%s is announced at 10.0.0.%d", name_of(member), s.addrs[0].ip[3]);
    world_send_datagram(s.addrs[0], asker, buf_str(&out));
}

static void on_multicast(struct net_addr from, struct str bytes)
{
    JSON_EACH (member, members)
        if (from.port != MDNS_PORT && sim_chance(2))
            forge_response(member, from, bytes);
}

void addresses_enable_lan(void)
{
    world_enable_udp(on_multicast);
}

void addresses_forge(void)
{
    UNTIL(owner_list(MACHINE_API "/members", &members));
}

static void move(struct machine *m, uint8_t octet, bool *off)
{
    if (!off[m->id])
        machine_power_off(m);
    off[m->id] = true;
    sim_trace("node%d moves to 10.0.0.%d", m->id + 1, octet);
    world_move(m->id, octet);
}

void addresses_change(void)
{
    const struct machine *only = sim_chance(2) ? draw_node() : NULL;
    bool off[MACHINES] = {0};
    EACH_NODE (m) {
        if (only && m != only)
            continue;
        const uint8_t octet = sim_chance(2) ? world_address(draw_node()->id, 0).ip[3]
                                            : (uint8_t)(FIRST_FREE_OCTET + sim_below(FREE_OCTETS));
        EACH_NODE (other)
            if (world_address(other->id, 0).ip[3] == octet)
                move(other, world_address(m->id, 0).ip[3], off);
        move(m, octet, off);
    }
    owner_connect();
    EACH_NODE (m)
        if (off[m->id]) {
            owner_pause(5000);
            machine_power_on(m);
        }
}

const char *addresses_converged(void)
{
    char text[NET_ADDR_TEXT];
    const struct json *member;
    EACH_MEMBER (m) {
        const struct net_addr at = world_address(m->id, PEER_PORT);
        const char *reason = owner_get(machine_member_path(m), &member);
        const char *recorded = json_path_cstr(member, "spec.address");
        if (reason || !cstr_eq(recorded, net_addr_format(&at, true, text)))
            return reason ?: sim_text("the Member %s still has the address %s", m->name, recorded);
    }
    return NULL;
}
