/* PID 1: passes on what the process `lease` reports, and decides when NEED_ADDRESS is met. */
#ifndef INIT_INIT_NETWORK_H
#define INIT_INIT_NETWORK_H

#include "init/init_clock.h"

struct init_network {
    struct loop_timer address_wait;
    struct init_clock clock;
};

/* Before any setup step. */
void init_network_start(struct init *i);
/* The configuration has been applied. */
void init_network_configured(struct init *i);
/* The state partition is mounted, and the processes' directories exist. */
void init_network_state_mounted(struct init *i);
/* Addresses or the clock have changed: meets NEED_ADDRESS if both are ready. */
void init_network_update(struct init *i);
/* A message of `lease`. */
void init_network_message(struct init *i, struct imsg_in *m);

#endif
