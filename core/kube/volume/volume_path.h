/*
 * Where a local volume lies. spec.local.path cannot change, and has the data directory that the
 * node had when the volume was provisioned. After a restore on another machine, that may differ.
 */
#ifndef STORAGE_VOLUME_PATH_H
#define STORAGE_VOLUME_PATH_H

#include "lib/codec/json.h"

/* `directory` is the node's directory of volumes (STORAGE_LOCAL_PATH), or empty if it is unknown. A
 * volume that was provisioned on the system disk lies there, a replicated one at its
 * replicated_path, and any other at its spec.local.path.
 * "" if it has none, or if the arena has failed. */
const char *storage_volume_path(struct arena *a, const struct json *volume, struct str directory);

#endif
