/* The current context of a webhook's kubeconfig. It must be self-contained: the API server reads no
 * files and runs no credential plugins. */
#ifndef API_AUTH_WEBHOOK_KUBECONFIG_H
#define API_AUTH_WEBHOOK_KUBECONFIG_H

#include "lib/codec/json.h"
#include "lib/net/http/url_client.h"

struct webhook_kubeconfig { /* in the tree or the arena */
    struct str url;
    const char *server_name, *authorization; /* or NULL */
    struct url_tls_options tls;
};

/* On failure, err has what was expected, and none of the values. */
int webhook_kubeconfig_read(struct arena *a, const struct json *tree,
                            struct webhook_kubeconfig *ret, struct err *err) MUST_CHECK;

#endif
