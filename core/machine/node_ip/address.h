/*
 * Chooses a node's addresses among the machine's, on a Linux host and on the appliance. No I/O.
 *
 *   address.h   the choice, and the ranking of interfaces
 *   classify.h  what a single address is good for
 *   home.h      what is stored, so that the next start chooses the same
 *
 * There is at most one node IP of each family, on the best interface. The Node lists them and the
 * addresses of other NICs and VPNs. Secondary addresses may move between machines or exist on
 * several, so they are in no Node and in no worker's certificate.
 *
 * A node IP that disappears is replaced at once by a successor on its interface, and otherwise
 * after ADDRESS_GRACE_MS, since DHCP clients and VPNs restart. Without a replacement, the primary
 * and the selected ones stay. Carrier and routes do not move a node IP that has a home.
 */
#ifndef ADDRESS_ADDRESS_H
#define ADDRESS_ADDRESS_H

#include "lib/ipc/start_msg.h"
#include "lib/port/host_address.h"

enum { ADDRESS_GRACE_MS = 20000 };

struct address_input {
    struct host_addresses kernel;
    /* The appliance's static and leased addresses, best first. They always count. Of the kernel's,
     * only those from router advertisements on the same links do, and only with dual_stack. */
    struct host_addresses configured;
    bool appliance, dual_stack;
    const struct cluster_net *cluster;
    bool cluster_guessed; /* a joining node has not learned the CIDRs yet */
    const char *node_ip;  /* network.node_ip, or "" */
    struct net_addr virtual_ip;
    struct net_addr listen; /* of the API: it counts even on a container bridge */
    int64_t now_ms;
};

/* Independent of network.node_ip, so that a node returns when a change of that key is reverted. */
struct address_home {
    char link[HOST_ADDRESS_NAME_BYTES]; /* on a Linux host; "": none yet */
    struct net_addr ips[2];             /* the last node IPs there: IPv4, IPv6 */
    bool kernel_order;                  /* a node from before 0.3.0 starts on the first interface */
};

/* Zeroed at the start, except for `home`. */
struct address_state {
    struct address_home home;
    struct address_current {
        struct host_address address; /* family 0: none */
        bool configured, external;
        int64_t replace_ms; /* 0: it is present */
    } current[2];
    struct net_addr previous[MACHINE_MAX_ADDRS]; /* the last result */
};

struct address_report {
    int64_t due_ms;     /* when to choose again without any event; 0: never */
    struct err problem; /* an address is missing or does not fit; code 0: none */
};

/* Sets the addresses of `net`: the primary node IP, the Node's other addresses with the IPv6 node
 * IP before others of its family, and the secondary ones. None while node_ip matches nothing. */
void address_choose(struct address_state *state, const struct address_input *in,
                    struct machine_net *net, struct address_report *ret_report);

/* For a restarted process without a stored home: prefers the node IPs of its last result. */
void address_state_resume(struct address_state *state, const struct machine_net *net);

/* What ranks an interface, most important first. */
struct address_link {
    uint8_t position;    /* in keelson.yaml */
    bool first_default;  /* it has a default route, and the node is new */
    bool home, current;  /* it had the node IP at the last start; it has it now */
    uint64_t tiebreaker; /* below 2^48 */
};
uint64_t address_link_rank(const struct address_link *link); /* lower is better */

#endif
