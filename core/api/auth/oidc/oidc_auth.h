/* Authenticates ID tokens for API requests. A request waits while the issuer's keys are fetched
 * again, or while its token's groups are fetched as a distributed claim. */
#ifndef API_AUTH_OIDC_OIDC_AUTH_H
#define API_AUTH_OIDC_OIDC_AUTH_H

#include "api/auth/tokens.h"

struct oidc_auth;

int oidc_auth_new(struct api *api, const struct api_oidc *options, struct oidc_auth **ret_auth,
                  struct err *err) MUST_CHECK;
void oidc_auth_free(struct oidc_auth *auth); /* accepts NULL; all requests have ended */
/* Whether the (unverified) token names the issuer, or is a JWT that no service account has. */
bool oidc_auth_handles(const struct oidc_auth *auth, struct arena *a, struct str token);
/* As tokens_verify. */
int oidc_auth_verify(struct api_request *r, const struct token_query *q, struct user *ret_user,
                     struct err *err) MUST_CHECK;
/* Cancels the request's wait, if it has one. */
void oidc_auth_release(struct api_request *r);

#endif
