/* Service account tokens with the keys of controlplane/api/envtest.h, which take the place of the
 * key registry: they are neither stored nor rotated. */
#ifndef API_AUTH_SIGNING_SUPPLIED_KEYS_H
#define API_AUTH_SIGNING_SUPPLIED_KEYS_H

#include "controlplane/api/envtest.h"
#include "lib/codec/jwt.h"

int supplied_keys_sign(const struct api_envtest *e, const struct json *claims,
                       struct buf *token) MUST_CHECK;
bool supplied_keys_verify(const struct api_envtest *e, const struct jwt *t);
/* Append to an array: the keys as JWKs, and each of their algorithms once. */
void supplied_keys_list(const struct api_envtest *e, struct arena *a, struct json *list);
void supplied_keys_list_algorithms(const struct api_envtest *e, struct arena *a, struct json *list);

#endif
