/* Shared by store.c (images) and store_layers.c (directories and files). */
#ifndef DRIVERS_IMAGE_STORE_INT_H
#define DRIVERS_IMAGE_STORE_INT_H

#include "lib/port/image_store.h"

enum { STORE_PATH_BYTES = 512, STORE_NAME_BYTES = 96 };
#define STORE_BEGUN ".begun"

struct image_store {
    char dir[STORE_PATH_BYTES]; /* absolute */
    int layers_fd, blobs_fd, meta_fd, tops_fd;
    struct map images; /* id → struct image */
    struct map names;  /* canonical name or repository digest → struct image */
};

/* ---- metadata files (store_meta.c) ---- */
struct image *image_new(size_t layer_count) MUST_CHECK; /* without names; NULL: out of memory */
void image_free(struct image *i);
int image_meta_write(struct image_store *s, const struct image *i, struct err *err) MUST_CHECK;
int image_meta_read(struct image_store *s, const char *file, struct image **ret_image, struct err *err) MUST_CHECK;
/* Replaces a file of a directory, durably. */
int image_file_write(int dir_fd, const char *name, struct str content, struct err *err) MUST_CHECK;

/* ---- store_layers.c ---- */
/* "<hex>" or "<hex>.part" of a digest. */
void image_layer_name(const char *digest, bool part, char ret_name[STORE_NAME_BYTES]);
/* Removes the list and the blob of a layer that is no more. */
void image_layer_forget(struct image_store *s, const char *digest);
/* Makes the image's top, if it needs one: without it the image is as its layers are one by one.
 * Fails only for a hard link to a lower layer that cannot be made. */
int image_top_make(struct image_store *s, const struct image *i, struct err *failure) MUST_CHECK;
void image_top_remove(struct image_store *s, const char *id);
/* Removes those of no image. */
int image_tops_clean(struct image_store *s) MUST_CHECK;
/* Removes every name that ends so. */
int image_parts_remove(int dir_fd, const char *ending) MUST_CHECK;

#endif
