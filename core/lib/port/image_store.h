/*
 * The images of this machine, below DATA/images (made when missing, owned by root, mode 0700):
 *
 *   layers/<hex of the diff id>/      an unpacked layer, complete, shared by images
 *   layers/<hex>.part/                being unpacked, or being removed
 *   layers/<hex>.implied              directories that the layer has without listing them (dress.h)
 *   tops/<hex of the image id>/       what the image's layers say only together, if there is such a thing
 *   blobs/<hex of the diff id>.begun  a compressed layer on its way, or left for the next try
 *   blobs/<hex of the diff id>        a compressed layer that is kept for other nodes
 *   meta/<hex of the image id>.json   one image: names, repository digests, diff ids, configuration
 *
 * A layer appears by a rename after its contents are on disk, an image after all its layers.
 * `.part` files of a former run are removed at open; `.part` directories, and layers that belong to
 * no image, are garbage then. Names are canonical ("docker.io/library/x:latest"); who spells them
 * differently normalises first. One process owns a store.
 */
#ifndef PORT_IMAGE_STORE_H
#define PORT_IMAGE_STORE_H

#include <stdbool.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/base/map.h"
#include "lib/base/str.h"

struct image_store;

enum { IMAGE_DIGEST_TEXT = 72 }; /* "sha256:" and 64 digits */
enum { IMAGE_PULL_RECORDS = 1000 }; /* of an image; a further one replaces the oldest */

struct image {
    char id[IMAGE_DIGEST_TEXT]; /* digest of the configuration */
    char **names;        /* NULL-terminated */
    char **repo_digests; /* "registry/repo@sha256:...", NULL-terminated */
    /* The same from archives. Among repo_digests, they would let an earlier release collect the image. */
    char **loaded_digests;
    char **pull_records; /* see port/runtime.h; oldest first */
    bool pulled_for_pod, loaded;
    char **marks;        /* of the signature checks that it has passed, NULL-terminated */
    size_t layer_count;
    int64_t size_bytes;
    char *config; /* JSON, as the registry served it */
    size_t config_bytes;
    char diff_ids[][IMAGE_DIGEST_TEXT]; /* lowest first */
};

/* What a pull or a load adds to the store. */
struct image_addition {
    const char *id;
    char *const *names, *const *repo_digests; /* NULL-terminated, or NULL */
    const char *pull_record;                  /* or NULL */
    bool loaded;                              /* from an archive */
    /* Only for an image that is not known yet: */
    const char *const *diff_ids;
    size_t layer_count;
    int64_t size_bytes;
    struct str config;
};

/* "sha256:" and 64 lower-case hex digits. */
bool image_digest_ok(struct str digest);

/* dir: DATA/images. Reads all metadata; what is unreadable is logged and left out. */
int image_store_open(const char *dir, struct image_store **ret_store, struct err *err) MUST_CHECK;
void image_store_close(struct image_store *s);

/* ---- images ---- */
/* By id, canonical name, or canonical "repo@sha256:..."; NULL when unknown. The store's. */
const struct image *image_store_find(const struct image_store *s, const char *what);
void image_store_each(const struct image_store *s, void (*fn)(void *ctx, const struct image *i), void *ctx);
/* Adds an image, or adds to a known one. A name is taken from the image that had it. Durable when it
 * returns. All layers must be there. */
int image_store_put(struct image_store *s, const struct image_addition *add, struct err *err) MUST_CHECK;
int image_store_mark(struct image_store *s, const char *id, const char *mark, struct err *err) MUST_CHECK;
/* Forgets the image; its layers that no other image has become `.part` and are counted:
 * image_store_next_garbage names them. -E_NOT_FOUND. */
int image_store_remove(struct image_store *s, const char *id, struct err *err) MUST_CHECK;

/* Directories of the image's layers for overlayfs, uppermost first: absolute paths in `out`,
 * joined by ':'. -E_NOT_FOUND. */
int image_store_root(const struct image_store *s, const char *id, struct buf *out, struct err *err) MUST_CHECK;

/* ---- layers and blobs on their way ---- */
bool image_store_has_layer(const struct image_store *s, const char *diff_id);
/* A fresh empty directory; its descriptor is the caller's. */
int image_store_layer_begin(struct image_store *s, const char *diff_id, int *ret_fd, struct err *err) MUST_CHECK;
/* A file for the names of directories that the layer implies; its descriptor is the caller's. */
int image_store_layer_list(struct image_store *s, const char *diff_id, int *ret_fd, struct err *err) MUST_CHECK;
/* A power cut may undo it until image_store_put has stored an image with the layer. */
int image_store_layer_commit(struct image_store *s, const char *diff_id, struct err *err) MUST_CHECK;
/* Removes what was unpacked so far. May take long unless the directory was cleared before. */
void image_store_layer_abort(struct image_store *s, const char *diff_id);
/* The file with what has come so far, open for reading and writing; its descriptor is the caller's.
 * -E_NO_SPACE unless the disk can spare `size` bytes. */
int image_store_blob_begin(struct image_store *s, const char *diff_id, uint64_t size, int *ret_fd,
                           struct err *err) MUST_CHECK;
void image_store_blob_remove(struct image_store *s, const char *diff_id);
void image_store_blob_keep(struct image_store *s, const char *diff_id); /* as long as the layer */
int image_store_blob_open(struct image_store *s, const char *diff_id, int *ret_fd) MUST_CHECK; /* a kept one */
bool image_store_has_begun(const struct image_store *s);
/* What failed pulls have left goes, or becomes garbage. Not while one is under way. */
void image_store_tidy(struct image_store *s);
/* A fresh empty directory for the contents of an archive, and its end. */
int image_store_scratch_begin(struct image_store *s, int *ret_fd, struct err *err) MUST_CHECK;
void image_store_scratch_remove(struct image_store *s);
/* A directory that has no name, and so stays empty. */
int image_store_empty_open(struct image_store *s, int *ret_fd, struct err *err) MUST_CHECK;
/* An open `.part` directory of a removed layer, to be cleared by somebody; -E_NOT_FOUND: none. The
 * name goes to image_store_layer_abort afterwards. */
int image_store_next_garbage(struct image_store *s, bool (*in_use)(void *ctx, const char *diff_id), void *ctx,
                             char ret_diff_id[IMAGE_DIGEST_TEXT], int *ret_fd) MUST_CHECK;

#endif
