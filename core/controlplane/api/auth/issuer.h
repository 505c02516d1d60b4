/*
 * The cluster as an issuer of service account tokens (api.service_account).
 *
 * Members can have different settings, and settings change while tokens live. The default issuer is
 * the same everywhere and always, so every token names it, and it is always an audience of the API.
 */
#ifndef API_AUTH_ISSUER_H
#define API_AUTH_ISSUER_H

#include "controlplane/api/request.h"

struct issuer {
    const char *url, *default_url, *jwks_uri;
    const struct json *audiences; /* of the API: a list, never empty */
    bool audiences_configured;
    const struct json *supplied; /* under envtest, the only issuers; the first is the default */
};

/* In the arena; NULL: out of memory. */
const struct issuer *issuer_new(struct arena *a, const struct api *api);
bool issuer_is_api_audience(const struct issuer *i, struct str audience);
/* Names the issuer in the claims of a new token. */
void issuer_add_claims(const struct issuer *i, struct arena *a, struct json *claims);
/* Whether a member of this cluster, with any settings, has named itself in the verified claims. */
bool issuer_matches(const struct issuer *i, const struct json *claims);

/* The OpenID Connect discovery document and the key set. */
bool issuer_serves(struct str path);
bool issuer_handle(struct api_request *r); /* false: another path */

#endif
