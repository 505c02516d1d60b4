/*
 * Lets the pods of a Linux host reach an API whose --listen address cannot be an endpoint of the
 * Service `kubernetes`, such as the default 127.0.0.1. The endpoint is then the node's address, so
 * the socket is bound to all addresses, with a filter that admits only this host
 * (kernel-glue/boot/filtered_listener.h). `runtime` adds the pods to it.
 */
#ifndef INIT_API_LISTENER_H
#define INIT_API_LISTENER_H

#include "machine/init/supervisor.h"

/* Replaces ROLE_SOCKET_API where that is needed; call it before the roles start. If another program
 * has the port on another address, the API stays at --listen, and a warning is logged.
 * API_PORT_SHARED_FILE then keeps it there, since at the next boot that program may come second. */
int api_listener_open_to_pods(struct supervisor *s, struct err *err) MUST_CHECK;

#endif
