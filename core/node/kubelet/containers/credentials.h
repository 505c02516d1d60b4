/*
 * Which of the pod's imagePullSecrets are for an image, as upstream's pkg/credentialprovider has it: the keys
 * of .dockerconfigjson and .dockercfg are hosts, whose labels may hold "*", with a path that the image's name
 * begins with. The longest keys come first, and of one key the secrets in their order.
 */
#ifndef NODE_CONTAINERS_CREDENTIALS_H
#define NODE_CONTAINERS_CREDENTIALS_H

#include "node/kubelet/types.h"

struct credentials {
    struct runtime_pull pull; /* image, auth_json (an array of logins, or empty) and records */
    bool incomplete;          /* a secret may exist, but the API server is unavailable */
};

/* In the arena. -E_AGAIN: a secret is being fetched; -E_NOMEM. Missing and malformed ones are passed over;
 * an event names the first missing one. */
int credentials_for(struct pod *p, struct arena *a, const struct json *spec, const char *image,
                    struct credentials *ret_credentials) MUST_CHECK;

/* Does this key of a configuration hold for an image of this whole name ("docker.io/library/nginx")? */
bool credentials_match(struct str key, struct str image);

#endif
