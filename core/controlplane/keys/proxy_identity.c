/* See proxy_identity.h. */
#include "controlplane/keys/proxy_identity.h"

#include "controlplane/store/format.h"

static void update_trust(void *ctx, const struct store_event *e)
{
    const struct proxy_identity *p = ctx;
    (void)e;
    if (!format_allows(store_format(p->store), GATE_PROXY_CA))
        keys_client_set_proxy_trust(p->keys, KEYS_PROXY_TRUST_CLUSTER_CA);
    else if (format_allows(store_format_initial(p->store), GATE_PROXY_CA))
        keys_client_set_proxy_trust(p->keys, KEYS_PROXY_TRUST_OWN_CA);
    else
        keys_client_set_proxy_trust(p->keys, KEYS_PROXY_TRUST_EITHER);
}

int proxy_identity_start(struct proxy_identity *p, struct keys_client *keys, struct store *store,
                         void (*fn)(void *ctx, const struct keys_identity *id), void *ctx)
{
    struct store_watch *watch; /* the store frees it */
    *p = (struct proxy_identity){keys, store};
    update_trust(p, NULL);
    const int rc = store_watch_new(store, STR(STORE_FORMAT_KEY), store_revision(store),
                                   update_trust, p, &watch);
    return rc < 0 ? rc : keys_client_identity(keys, KEYS_PROXY_CLIENT, fn, ctx);
}
