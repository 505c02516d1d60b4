/*
 * AddressGroups: the pod addresses that a NetworkPolicy peer or named port resolves to. A node may
 * read only its own pods, so a controller computes the groups and nodes read them.
 *
 * A group lives in its policy's namespace and is named by a hash of its spec. Both sides derive the
 * name from the policy alone, so a changed policy never uses the addresses of its previous version.
 */
#ifndef CLIENT_ADDRESS_GROUP_H
#define CLIENT_ADDRESS_GROUP_H

#include "kube/machine_api/named_ports.h"
#include "lib/codec/selector.h"

/* Only groups with this label are deleted. */
#define ADDRESS_GROUPS_LABEL  "machine.keelson.dev/managed-by"
#define ADDRESS_GROUPS_PATH   "/apis/machine.keelson.dev/v1alpha1/addressgroups"
#define NETWORK_POLICIES_PATH "/apis/networking.k8s.io/v1/networkpolicies"

/* Where these return NULL because an allocation failed, the arena says so. */
/* The spec for an entry of `from` or `to`; NULL for an ipBlock. */
const struct json *address_group_of_peer(const struct json *peer);
/* The spec for an entry of `ports`; NULL unless it is a name. */
const struct json *address_group_of_port(struct arena *a, const struct json *port);
const char *address_group_name(struct arena *a, const struct json *spec);

struct address_group {     /* lives as long as the arena and what it was made of */
    const char *namespace; /* NULL: those that `namespaces` selects */
    struct selector pods, namespaces;
    const struct json *spec;
};

int address_group_init(struct address_group *g, struct arena *a, const char *namespace,
                       const struct json *spec) MUST_CHECK;
/* Appends to an array what the pod adds to the group: "IP", or for a named port "IP:PORT". Pods
 * that have ended and those of the host's network add nothing. */
void address_group_add(const struct address_group *g, struct arena *a, const struct json *pod,
                       const struct named_ports *ports, const struct json *namespace_labels,
                       struct json *addresses);
/* The number that the pod has for {port: NAME, protocol}; 0: none. */
uint16_t address_group_port(const struct named_ports *pod, const struct json *port);

#endif
