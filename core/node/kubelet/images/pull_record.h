/*
 * A pull record says for whom a registry has served an image (KEP-2535). The runtime stores it with
 * the image, so that no image is ever on disk without it.
 *
 *   REPOSITORY            pulled anonymously or with the node's credentials: for every pod
 *   REPOSITORY HASH UID   pulled with the login of that hash, from the Secret of that UID
 */
#ifndef NODE_IMAGES_PULL_RECORD_H
#define NODE_IMAGES_PULL_RECORD_H

#include "lib/codec/json.h"

/* Both are in the arena, which remembers a lack of memory. `image` is spelled as in a pod. */
const char *pull_record_for_all(struct arena *a, const char *image);
const char *pull_record_for_login(struct arena *a, const char *image, const struct json *login,
                                  const char *secret_uid);
struct str pull_record_repository(const char *record);
/* Does a stored record cover a pull that would leave the offered one? The same Secret is enough, so
 * that its credentials can rotate. */
bool pull_record_covers(const char *stored, const char *offered);

#endif
