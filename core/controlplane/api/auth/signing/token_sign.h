/* The signatures of service account tokens (ES256). To sign one, see api_sign_token. */
#ifndef API_AUTH_SIGNING_TOKEN_SIGN_H
#define API_AUTH_SIGNING_TOKEN_SIGN_H

#include "controlplane/api/api.h"
#include "controlplane/api/auth/signing/key_set.h"
#include "lib/codec/jwt.h"

enum { ACCOUNT_TOKEN_BYTES = 8192 };

/* 1: the key signed it; 0: it did not; -E_NOMEM. The key's state is not looked at. */
int token_is_signed_by(struct api *api, const struct jwt *t, struct signing_key *key) MUST_CHECK;
/* The key that signed it, valid for this turn of the loop; never a dropped one. -E_UNAUTHORIZED:
 * there is none. -E_NOMEM, -E_CORRUPT. */
int token_find_signer(struct api *api, const struct jwt *t,
                      const struct signing_key **ret_key) MUST_CHECK;

#endif
