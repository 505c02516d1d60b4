/* Gets the front proxy's client certificate from `keys`, and again when the stored format rises,
 * which changes what aggregated API servers trust (proxy_ca.h). */
#ifndef KEYS_PROXY_IDENTITY_H
#define KEYS_PROXY_IDENTITY_H

#include "controlplane/keys/keys_client.h"
#include "controlplane/store/store.h"

struct proxy_identity {
    struct keys_client *keys;
    struct store *store;
};

/* As keys_client_identity. ca_pem is the bundle of front proxy CAs. `p` must outlive the store. */
int proxy_identity_start(struct proxy_identity *p, struct keys_client *keys, struct store *store,
                         void (*fn)(void *ctx, const struct keys_identity *id),
                         void *ctx) MUST_CHECK;

#endif
