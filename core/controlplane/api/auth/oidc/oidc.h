/*
 * Verifies ID tokens of one OpenID Connect issuer, as kube-apiserver does. No I/O:
 *
 *   oidc.h       tokens; jwks.h: their signatures; claim_mapping.h: their users
 *   oidc_keys.h  fetches the issuer's keys
 *   oidc_auth.h  API requests that wait for keys or for a distributed claim
 */
#ifndef API_AUTH_OIDC_OIDC_H
#define API_AUTH_OIDC_OIDC_H

#include "controlplane/api/request.h"

struct jwt;
struct oidc;

/* The `jwt` entry of an AuthenticationConfiguration that the keys of api.oidc stand for. The arena
 * records a lack of memory. */
struct json *oidc_entry_of_keys(struct arena *a, const struct json *keys);
/* Keeps the entry. Fails as claim_mapping_new does. */
int oidc_new(const struct json *entry, struct oidc **ret_oidc, struct err *err) MUST_CHECK;
void oidc_free(struct oidc *o); /* accepts NULL */
/* Replaces the keys with those of a JWK set. After a failure, the previous keys stay. */
int oidc_set_keys(struct oidc *o, struct str jwks, struct err *err) MUST_CHECK;
/* Whether the (unverified) claims name this issuer. */
bool oidc_is_issuer(const struct oidc *o, const struct json *claims);
/* Whether the token has a key ID, and the known key with that ID has signed it. */
bool oidc_has_signed(const struct oidc *o, const struct jwt *t);

struct oidc_check {
    struct str token;
    int64_t now_s;
    const struct zone_files *zones; /* or NULL */
    struct str distributed;         /* the response of `endpoint`, once it has been fetched */

    /* Results; texts are in the arena. */
    bool authentic;                    /* the issuer signed it, so its bearer may see the error */
    bool needs_keys;                   /* it failed, but might pass with the issuer's newest keys */
    struct str endpoint, access_token; /* it failed because its groups must be fetched from there */
    const char *warning;               /* or NULL */
};

/* -E_UNAUTHORIZED with the reason; -E_NOMEM. */
int oidc_verify(struct oidc *o, struct arena *a, struct oidc_check *check, struct user *ret_user,
                struct err *err) MUST_CHECK;

#endif
