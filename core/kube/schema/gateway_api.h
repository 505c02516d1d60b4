/*
 * Built-in CRDs for the Gateway API kinds. They are not stored, and each applies only while no
 * CustomResourceDefinition of its name is established, so upstream's CRDs can be installed at any
 * time, by any tool, without losing objects. Source: gateway-api.sigs.k8s.io, standard channel.
 */
#ifndef SCHEMA_GATEWAY_API_H
#define SCHEMA_GATEWAY_API_H

#include "lib/codec/json.h"

#define GATEWAY_GROUP "gateway.networking.k8s.io"
/* An annotation that only admission sets: those of a Gateway's spec.addresses, with commas, that
 * were added by somebody who may add external IPs to Services. */
#define GATEWAY_PERMITTED_ADDRESSES "ingress.keelson.dev/permitted-addresses"
enum { GATEWAY_API_KINDS = 9 };

const char *gateway_api_name(size_t index); /* PLURAL.GROUP */
int gateway_api_find(struct str name);      /* its index, or -1 */
/* As an established CustomResourceDefinition, to be read only: its parts share their members. The
 * arena tells when memory ran out. */
const struct json *gateway_api_definition(struct arena *a, size_t index, bool with_schema);
bool gateway_address_is_permitted(const struct json *gateway, struct str address);

#endif
