/*
 * Finding a cluster and believing it: what a worker (join.h) and a machine of the control plane
 * (join_member.h) begin with. Host names are resolved without blocking. It never gives up: what fails is
 * said, and tried again later and later, at the next server.
 */
#ifndef JOIN_FIND_H
#define JOIN_FIND_H

#include "kube/client/https.h"
#include "lib/ipc/start_msg.h"

/* Every API server's certificate has this name, and no other certificate of the cluster. An address does
 * not prove as much: it may be a worker's by now. */
#define JOIN_API_NAME "kubernetes.default.svc"

struct join_site { /* what joining needs of its process; all of it outlives the search */
    struct loop *loop;
    struct net net;
    const struct machine_net *own; /* addresses and resolvers, as they are at each try */
    const struct start_join *join;
    void (*say)(void *ctx, const char *text); /* one line for the console; "" takes it back */
    void *ctx;
};

struct join_found {
    const struct client_server *servers; /* best first; the believed one, if a token was given */
    size_t count;
    struct str ca_pem; /* of the cluster; empty without a token */
};

struct join_find_options {
    struct join_site site;
    struct str token; /* kept by the caller; empty: servers are enough, their certificates will tell */
    const struct client_server *known; /* named by the cluster before; tried behind join.endpoints */
    size_t known_count;
    void (*found)(void *ctx, const struct join_found *found); /* once, from the loop */
    void *ctx;
};

struct join_find;

int join_find_new(const struct join_find_options *o, struct join_find **ret_find) MUST_CHECK;
void join_find_free(struct join_find *f); /* accepts NULL; fine inside found */

/* Adds one unless it is there already or there is no room. */
void join_servers_add(struct client_server list[CLIENT_SERVERS], size_t *count, const struct client_server *server);

#endif
