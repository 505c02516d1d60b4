/* Bearer tokens: of service accounts, bootstrap tokens, of OIDC issuers and of the token webhook. */
#ifndef API_AUTH_TOKENS_H
#define API_AUTH_TOKENS_H

#include "controlplane/api/request.h"

struct jwt;

struct token_query {
    struct str token;
    struct arena *arena; /* for the user */
    const struct json *audiences; /* a list, of which the token must have one; none: the API's */
    struct json *matched;         /* a list that receives those that it has; or NULL */
    void (*resume)(struct api_request *r);
};

/* The user of a token. -E_UNAUTHORIZED with the reason in err; -E_NOMEM. REQUEST_WAITS: unless the
 * request ends first, `resume` runs later, and must repeat this call. */
int tokens_verify(struct api_request *r, const struct token_query *q, struct user *ret,
                  struct err *err) MUST_CHECK;
/* For each kind of token. t NULL: one that implies the API's audiences. -E_UNAUTHORIZED. */
int tokens_check_audience(const struct api *api, const struct token_query *q, const struct jwt *t,
                          struct err *err) MUST_CHECK;

#endif
