/*
 * The client certificate of a worker's `dns` process, which may only read what DNS serves. `node`
 * requests it for a key of its own, stores both in dns.pem, and passes them to `dns`
 * (identity_share.h). It is replaced whenever the node's own certificate is.
 *
 * Control plane nodes of 0.1.0 do not approve that certificate. Until they are upgraded, `dns` gets
 * a temporary one with the node's rights: also for its own key, and valid for a day.
 */
#ifndef JOIN_DNS_IDENTITY_H
#define JOIN_DNS_IDENTITY_H

#include "controlplane/join/identity.h"

struct dns_identity;

/* dir_fd: the directory of `node`, which must outlive the result. */
int dns_identity_new(struct role_env *env, int dir_fd, struct dns_identity **ret_identity,
                     struct err *err) MUST_CHECK;
void dns_identity_free(struct dns_identity *d); /* accepts NULL */
/* The node's current client certificate, trust bundle and API servers; all are copied. */
void dns_identity_set(struct dns_identity *d, const struct keys_identity *node,
                      const struct client_server *servers, size_t server_count);

#endif
