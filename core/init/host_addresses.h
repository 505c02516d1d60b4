/*
 * Follows the addresses of a Linux host, which other programs manage, and passes them to the roles.
 *
 * Addresses that merely appear, such as those of bridges and VPNs, are ignored, since each change
 * restarts the kubelet. Once the host has lost one that the node uses, every change counts: the
 * replacement may come later. While the host has none at all, the node keeps the last ones.
 * The preferred node IP (init/machine.h) is taken whenever it appears.
 */
#ifndef INIT_HOST_ADDRESSES_H
#define INIT_HOST_ADDRESSES_H

#include "init/supervisor.h"

struct host_addresses {
    struct supervisor *supervisor;
    struct loop_timer timer;
    struct machine_net last; /* a change must be seen twice in a row */
    bool lost;
    struct err logged; /* the last problem */
};

/* Sets s->start.net, without telling the roles. */
void host_addresses_read(struct supervisor *s);
/* Follows a change of network.node_ip, even if that leaves no address, so that its trial fails. */
void host_addresses_select(struct supervisor *s, const char node_ip[CONFIG_NODE_IP]);
/* Runs as long as the supervisor's loop. */
void host_addresses_start(struct host_addresses *h, struct supervisor *s);

#endif
