/*
 * Verifies signatures as Sigstore's tools make them. Keys are PEM, "PUBLIC KEY". Implemented by
 * drivers/crypto, on OpenSSL.
 *
 *   ECDSA     SHA-256; also SHA-384 with P-384 and SHA-512 with P-521. DER, or r || s
 *   RSA       at least 2048 bits; SHA-256; PKCS #1 v1.5 or PSS
 *   Ed25519   pure or prehashed (Ed25519ph)
 */
#ifndef PORT_SIGNATURE_H
#define PORT_SIGNATURE_H

#include "lib/base/buf.h"
#include "lib/base/str.h"

bool signature_key_ok(struct str key_pem);
/* Appends the public key of a public or an unencrypted private key. False: it is not a usable one.
 */
bool signature_public_key(struct str pem, struct buf *out);
bool signature_verify(struct str key_pem, struct str message, struct str signature);

#endif
