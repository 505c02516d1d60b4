/* See conflict.h. */
#include "drivers/net/lwip/conflict.h"

enum { SENDER_MAC = 8, SENDER_IP = 14, ARP_BYTES = 28 };
enum { PROBES = 3, MIN_RESPONSES = 2, MAX_CHECKS = 3, QUIET_MS = 10000 };

enum conflict_input conflict_check_input(struct conflict_check *c, struct str packet,
                                         int64_t now_ms)
{
    static const uint8_t ipv4_on_ethernet[] = {0, 1, 8, 0, 6, 4}, unspecified[4] = {0};
    if (!c->address.addr.family || packet.n < ARP_BYTES ||
        memcmp(packet.p, ipv4_on_ethernet, sizeof ipv4_on_ethernet) != 0)
        return CONFLICT_UNRELATED;
    const char *mac = packet.p + SENDER_MAC, *ip = packet.p + SENDER_IP;
    if (memcmp(ip, unspecified, 4) == 0)
        return CONFLICT_NOTED;
    if (memcmp(ip, c->control.ip, 4) == 0 && memcmp(mac, c->claimant, 6) == 0)
        c->proxied |= 1U << c->probes;
    if (memcmp(ip, c->address.addr.ip, 4) != 0)
        return CONFLICT_UNRELATED;
    if (memcmp(mac, c->proxy, 6) == 0)
        return CONFLICT_NOTED;
    if (c->running) {
        c->claimed |= 1U << c->probes;
        return CONFLICT_NOTED;
    }
    memcpy(c->claimant, mac, 6);
    c->running = true;
    c->probes = c->claimed = c->proxied = 0;
    c->checks = now_ms < c->quiet_at_ms ? c->checks + 1 : 1;
    return CONFLICT_STARTED;
}

/* Spread over the subnet, because a host with several addresses tends to have adjacent ones. */
static void choose_control(struct conflict_check *c)
{
    const unsigned bits = c->address.bits, size = bits > 24 && bits < 30 ? 1U << (32 - bits) : 256;
    c->control = c->address.addr;
    c->control.ip[3] ^= (uint8_t)(c->probes * size / (PROBES + 1));
}

static bool responded(unsigned after_probes)
{
    return __builtin_popcount(after_probes >> 1) >= MIN_RESPONSES;
}

enum conflict_step conflict_check_step(struct conflict_check *c, int64_t now_ms)
{
    if (c->probes < PROBES) {
        c->probes++;
        choose_control(c);
        return CONFLICT_PROBE;
    }
    c->running = false;
    c->quiet_at_ms = now_ms + QUIET_MS;
    if (responded(c->proxied)) {
        memcpy(c->proxy, c->claimant, sizeof c->proxy);
        return CONFLICT_PROXY;
    }
    return responded(c->claimed) || c->checks >= MAX_CHECKS ? CONFLICT_FOUND : CONFLICT_NONE;
}
