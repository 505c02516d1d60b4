/*
 * A pull, with what the node adds to it first: logins from credential providers (providers.h) and
 * the neighbors that may have its layers (neighbors.h).
 */
#ifndef NODE_IMAGES_PULLS_H
#define NODE_IMAGES_PULLS_H

#include "node/types.h"

/* settings: `images` of keelson.yaml, checked, or NULL; copied. */
int pulls_new(struct node *n, const struct json *settings, struct pulls **ret_pulls) MUST_CHECK;
void pulls_free(struct pulls *all); /* accepts NULL */
/* As image_pull of the runtime. */
void pulls_begin(struct pulls *all, const struct runtime_pull *p, runtime_image_fn *done,
                 void *ctx);

#endif
