/* PID 1: what the process `lease` needs, and what follows from its reports. */
#ifndef INIT_NETWORK_H
#define INIT_NETWORK_H

#include "machine/init/supervisor.h"

/* Before any step. */
void init_network_start(void);
/* Tells the processes, and writes /etc/resolv.conf. */
void init_network_set(struct supervisor *s, const struct machine_net *net);
/* Gives a `lease` that is running already its directory. */
void init_network_state_mounted(struct supervisor *s);
/* Tells it the node's name. */
void init_network_name_changed(struct supervisor *s);

#endif
