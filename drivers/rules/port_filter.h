/*
 * The nftables rules of `firewall:`, which drop packets to Keelson's own ports by their source.
 *
 * The rules are stateless, so they also end the connections of a source that is no longer listed.
 * Their tables belong to a socket: no other program can change or flush them, and the kernel
 * removes them when that socket is closed.
 */
#ifndef DRIVERS_RULES_PORT_FILTER_H
#define DRIVERS_RULES_PORT_FILTER_H

#include "lib/codec/json.h"
#include "lib/port/net_prefix.h"

/* A port of 0 is not filtered. */
struct port_filter {
    const struct json *sources;                  /* `firewall`, validated */
    struct net_prefix pods[2];                   /* IPv4, IPv6; family 0: none */
    struct net_addr api, peers, kubelet, rescue; /* as they are bound */
    uint16_t health_port, ingress_metrics_port, dns_port;
    uint16_t udp_tunnel_port; /* 0: this machine has no tunnels of any type */
};

/* Adds tables with a new name, so that the previous ones can stay until these are in force. */
int port_filter_open(const struct port_filter *filter, int *ret_fd, struct err *err) MUST_CHECK;
/* On a host, the tunnels outlast that socket, so an ordinary table holds a copy of their rules.
 * Replaces the copy, or removes it if the filter has no tunnels. */
int port_filter_set_persistent(const struct port_filter *filter, struct err *err) MUST_CHECK;
bool port_filter_has_persistent(void);

#endif
