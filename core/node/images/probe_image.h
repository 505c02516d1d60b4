/*
 * The image of the probe pod: one layer with port/probe_program.h. It is loaded from an archive for
 * each container, and has no name. So no other image can stand in for it, no pull or signature
 * policy applies, and garbage collection may remove it.
 */
#ifndef NODE_IMAGES_PROBE_IMAGE_H
#define NODE_IMAGES_PROBE_IMAGE_H

#include "port/runtime.h"

/* `done` runs once, perhaps before this returns. */
void probe_image_load(struct runtime *runtime, runtime_image_fn *done, void *ctx);

#endif
