/* Annotations about copies of local volumes (node/kubelet/volumes/volume_copy.h), and clones. */
#ifndef STORAGE_VOLUME_COPY_H
#define STORAGE_VOLUME_COPY_H

#include "lib/codec/json.h"

/* The owner sets these on a claim. The provisioner repeats them on its volume, because a node may
 * read only the claims of its pods. */
#define STORAGE_COPY_MODE         "machine.keelson.dev/copy-mode" /* "consistent" or "live" */
#define STORAGE_MAX_PAUSE_SECONDS "machine.keelson.dev/max-pause-seconds"

/* On a new volume: the PersistentVolume whose data it gets. Its node removes this when the data is
 * there, and only then is its claim bound. The volume has STORAGE_LOCAL_MADE from the start, so
 * that no release creates an empty directory for it. */
#define STORAGE_CLONE_OF "machine.keelson.dev/clone-of"

enum { STORAGE_DEFAULT_PAUSE_S = 10, STORAGE_LONGEST_PAUSE_S = 30 };

struct storage_copy_options {
    bool live;
    int64_t max_pause_s; /* 0: not set */
};

/* -E_INVALID: an annotation has a bad value. */
int storage_copy_options(const struct json *volume, struct storage_copy_options *ret_options,
                         struct err *err) MUST_CHECK;

/* The name of the claim, in the same namespace, that this one is a clone of; otherwise "". */
const char *storage_clone_source(const struct json *claim);
/* Such a claim waits for no pod: its node is that of its source. */
bool storage_is_local_clone(const struct json *claim, const struct json *class);

#endif
