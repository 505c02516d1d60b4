/*
 * Image garbage collection: removes unused images, least recently used first. Images that were
 * loaded from an archive stay while they have a name, since they cannot be pulled again.
 */
#ifndef NODE_RESOURCES_IMAGE_GC_H
#define NODE_RESOURCES_IMAGE_GC_H

#include "lib/port/machine_usage.h"
#include "node/kubelet/types.h"

enum { IMAGE_GC_HIGH_PERCENT = 85, IMAGE_GC_LOW_PERCENT = 80 }; /* by default */

/* settings: `pods.image_gc` of keelson.yaml, checked; or NULL. */
int image_gc_new(struct node *n, const struct json *settings, struct image_gc **ret_gc) MUST_CHECK;
void image_gc_free(struct image_gc *g);                       /* accepts NULL */
void image_gc_used(struct image_gc *g, const char *image_id); /* until now; accepts NULL for it */
/* After an archive was loaded. An image without a name gets the time that a pod needs to use it. */
void image_gc_loaded(struct image_gc *g, const struct runtime_image *image);
/* At each tick without a shortage: from the high mark of the disk down to the low one, and
 * the images that have been unused for images.maximum_gc_age_seconds. Deleted volumes count as
 * free space. */
void image_gc_sync(struct image_gc *g, const struct machine_usage *u);
/* At each tick of a shortage: all that can go. False when they have had their turn since the last
 * such response, and something else must go. */
bool image_gc_all(struct image_gc *g);

#endif
