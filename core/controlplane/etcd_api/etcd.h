/*
 * etcd's v3 API over gRPC, on our store: KV, Watch, Lease, Maintenance, Cluster. Its keys lie in a
 * space of their own (space.h) beside the API server's objects. Both make revisions of the one store,
 * so an etcd client sees revisions rise by more than one between two of its own writes.
 *
 * Plaintext and without authentication: to be reached from the machine itself only.
 *
 * Other than in etcd: keys have at most 1022 bytes; the history for reads and watches of the past is
 * that of the store, kept by size and not over a restart; Auth is not there.
 */
#ifndef ETCD_API_ETCD_H
#define ETCD_API_ETCD_H

#include "lib/port/net.h"
#include "controlplane/store/store.h"

struct etcd;
struct etcd_options {
    struct loop *loop;
    struct net net;
    struct store *store;   /* outlives it */
    const char *name;      /* this member's */
    struct net_addr listen; /* where clients reach it, as they are told */
    int listen_fd;         /* taken over on success; non-blocking */
    uint64_t seed;         /* random, for ids */
};

int etcd_new(const struct etcd_options *o, struct etcd **ret_etcd) MUST_CHECK;
void etcd_free(struct etcd *e); /* before store_close; accepts NULL */

#endif
