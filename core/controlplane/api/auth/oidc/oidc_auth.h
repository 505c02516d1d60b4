/* Authenticates ID tokens for API requests. A request waits while the issuer's keys are fetched
 * again, or while its token's groups are fetched as a distributed claim. */
#ifndef API_AUTH_OIDC_OIDC_AUTH_H
#define API_AUTH_OIDC_OIDC_AUTH_H

#include "controlplane/api/auth/tokens.h"

struct oidc_auth;
struct oidc_issuer;
struct oidc_keys_status;
struct url_result;

/* With the issuers of api.authentication and api.oidc. One that cannot be set up or reached is
 * reported (controlplane/api/problems.h), and affects no other. -E_NOMEM. */
int oidc_auth_new(struct api *api, struct oidc_auth **ret_auth) MUST_CHECK;
void oidc_auth_free(struct oidc_auth *auth); /* accepts NULL; all requests have ended */
/* The issuer that is to verify the token; NULL: it is another kind of token. */
struct oidc_issuer *oidc_auth_find(struct oidc_auth *auth, struct arena *a, struct str token);
/* As tokens_verify. */
int oidc_auth_verify(struct oidc_issuer *issuer, struct api_request *r, const struct token_query *q,
                     struct user *ret_user, struct err *err) MUST_CHECK;
/* Of the issuer with this URL; NULL if it could not be set up. */
const struct oidc_keys_status *oidc_auth_status(struct oidc_auth *auth, struct str url);
/* Posts a form to the token endpoint of an issuer that has one. Either fails the request, or calls
 * `done` later with a complete response, which must answer it. Its rate is limited. */
void oidc_auth_request_tokens(struct api_request *r, struct str url, struct str form,
                              void (*done)(struct api_request *r, const struct url_result *result));
/* Cancels the request's wait, if it has one. */
void oidc_auth_release(struct api_request *r);

#endif
