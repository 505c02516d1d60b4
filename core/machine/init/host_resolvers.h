/* The name servers and search domains of a Linux host, as cluster DNS and pods use them. */
#ifndef INIT_HOST_RESOLVERS_H
#define INIT_HOST_RESOLVERS_H

#include "lib/ipc/start_msg.h"

/* Sets them from resolv.conf, or for the stub of systemd-resolved from its upstream servers. */
void host_resolvers_read(struct machine_net *n);

#endif
