/* The annotation of a Node by which the control plane has its kubelet replace the service account
 * tokens of all its pods. Any change of the value does so. */
#ifndef CLIENT_TOKEN_ANNOTATION_H
#define CLIENT_TOKEN_ANNOTATION_H

#include "lib/codec/json.h"

#define TOKEN_ANNOTATION "keelson.dev/renew-tokens"

static inline struct str token_annotation_of(const struct json *node)
{
    return json_str(json_get(json_path(node, "metadata.annotations"), TOKEN_ANNOTATION));
}

#endif
