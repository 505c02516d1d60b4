/* Verification of SHA-256 signatures: ECDSA in DER, or RSA (PKCS #1 v1.5) with at least 2048 bits.
 * Keys are PEM, "PUBLIC KEY". Implemented by drivers/crypto, like crypto.h. */
#ifndef PORT_SIGNATURE_H
#define PORT_SIGNATURE_H

#include "base/str.h"

bool signature_key_ok(struct str key_pem);
bool signature_verify(struct str key_pem, struct str message, struct str signature);

#endif
