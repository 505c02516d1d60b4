/*
 * The leader's controller for tokens whose key is no longer trusted (key_rules.h):
 *
 *   Nodes         get the annotation that makes their kubelet replace its pods' tokens
 *   Secrets       get a successor of their token (secret_token.h) if its member was removed. A
 * token whose key was revoked or lost is cleared, and the token controller issues another
 *   KeyRotations  get the condition ServiceAccountRotated
 *
 * It reads the store directly, so it needs no cache.
 */
#ifndef API_AUTH_SIGNING_TOKEN_RENEWAL_H
#define API_AUTH_SIGNING_TOKEN_RENEWAL_H

#include "controlplane/api/api.h"

struct token_renewal;

int token_renewal_new(struct api *api, struct token_renewal **ret_renewal) MUST_CHECK;
void token_renewal_free(struct token_renewal *t); /* before api_free; accepts NULL */

#endif
