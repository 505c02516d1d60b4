/*
 * A cluster's CIDRs, domain and NodePort range: `cluster` in keelson.yaml. They are chosen when the
 * cluster is created and never change.
 *
 *   the store (controlplane/join/cluster_record.h) --> control --> CLUSTER_NET_PATH --> node (a
 * worker's)
 *                                            `--> the supervisor <--------------'
 *
 * The supervisor keeps them in CLUSTER_NET_FILE, and starts every role with them
 * (machine/init/supervisor_cluster.h). Only cluster_net_write allocates.
 */
#ifndef LINK_CLUSTER_NET_H
#define LINK_CLUSTER_NET_H

#include "lib/base/buf.h"
#include "lib/codec/json.h"
#include "lib/port/net_prefix.h"

#define CLUSTER_NET_PATH "/cluster-network" /* of the API, for every authenticated user */
#define CLUSTER_NET_FILE "cluster-network"  /* in the data directory; packed */
#define CLUSTER_API_NAME "kubernetes.default.svc"

enum {
    CLUSTER_DOMAIN_MAX = 180, /* leaves room for NAMESPACE.svc in a search domain */
    CLUSTER_API_NAME_BYTES = sizeof CLUSTER_API_NAME + 1 + CLUSTER_DOMAIN_MAX,
    CLUSTER_NET_PACKED_BYTES = 80 + CLUSTER_DOMAIN_MAX,
    CLUSTER_NODE_BITS_MIN = 16,
    CLUSTER_NODE_BITS_MAX = 29,
    CLUSTER_NODE_BITS6_MIN = 48,
    CLUSTER_NODE_BITS6_MAX = 124,
};

struct cluster_net {
    struct net_prefix pods, services, services6;
    struct net_prefix pods6;        /* family 0: not chosen; use cluster_net_pods6 */
    unsigned node_bits, node_bits6; /* of a Node's pod CIDRs; use cluster_net_node_bits */
    uint16_t node_port_first, node_port_last;
    char domain[CLUSTER_DOMAIN_MAX + 1];
};

/* Also the values of every cluster that release 0.1.0 has created. */
extern const struct cluster_net cluster_net_default;

bool cluster_net_equal(const struct cluster_net *a, const struct cluster_net *b);
struct net_addr cluster_net_api(const struct cluster_net *c); /* the Service default/kubernetes */
struct net_addr cluster_net_dns(const struct cluster_net *c); /* with port 53 */
/* Its fully qualified name; returns ret_name. */
const char *cluster_net_api_name(const struct cluster_net *c,
                                 char ret_name[CLUSTER_API_NAME_BYTES]);

/* These two can also be set later, by keys of `pods` in a role's settings. Family 0: no IPv6. */
struct net_prefix cluster_net_pods6(const struct cluster_net *c, const struct json *settings);
unsigned cluster_net_node_bits(const struct cluster_net *c, const struct json *settings);
/* Whether a pod CIDR holds 2 to 65,536 Nodes' CIDRs of this length. */
bool cluster_net_mask_fits(const struct net_prefix *pods, unsigned node_bits);

/* ---- as JSON, with the keys of keelson.yaml ---- */

struct cluster_fault {
    const char *key;
    char expected[240];
};

/* Absent keys get their defaults, and unknown ones are skipped. Checks each value by itself. */
bool cluster_net_read(const struct json *section, struct cluster_net *ret_cluster,
                      struct cluster_fault *fault);
/* Checks each value, and that they fit together. */
bool cluster_net_check(const struct cluster_net *c, struct cluster_fault *fault);
/* Both, for what cluster_net_write has written. -E_INVALID, -E_SYNTAX, -E_NOMEM. */
int cluster_net_parse(struct str text, struct cluster_net *ret_cluster, struct err *err) MUST_CHECK;
void cluster_net_write(const struct cluster_net *c, struct buf *out);
/* -E_CONFLICT, with the remedy, if a key that the section sets has another value in c. */
int cluster_net_compare(const struct json *section, const struct cluster_net *c,
                        struct err *err) MUST_CHECK;

/* ---- packed, for the supervisor ----
 * Version (1); pods, pods6, services and services6, each as family, length and 16 bytes; node_bits;
 * node_bits6; both ports, little endian; the domain. */

struct str cluster_net_pack(const struct cluster_net *c, char buffer[CLUSTER_NET_PACKED_BYTES]);
bool cluster_net_unpack(struct str packed, struct cluster_net *ret_cluster); /* and checks */
/* Reads CLUSTER_NET_FILE. -E_NOT_FOUND, -E_CORRUPT, -E_IO. */
int cluster_net_load(const char *data_dir, struct cluster_net *ret_cluster,
                     struct err *err) MUST_CHECK;
/* The same for commands and operations: the defaults if it cannot be read. */
struct cluster_net cluster_net_stored(const char *data_dir);

#endif
