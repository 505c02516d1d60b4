/*
 * Passes bridged traffic through the packet filter. Behind a plugin's bridge, the response of a
 * Service's backend on the same node otherwise misses the reverse NAT, and policies are bypassed.
 * The kernel never loads br_netfilter by itself.
 */
#ifndef DRIVERS_CNI_BRIDGE_NETFILTER_H
#define DRIVERS_CNI_BRIDGE_NETFILTER_H

#include <stdbool.h>

#include "lib/base/err.h"

/* Sets net.bridge.bridge-nf-call-iptables and -ip6tables. If they are missing and may_load is true,
 * runs modprobe first and waits for it. err names the consequence and the remedy. */
int bridge_netfilter_enable(bool may_load, struct err *err) MUST_CHECK;

#endif
