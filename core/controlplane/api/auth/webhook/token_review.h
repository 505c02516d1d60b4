/* Authenticates a bearer token with the token webhook. */
#ifndef API_AUTH_WEBHOOK_TOKEN_REVIEW_H
#define API_AUTH_WEBHOOK_TOKEN_REVIEW_H

#include "controlplane/api/auth/tokens.h"
#include "controlplane/api/auth/webhook/webhooks.h"

/* As tokens_verify. */
int token_review_verify(struct auth_webhook *h, struct api_request *r, const struct token_query *q,
                        struct user *ret_user, struct err *err) MUST_CHECK;

#endif
