/* The annotations by which a Node reports its certificates, and learns of a new trust bundle. */
#ifndef CLIENT_NODE_CERTIFICATES_H
#define CLIENT_NODE_CERTIFICATES_H

#include "lib/base/str.h"

/* Returns the cluster's trust bundle as PEM, the signing CA first. Needs no credentials. */
#define TRUST_BUNDLE_PATH "/trust-bundle"

/* Written by every node. */
#define NODE_TRUST  "machine.keelson.dev/trust"              /* trust_id of its bundle */
#define NODE_ISSUER "machine.keelson.dev/certificate-issuer" /* see issuer_id_format */
/* Written by workers. NODE_EXPIRY is the earlier expiry of the two certificates, RFC 3339. */
#define NODE_EXPIRY         "machine.keelson.dev/certificate-expiry"
#define NODE_CLIENT_KEY     "machine.keelson.dev/client-key" /* cert_public_hash, in hex */
#define NODE_SERVING_EXPIRY "machine.keelson.dev/serving-certificate-expiry"
/* Written by the control plane. If it is not the worker's NODE_TRUST, that fetches the bundle. */
#define NODE_WANTED_TRUST "machine.keelson.dev/wanted-trust"

/* A worker whose certificate has expired is this user and group, and may only request a new one. */
#define EXPIRED_NODE_PREFIX "keelson:expired-node:"
#define EXPIRED_NODES_GROUP "keelson:expired-nodes"

enum { CERTIFICATE_ID_BYTES = 17 };

/* A short hash of a bundle's text. */
void trust_id_format(struct str text, char ret_id[CERTIFICATE_ID_BYTES]);
/* Of cert_info.issuer_id. A node whose two certificates have different issuers reports 0. */
void issuer_id_format(uint64_t issuer_id, char ret_id[CERTIFICATE_ID_BYTES]);

#endif
