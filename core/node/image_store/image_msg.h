/*
 * Messages between `runtime` and the short-lived roles `pull` and `unpack`, over the socket that
 * each has as descriptor 3.
 *
 *   runtime → pull:   PULL_START; then PULL_LAYER, one at a time
 *   pull → runtime:   IMAGE_FOUND or IMAGE_PRESENT, unless it was given an ENDPOINT; then
 *                     IMAGE_LAYER_DONE for each
 *   runtime → unpack: one of UNPACK_LAYER, UNPACK_CLEAR, UNPACK_ARCHIVE
 *   unpack → runtime: for an archive IMAGE_FOUND and IMAGE_LAYER for each of its layers, for each
 *                     image; at the end IMAGE_DONE
 *   either → runtime: IMAGE_FAILED, at any time, the last message
 */
#ifndef IMAGE_IMAGE_MSG_H
#define IMAGE_IMAGE_MSG_H

#include "lib/ipc/imsg.h"

enum image_msg_type {
    PULL_START = 1, /* NAME (as the pod spells it), AUTH, REGISTRIES, PRESENT, KEYS, NEIGHBORS,
                       ENDPOINT; descriptors: empty directory, link/outbound_client.h's settings */
    PULL_LAYER,     /* DIGEST, DIFF_ID, SIZE; descriptor: the file to complete */
    UNPACK_LAYER,   /* DIFF_ID; descriptors: the layer, the directory, the file of what it implies */
    UNPACK_CLEAR,   /* descriptor: the directory to empty */
    UNPACK_ARCHIVE, /* descriptors: the archive, an empty directory */

    IMAGE_FOUND,      /* ID, NAME*, REPO_DIGEST*, RAW_DIFF_ID*, SIZE; descriptor: the configuration.
                         From pull also ENDPOINT, LOGIN, and RAW_DIGEST* with LAYER_SIZE*: of the layers as served */
    IMAGE_LAYER,      /* INDEX; descriptor: a layer in the archive */
    IMAGE_LAYER_DONE,
    IMAGE_DONE,
    IMAGE_FAILED, /* CODE, TEXT */
    IMAGE_PRESENT, /* DIGEST: the one of PRESENT that the name resolves to; LOGIN */
};

enum {
    IMAGE_TAG_NAME = 1,
    IMAGE_TAG_AUTH,
    IMAGE_TAG_REGISTRIES,
    IMAGE_TAG_PRESENT, /* pull_options.present */
    IMAGE_TAG_INDEX,
    IMAGE_TAG_ID,
    IMAGE_TAG_REPO_DIGEST,
    IMAGE_TAG_DIFF_ID,
    IMAGE_TAG_DIGEST,
    IMAGE_TAG_SIZE,
    IMAGE_TAG_CODE,
    IMAGE_TAG_TEXT,
    IMAGE_TAG_LAYER_SIZE,
    IMAGE_TAG_RAW_DIFF_ID, /* image_role_put_digest; lowest layer first */
    IMAGE_TAG_RAW_DIGEST,
    IMAGE_TAG_ENDPOINT,  /* pull_image.endpoint */
    IMAGE_TAG_KEYS,      /* pull_options.keys */
    IMAGE_TAG_NEIGHBORS, /* runtime_pull.neighbors_json */
    IMAGE_TAG_LOGIN,     /* pull_image.login */
};

#endif
