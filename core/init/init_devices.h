/* PID 1: kernel modules and hotplug. */
#ifndef INIT_INIT_DEVICES_H
#define INIT_INIT_DEVICES_H

#include "loop/loop.h"

struct init;

struct init_devices {
    int uevent_fd;
    struct loop_fd uevents;
    struct loop_timer timer;
    bool held, running, again;
};

void init_devices_start(struct init *i);
/* The node is Ready, or runs its first pod. */
void init_devices_node_reached(struct init *i, bool pod);

#endif
