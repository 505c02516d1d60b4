/* PID 1: applies the addresses and the time that the process `lease` reports. */
#ifndef INIT_INIT_NETWORK_H
#define INIT_INIT_NETWORK_H

#include "link/start_msg.h"
#include "loop/loop.h"

struct init;

struct init_network {
    struct loop_timer address_wait;
    struct config_network lease;
    char address_text[CONFIG_ADDRS * (NET_ADDR_TEXT + 5)], gateway_text[NET_ADDR_TEXT];
    char mtu_text[8], routes_text[CONFIG_ROUTES * (2 * NET_ADDR_TEXT + 6)];
};

/* Before any setup step. */
void init_network_start(struct init *i);
/* The configuration has been applied. */
void init_network_configured(struct init *i);
/* The state partition is mounted. */
void init_network_state_mounted(struct init *i);
/* A message of `lease`. */
void init_network_message(struct init *i, struct imsg_in *m);

#endif
