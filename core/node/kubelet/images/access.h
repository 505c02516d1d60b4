/*
 * Decides whether a pod may use an image that is on the node without a request to its registry:
 * images.pull_credentials_verification_policy, applied to the image's pull records.
 */
#ifndef NODE_IMAGES_ACCESS_H
#define NODE_IMAGES_ACCESS_H

#include "node/kubelet/types.h"

enum image_access {
    IMAGE_ACCESS_DENIED, /* the pod must not learn that the image is present */
    IMAGE_ACCESS_ALLOWED,
    IMAGE_ACCESS_PENDING, /* a pull secret is being fetched */
    IMAGE_ACCESS_UNKNOWN, /* a pull secret cannot be fetched now */
};

const char *image_access_policy(const struct json *settings); /* of all of keelson.yaml */
/* name: by which the pod asks for the image, which may be its ID. */
enum image_access image_access_check(struct pod *p, const char *name,
                                     const struct runtime_image *image);

#endif
