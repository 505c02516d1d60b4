/* The host ports of a pod: those of its containers and sidecars. */
#ifndef CLIENT_HOST_PORTS_H
#define CLIENT_HOST_PORTS_H

#include "lib/codec/json.h"

struct host_port {
    const char *protocol, *ip; /* ip "": every address */
    uint16_t port;
};

struct host_ports {
    struct host_port *at; /* sorted by port, protocol and IP */
    size_t count;
};

/* The result points into the spec and the arena; see arena.failed. */
void host_ports_read(struct arena *a, const struct json *spec, struct host_ports *ret_ports);
bool host_ports_conflict(const struct host_ports *a, const struct host_ports *b);

#endif
