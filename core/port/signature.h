/* Signatures that others made over SHA-256: ECDSA in DER, or RSA (PKCS #1 v1.5) of 2048 bits and
 * more. Keys are PEM, "PUBLIC KEY". Implemented by drivers/crypto, as crypto.h. */
#ifndef PORT_SIGNATURE_H
#define PORT_SIGNATURE_H

#include "base/str.h"

bool signature_key_ok(struct str key_pem);
bool signature_verify(struct str key_pem, struct str message, struct str signature);

#endif
