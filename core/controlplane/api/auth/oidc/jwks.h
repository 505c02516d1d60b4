/* The signing keys of a JWK set (RFC 7517). */
#ifndef API_AUTH_OIDC_JWKS_H
#define API_AUTH_OIDC_JWKS_H

#include "lib/codec/jwt.h"

enum { JWKS_MAX_BYTES = 1024 * 1024 };

struct jwks;

/* Encryption keys are skipped. Signing keys that cannot be used are skipped and logged, as are
 * their reasons. -E_SYNTAX: the text is not a JWK set. */
int jwks_parse(struct str text, struct jwks **ret_keys, struct err *err) MUST_CHECK;
void jwks_free(struct jwks *keys); /* accepts NULL */
/* Tries the keys with the token's key ID, or all keys if it has none. keys may be NULL.
 * -E_UNAUTHORIZED, with the reason. */
int jwks_verify(const struct jwks *keys, const struct jwt *token, struct err *err) MUST_CHECK;

#endif
