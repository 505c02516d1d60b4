/*
 * Decides whether another host really uses an address of this one. Sans-I/O.
 *
 * RFC 5227 gives an address up after one or two packets, which switches, proxies and hosts that
 * are about to give way also send. Here a claim, an ARP packet with the address as its sender,
 * only starts a check: three probes. It is a conflict if claims follow two of them, or if a third
 * check in a row is needed. A host that also responds for other addresses does proxy ARP, and is
 * ignored from then on. The probes of others are no claims: the kernel responds to them.
 */
#ifndef DRIVERS_NET_LWIP_CONFLICT_H
#define DRIVERS_NET_LWIP_CONFLICT_H

#include "lib/base/str.h"
#include "lib/port/net_prefix.h"

enum { CONFLICT_STEP_MS = 700, CONFLICT_CHECK_MS = 4 * CONFLICT_STEP_MS /* until its result */ };

struct conflict_check {
    struct net_prefix address; /* family 0: none is in use. The rest starts as zeros */
    struct net_addr control;   /* another address of the subnet */
    uint8_t claimant[6], proxy[6];
    bool running;
    unsigned probes, checks;
    unsigned claimed, proxied; /* bit n: after probe n */
    int64_t quiet_at_ms;       /* a later check is not in a row with the last one */
};

enum conflict_input {
    CONFLICT_UNRELATED,
    CONFLICT_NOTED,   /* a probe or a claim */
    CONFLICT_STARTED, /* call conflict_check_step in CONFLICT_STEP_MS, or later */
};
/* packet: ARP from another host, without the Ethernet header. */
enum conflict_input conflict_check_input(struct conflict_check *c, struct str packet,
                                         int64_t now_ms);

enum conflict_step {
    CONFLICT_PROBE, /* for `address` and for `control`, and call again in CONFLICT_STEP_MS */
    CONFLICT_NONE,
    CONFLICT_PROXY,
    CONFLICT_FOUND,
};
enum conflict_step conflict_check_step(struct conflict_check *c, int64_t now_ms);

#endif
