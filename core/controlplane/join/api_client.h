/* A role's client of the API: certificate and servers from its identity, mutual TLS. It learns of further
 * API servers from the endpoints of the Service default/kubernetes, and moves to another one when its
 * own is gone; a worker that reaches none searches for them (api_search.h). New connections use a renewed
 * certificate. */
#ifndef JOIN_API_CLIENT_H
#define JOIN_API_CLIENT_H

#include "kube/client/client.h"
#include "controlplane/join/identity.h"

struct api_client;
struct pool_notes;
struct silent_nodes;

/* connected runs once, from the loop, when the client can be used (requests may still fail and be
 * retried while the server is not up). For the kubelet of a machine that has joined a cluster it runs only
 * when the node's name is this machine's (name_claim.h), and without a control plane only when it has the
 * cluster's CIDRs (cluster_learn.h). The client lives until api_client_free. */
int api_client_new(struct role_env *env, enum keys_profile profile, const char *user_agent,
                   void (*connected)(void *ctx, struct client *client), void *ctx,
                   struct api_client **ret_client, struct err *err) MUST_CHECK;
void api_client_free(struct api_client *c); /* accepts NULL */
struct identity *api_client_identity(struct api_client *c);
/* Of the role `node`, once connected: keeps a reverse tunnel open (reverse_tunnel.h) where a worker needs one. */
void api_client_keep_reverse_tunnel(struct api_client *c, bool node_ready);
bool api_client_behind_nat(const struct api_client *c); /* or a firewall: it needs that tunnel */
/* known: that has been decided, perhaps again. NULL: nobody is told. */
void api_client_on_nat_known(struct api_client *c, void (*known)(void *ctx), void *ctx);
/* Of the role `node`, once connected: opens network.loopback_api_port (loopback_api.h). -E_NOMEM. */
int api_client_serve_loopback(struct api_client *c, struct pool_notes *notes) MUST_CHECK;
/* Once connected: leaves an API server on one of these nodes, without waiting for a timeout. */
void api_client_avoid(struct api_client *c, const struct silent_nodes *silent);
/* Once connected, on a control plane node: a second client, which never leaves the node's own API server.
 * NULL: out of memory. */
struct client *api_client_local(struct api_client *c);
/* Once connected: the same certificate, for other servers of the cluster. */
const struct tls_config *api_client_credentials(const struct api_client *c);

#endif
