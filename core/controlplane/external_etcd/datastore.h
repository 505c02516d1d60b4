/*
 * The control plane's state in an external etcd cluster: store.etcd of keelson.yaml becomes a mirror
 * (etcd_store/mirror.h) in place of the store's own log and replicas.
 */
#ifndef ETCD_STORE_DATASTORE_H
#define ETCD_STORE_DATASTORE_H

#include "lib/port/net.h"
#include "controlplane/store/order.h"
#include "lib/net/resolve.h"

enum { DATASTORE_ENDPOINTS = 8, DATASTORE_PREFIX = 100, DATASTORE_HOST = 256 };

struct datastore_endpoint {
    char host[DATASTORE_HOST]; /* a name or an address, without brackets */
    uint16_t port;
    bool tls;
};
bool datastore_endpoint_read(struct str url, struct datastore_endpoint *ret_endpoint);

struct datastore_options { /* kept; all of it outlives the store */
    struct loop *loop;
    struct net net;
    struct resolve_source names;
    const char *node_name;
    int settings_fd; /* the JSON text that config.c has checked; closed */
    int dir_fd;      /* this store's directory, where its id is kept */
    void (*say)(void *ctx, const char *text); /* one line for the console; "" takes it back */
    void *ctx;
};

/* Opens the store on it. o: loop and callbacks. A process that is to stop calls mirror_resign(o->order.self)
 * first, which stops the loop. */
int datastore_open(const struct datastore_options *d, struct store_options *o, struct store **ret_store,
                   struct err *err) MUST_CHECK;

#endif
