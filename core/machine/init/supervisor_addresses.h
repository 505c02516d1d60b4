/*
 * On a Linux host, the supervisor runs the choice of machine/node_ip/address.h, and passes its
 * result and the host's resolvers to the roles. On the appliance `lease` does, and these functions
 * do nothing.
 */
#ifndef INIT_SUPERVISOR_ADDRESSES_H
#define INIT_SUPERVISOR_ADDRESSES_H

#include "drivers/netif/address_watch.h"
#include "machine/node_ip/address.h"

struct supervisor;

struct supervisor_addresses {
    struct address_watch watch;
    struct address_state state;
    struct loop_timer due, resolvers;
    struct err logged; /* the last problem */
};

/* Only on a Linux host, before its roles start. */
int supervisor_addresses_start(struct supervisor *s, struct err *err) MUST_CHECK;
void supervisor_addresses_stop(struct supervisor *s);
/* Chooses as at a start, because the cluster's CIDRs have changed. */
void supervisor_addresses_reset(struct supervisor *s);
/* Follows a change of network.node_ip, even if that leaves no address, so that its trial fails. */
void supervisor_addresses_select(struct supervisor *s, const char *node_ip);

#endif
