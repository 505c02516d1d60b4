/* The named ports of a pod's containers and sidecars, for Services and NetworkPolicies. */
#ifndef CLIENT_NAMED_PORTS_H
#define CLIENT_NAMED_PORTS_H

#include "lib/codec/json.h"
#include "lib/port/rules.h"

struct named_port {
    struct str name;
    enum rules_protocol protocol;
    uint16_t number;
    uint32_t position; /* of several with one name and protocol, the first counts */
};

struct named_ports { /* sorted by name and protocol, and distinct */
    struct named_port *at;
    size_t count;
};

/* They live as long as the arena and the pod. Empty if the arena fails. */
struct named_ports named_ports_of(struct arena *a, const struct json *pod);
/* protocol: as the API names it. 0: there is none. */
uint16_t named_ports_find(const struct named_ports *ports, struct str name, const char *protocol);

#endif
