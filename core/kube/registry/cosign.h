/*
 * cosign's two formats of a signature by a key. Each is a layer of a small manifest:
 *
 *   simple signing   the layer is the payload, an annotation of it the signature
 *   Sigstore bundle  the layer holds a DSSE envelope around an in-toto statement (cosign 3)
 *
 * Certificates and transparency logs are not looked at; nor is the repository that the payload
 * names, so that a signature holds for a copy, as with `cosign verify`.
 */
#ifndef PULL_COSIGN_H
#define PULL_COSIGN_H

#include "lib/codec/json.h"

/* In the message of a pull that fails for its signature, and the reason of its container. */
#define COSIGN_REFUSAL "SignatureValidationFailed"

bool cosign_layer_known(const struct json *descriptor);
/* Has one of the keys (an array of PEM) signed the manifest of that digest? */
bool cosign_signs(const struct json *keys, const struct json *descriptor, struct str layer,
                  const char *digest);

#endif
