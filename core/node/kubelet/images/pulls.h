/*
 * The image puller. Before the runtime pulls, it adds credentials from providers
 * (credential_providers.h) and the peers that may have the layers (layer_peers.h).
 */
#ifndef NODE_IMAGES_PULLS_H
#define NODE_IMAGES_PULLS_H

#include "node/kubelet/types.h"

/* settings: `images` of keelson.yaml, checked, or NULL; copied. */
int pulls_new(struct node *n, const struct json *settings, struct pulls **ret_pulls) MUST_CHECK;
void pulls_free(struct pulls *all); /* accepts NULL */
/* As image_pull of the runtime. */
void pulls_begin(struct pulls *all, const struct runtime_pull *p, runtime_image_fn *done,
                 void *ctx);

#endif
