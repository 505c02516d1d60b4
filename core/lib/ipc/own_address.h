/* The addresses at which clients and the other replicas reach this control plane node. */
#ifndef LINK_OWN_ADDRESS_H
#define LINK_OWN_ADDRESS_H

#include "lib/ipc/role_env.h"

#define API_PORT_SHARED_FILE \
    "api-port-shared" /* in the data directory: machine/init/api_listener.h */

/* The machine's first address, or loopback while it has none. Returns text. */
const char *own_address_primary(const struct role_env *env, char text[NET_ADDR_TEXT]);
/* The address and port that the replicas' port listens on; for a wildcard, the machine's first
 * address. "": there is none. */
void own_address_for_peers(const struct role_env *env, char text[NET_ADDR_TEXT]);

bool own_address_is_wildcard(const struct net_addr *listen);
/* Whether it can be an endpoint of the Service `kubernetes`, which is IPv4. */
bool own_address_is_endpoint(const struct net_addr *listen);

struct own_api {
    char address[NET_ADDR_TEXT];   /* for that Service: the one it listens on, or else `primary` */
    char endpoint[START_ENDPOINT]; /* for cluster-info; "": that address */
};
struct own_api own_address_of_api(const struct role_env *env, const char *primary);
/* IP:PORT at which the other control plane nodes reach this API server. Returns text. */
const char *own_address_for_members(const struct role_env *env, char text[NET_ADDR_TEXT]);

#endif
