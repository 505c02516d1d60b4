/*
 * Where a role has its certificates from, and where the API is. On a node of the control plane that is
 * the role `keys` and the API of this machine, then those of others; on a worker, the cluster that it has joined (role `node`,
 * join.h), and for other roles of a worker the role `node` beside them (identity_share.h).
 */
#ifndef JOIN_IDENTITY_H
#define JOIN_IDENTITY_H

#include "kube/client/https.h"
#include "controlplane/keys/keys_client.h"

typedef void identity_fn(void *ctx, const struct keys_identity *id);

struct identity_ops {
    int (*ask)(void *self, enum keys_profile profile, identity_fn *fn, void *ctx);
    size_t (*servers)(void *self, struct client_server ret_servers[CLIENT_SERVERS]);
    void (*learned)(void *self, const struct client_server *servers, size_t count); /* may be NULL */
    void (*addresses_changed)(void *self);                                          /* may be NULL */
    void (*close)(void *self);
    void (*check_trust)(void *self); /* may be NULL */
};

struct identity {
    const struct identity_ops *ops;
    void *self;
};

/* As the start message says. */
int identity_open(struct role_env *env, struct identity *ret_identity, struct err *err) MUST_CHECK;
void identity_close(struct identity *i); /* accepts one that was never opened, zeroed */

/* A key with its certificate. fn runs from the loop when it is there, and may run again with a renewed
 * one. One use of each profile. */
int identity_ask(struct identity *i, enum keys_profile profile, identity_fn *fn, void *ctx) MUST_CHECK;
/* Where the API is, best first; known from the first identity on. */
size_t identity_servers(struct identity *i, struct client_server ret_servers[CLIENT_SERVERS]);
/* The cluster has named its API servers: kept for the next start. */
void identity_learned(struct identity *i, const struct client_server *servers, size_t count);
void identity_addresses_changed(struct identity *i);
/* The cluster may have another trust bundle by now. */
void identity_check_trust(struct identity *i);

#endif
