/* Service-account tokens: see account_token.c. */
#ifndef API_AUTH_ACCOUNT_TOKEN_H
#define API_AUTH_ACCOUNT_TOKEN_H

#include "controlplane/api/auth/tokens.h"
#include "controlplane/api/request.h"

/* As tokens_verify, but never waits. -E_NOT_FOUND: this replica lacks its key or an object that it
 * names, perhaps only because the replica is behind. */
int account_token_verify(struct api_request *r, const struct token_query *q, struct user *ret,
                         struct err *err) MUST_CHECK;

#endif
