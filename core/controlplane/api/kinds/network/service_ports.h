/*
 * Maps from a Service's ports to values, so that no check compares each port with all others.
 * Running out of memory marks the arena as failed, which fails the request.
 */
#ifndef API_KINDS_NETWORK_SERVICE_PORTS_H
#define API_KINDS_NETWORK_SERVICE_PORTS_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

/* The port's protocol and the number in its `member`, which is "port" or "nodePort". */
struct str service_ports_key(struct arena *a, const struct json *port, const char *member);

/* Returns the value that the key already has; otherwise adds `value` and returns NULL. */
void *service_ports_add(struct map *m, struct arena *a, struct str key, void *value);

#endif
