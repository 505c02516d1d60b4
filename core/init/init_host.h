/*
 * PID 1: the node's name, and the directories and files that pods expect of a host.
 *
 *   configuration read, state mounted --step host--> READY
 *                                          \--a new node without a name--> NEEDS_DHCP
 *   NEEDS_DHCP --an address, or the wait for one is over; step host--> READY
 *
 * Nothing that uses the name or runs pods starts before READY, because NEED_DATA waits for it.
 */
#ifndef INIT_INIT_HOST_H
#define INIT_INIT_HOST_H

#include "link/start_msg.h"
#include "loop/loop.h"

struct init;

enum init_host_phase { HOST_UNCONFIGURED, HOST_NEEDS_STATE, HOST_NEEDS_DHCP, HOST_READY };

struct init_host {
    enum init_host_phase phase;
    bool busy; /* the step runs, or waits for its retry */
    struct loop_timer retry;
    char configured_name[START_NAME];
};

/* Before the first call of init_meet. */
void init_host_start(struct init *i);
/* keelson.yaml has been applied; name is its `name` or "". Meets NEED_CONFIG as soon as the machine
 * has a name to send to the DHCP server. */
void init_host_configured(struct init *i, const char *name);
/* A prerequisite has been met or the machine's network has changed. */
void init_host_update(struct init *i);

#endif
