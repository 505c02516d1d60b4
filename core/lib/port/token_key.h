/*
 * Keys of service account tokens that a user supplies as PEM, in the forms that kube-apiserver
 * reads: RSA of at least 2048 bits, P-256, P-384 or P-521, as a private key, a public key or a
 * certificate. Implemented by drivers/crypto, on OpenSSL.
 */
#ifndef PORT_TOKEN_KEY_H
#define PORT_TOKEN_KEY_H

#include "lib/codec/json.h"

struct token_key;

/* Takes the next key from *rest, and skips other blocks. -E_NOT_FOUND: there is none left.
 * -E_INVALID: it is malformed, encrypted or of another type. -E_NOMEM. */
int token_key_next(struct str *rest, struct token_key **ret_key) MUST_CHECK;
void token_key_free(struct token_key *k); /* accepts NULL */

bool token_key_is_private(const struct token_key *k);
const char *token_key_algorithm(const struct token_key *k); /* RS256, ES256, ES384 or ES512 */
const char *token_key_id(const struct token_key *k);        /* "kid", as upstream derives it */
struct json *token_key_jwk(const struct token_key *k, struct arena *a); /* its public half */

/* Appends the signature in the form of RFC 7518. */
int token_key_sign(const struct token_key *k, struct str message, struct buf *out) MUST_CHECK;
bool token_key_verify(const struct token_key *k, struct str message, struct str signature);

#endif
