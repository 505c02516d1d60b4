/*
 * The images of an archive that was unpacked into a directory: an OCI image layout (index.json),
 * what `docker save` writes (manifest.json), or both. Only the layout has the digests of manifests.
 */
#ifndef IMAGE_ARCHIVE_H
#define IMAGE_ARCHIVE_H

#include "lib/codec/json.h"
#include "kube/registry/manifest.h"

struct archive_image {
    struct json *names; /* an array of canonical ones, or NULL */
    struct json *repo_digests; /* the same: of its manifest, and of the indexes above it */
    struct pull_manifest manifest; /* digest: the image's id */
    struct str config;
    const char *layer_paths[LIMIT_IMAGE_LAYERS];
};

/* Calls found for each image for this kind of machine; the image is archive_each's. -E_NOT_FOUND:
 * neither kind of archive, or it holds none. */
int archive_each(int dir_fd, int (*found)(void *ctx, const struct archive_image *i, struct err *err),
                 void *ctx, struct err *err) MUST_CHECK;

#endif
