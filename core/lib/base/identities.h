/* The subjects of the client certificates that Keelson's own processes hold. */
#ifndef BASE_IDENTITIES_H
#define BASE_IDENTITIES_H

#include "lib/base/str.h"

/* `front`, to kubelets. Every release's kubelet recognizes this common name. */
#define IDENTITY_KUBELET_CLIENT "kube-apiserver-kubelet-client"
/* `control`, to aggregated API servers, which then believe the user that it names. */
#define IDENTITY_PROXY_CLIENT "front-proxy-client"
/* A kubelet: the prefix is followed by the node's name. */
#define IDENTITY_NODE_PREFIX "system:node:"
/* `dns` on a worker: the prefix is followed by the node's name. */
#define IDENTITY_DNS_PREFIX "keelson:dns:"
#define IDENTITY_DNS_GROUP  "keelson:dns"

/* True for a name that the API server has towards other servers. The API does not accept it,
 * whatever its groups, and no CertificateSigningRequest is signed for it. */
static inline bool identity_is_api_server(const char *common_name)
{
    return cstr_eq(common_name, IDENTITY_KUBELET_CLIENT) ||
           cstr_eq(common_name, IDENTITY_PROXY_CLIENT);
}

static inline bool identity_is_node(const char *common_name)
{
    return str_starts(str_of(common_name), STR(IDENTITY_NODE_PREFIX));
}

/* True for the group of a certificate that a worker requests by itself. */
static inline bool identity_is_worker_group(const char *group)
{
    return cstr_eq(group, "system:nodes") || cstr_eq(group, IDENTITY_DNS_GROUP);
}

#endif
