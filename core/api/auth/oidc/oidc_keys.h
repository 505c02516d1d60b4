/*
 * Fetches the keys of the OpenID Connect issuer that keelson.yaml names, for the API: the discovery
 * document, the key set that it points to, and both again every ten minutes; after a failure sooner.
 */
#ifndef API_AUTH_OIDC_OIDC_KEYS_H
#define API_AUTH_OIDC_OIDC_KEYS_H

#include "api/api.h"
#include "link/start_msg.h"

struct oidc_keys;

/* j: api.oidc of keelson.yaml, or NULL; the texts are its own. false: none. */
bool oidc_settings(const struct json *j, struct api_oidc *ret, struct str *ret_ca);
struct oidc_keys_options {
    struct loop *loop;
    struct net net;
    const struct machine_net *own; /* whose resolvers are asked; kept */
    struct api *api;
    const char *issuer; /* it and the CA are copied */
    struct str ca_pem;
};
int oidc_keys_new(const struct oidc_keys_options *o, struct oidc_keys **ret_keys, struct err *err) MUST_CHECK;
void oidc_keys_free(struct oidc_keys *k);

#endif
