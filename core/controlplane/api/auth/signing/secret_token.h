/*
 * The tokens in Secrets of type kubernetes.io/service-account-token. They have no expiry: one is
 * valid while its Secret holds it. Its key is kept for that long.
 *
 * When the key's member is removed, the Secret gets a successor, whose signed claims list the
 * digests of its predecessors. Copies of those stay valid while the Secret holds the successor,
 * although their key verifies nothing any more. The claims also have the generation of the first
 * one's key, so that revoking that generation ends them, even if a newer key signed the successor.
 */
#ifndef API_AUTH_SIGNING_SECRET_TOKEN_H
#define API_AUTH_SIGNING_SECRET_TOKEN_H

#include "controlplane/api/auth/signing/token_sign.h"

#define SECRET_TOKEN_ISSUER "kubernetes/serviceaccount"
#define SECRET_TOKEN_CLAIM  "kubernetes.io/serviceaccount/"

struct secret_token {
    struct str text;
    struct jwt jwt; /* not verified */
};

/* -E_NOT_FOUND: the Secret holds nothing that was issued for it, or is being deleted. -E_NOMEM. */
int secret_token_read(struct arena *a, const struct json *secret,
                      struct secret_token *ret_token) MUST_CHECK;
bool secret_token_succeeds(const struct secret_token *t, struct str predecessor);
/* The claims of the successor of a token whose signature was verified. */
struct json *secret_token_successor_claims(struct arena *a, const struct secret_token *t,
                                           const struct signing_key *signer);
/* Whether it succeeds a token that a KeyRotation revokes. Also true if the arena fails. */
bool secret_token_succeeds_revoked(struct api *api, struct arena *a, const struct secret_token *t);

/* Calls fn for each Secret that holds a token, until it returns nonzero, and returns that. */
typedef int secret_token_fn(void *ctx, const struct json *secret, const struct secret_token *t);
int secret_tokens_each(struct api *api, secret_token_fn *fn, void *ctx) MUST_CHECK;
/* 1: a Secret holds a token of that key; 0: none does; -E_NOMEM. */
int secret_tokens_use_key(struct api *api, struct signing_key *key) MUST_CHECK;

#endif
