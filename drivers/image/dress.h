/*
 * What one layer cannot know. A layer may hold "home/app/x" without listing "home" and "home/app":
 * these directories are then as the layers below have them, be it with another owner and mode or as
 * a link to elsewhere ("lib" to "usr/lib"). It may also have a hard link to a file of theirs. Layers
 * are unpacked once and shared by images, so the answer belongs to the image: a small layer on top of the others.
 */
#ifndef DRIVERS_IMAGE_DRESS_H
#define DRIVERS_IMAGE_DRESS_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/str.h"

struct dress_layer {
    int fd;             /* its directory */
    struct str implied; /* see unpack_options.implied_fd */
};

/* Lowest layer first. Fills the empty directory top_fd; *ret_needed: there is something in it. Of
 * links among the layers what lies in their place is linked to where they lead, -E_LIMIT when that
 * is too much. -E_SYNTAX: a hard link cannot be made, so the image is unusable. */
int image_dress(const struct dress_layer *layers, size_t count, int top_fd, bool *ret_needed, struct err *err) MUST_CHECK;

#endif
