/*
 * Which of the pod's imagePullSecrets are for an image, as upstream's pkg/credentialprovider has it: the keys
 * of .dockerconfigjson and .dockercfg are hosts, whose labels may hold "*", with a path that the image's name
 * begins with. The longest keys come first, and of one key the secrets in their order.
 */
#ifndef NODE_CONTAINERS_CREDENTIALS_H
#define NODE_CONTAINERS_CREDENTIALS_H

#include "node/types.h"

/* A JSON array of logins in the arena, each to be tried in turn, or empty. -E_AGAIN: a secret is being
 * fetched. Missing and malformed ones are passed over. */
int credentials_for(struct pod *p, struct arena *a, const struct json *spec, const char *image,
                    struct str *ret_auth) MUST_CHECK;

/* Does this key of a configuration hold for an image of this whole name ("docker.io/library/nginx")? */
bool credentials_match(struct str key, struct str image);

#endif
