/*
 * The image calls of port/runtime.h, for the role `runtime`: the store (core/port/image_store.h) and
 * the short-lived roles `pull` and `unpack` that fill it. Callbacks run once each, from the loop or
 * before the call returns. A few pulls and one load run side by side, and so do the layers of each.
 */
#ifndef IMAGE_IMAGES_H
#define IMAGE_IMAGES_H

#include "lib/base/buf.h"
#include "lib/codec/json.h"
#include "lib/loop/loop.h"
#include "lib/port/runtime.h"

struct images;

struct pool_notes;

struct images_options {
    struct loop *loop;
    struct pool_notes *pool_notes; /* kept; or NULL */
    const char *dir;       /* DATA/images, absolute */
    const char *registries; /* those of keelson.yaml, as JSON; copied */
    const struct json *signatures; /* images.signatures of keelson.yaml, kept; or NULL */
    const struct buf *outbound; /* link/outbound_client.h's settings; kept, read for each pull; or NULL */
};

int images_new(const struct images_options *o, struct images **ret_images, struct err *err) MUST_CHECK;
void images_free(struct images *im); /* what runs is killed; its callbacks get -E_CLOSED */

void images_pull(struct images *im, const struct runtime_pull *p, runtime_image_fn *done, void *ctx);
/* An image that needs a signature and has not been checked is not found. */
void images_get(struct images *im, const char *image, runtime_image_fn *done, void *ctx);
void images_list(struct images *im, runtime_image_fn *each, runtime_done_fn *done, void *ctx);
void images_remove(struct images *im, const char *id, runtime_done_fn *done, void *ctx);
void images_load(struct images *im, int fd, runtime_image_fn *done, void *ctx); /* fd: taken over */
int images_layer_open(struct images *im, const char *name, int *ret_fd) MUST_CHECK;

/* Layer directories of an image for overlayfs, uppermost first, joined by ':'. -E_NOT_FOUND. */
int images_root(struct images *im, const char *id, struct buf *out, struct err *err) MUST_CHECK;

#endif
