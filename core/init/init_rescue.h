/*
 * PID 1: keeps the rescue port (rescue/rescue.h) usable on a node that does not come up.
 *
 *   BOOTING --Ready--> HEALTHY
 *      `--60 s, or keelson.yaml is invalid--> UNHEALTHY --Ready--> HEALTHY
 *
 * While the node is UNHEALTHY, the console shows how to connect. If the node cannot be configured,
 * `lease` runs alone, with what could be salvaged of keelson.yaml (rescue/salvage.h).
 *
 * On leaving BOOTING, the node also collects the previous boot's kernel panic and has the kernel
 * record the next one.
 */
#ifndef INIT_INIT_RESCUE_H
#define INIT_INIT_RESCUE_H

#include "loop/loop.h"

struct init;

struct init_rescue {
    struct loop_timer timer;
    bool salvaging;   /* keelson.yaml is invalid, and its valid parts are read or in use */
    bool has_network; /* `lease` runs before NEED_CONFIG is met */
    bool panic_collected;
};

void init_rescue_start(struct init *i);
/* keelson.yaml is invalid, with another error than before. */
void init_rescue_config_invalid(struct init *i);
/* Before a valid configuration is applied. */
void init_rescue_config_valid(struct init *i);
/* Before the processes start that wait for these prerequisites (enum role_need). Returns those
 * that the supervisor is to take as met although they are not. */
unsigned init_rescue_meeting(struct init *i, unsigned need);
/* The console offers no rescue from now on: an installer is not meant to become Ready. */
void init_rescue_dismiss(struct init *i);
void init_rescue_node_ready(struct init *i);

#endif
