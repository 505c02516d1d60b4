/*
 * What other programs' rules in one hook do with a packet, found by reading the rules. A
 * rule with a match that is not understood, or that depends on history, counts as not matching.
 * Needs CAP_NET_ADMIN.
 */
#ifndef KERNEL_GLUE_NETLINK_FORWARD_TRACE_H
#define KERNEL_GLUE_NETLINK_FORWARD_TRACE_H

#include "lib/base/err.h"
#include "lib/port/net.h"

enum { TRACE_NAME_BYTES = 64, TRACE_JUMPS = 32, TRACE_STEPS = 100000 };

struct trace_packet { /* of TCP */
    struct net_addr from, to;
    char in[16], out[16]; /* interfaces, padded with zeros */
    bool reply;           /* else the first of its connection */
};

struct trace_drop {
    const char *family; /* "ip", "ip6", "inet"; NULL: the packet passes */
    char table[TRACE_NAME_BYTES], chain[TRACE_NAME_BYTES]; /* the base chain */
};

enum trace_hook { TRACE_INPUT = 1, TRACE_FORWARD, TRACE_OUTPUT }; /* NF_INET_* */

/* Tables whose names begin with `own` are left out. */
int forward_trace_nft(const struct trace_packet *p, enum trace_hook hook, const char *own,
                      struct trace_drop *ret_drop, struct err *err) MUST_CHECK;
/* Whether legacy iptables or ip6tables has a table `filter`. Asking loads no module. */
bool forward_trace_has_legacy(uint8_t family);
/* Only the forward hook. */
int forward_trace_legacy(const struct trace_packet *p, bool *ret_dropped,
                         struct err *err) MUST_CHECK;

/* For both: the bit of the packet's conntrack state, and whether an xtables match holds. */
uint32_t forward_trace_state(const struct trace_packet *p);
bool forward_trace_match(const struct trace_packet *p, const char *name, struct str data);

#endif
