/* The record of a deleted volume (deleted_volume.h) can be larger by the labels and annotations of
 * its claim (kube/volume/claim_metadata.h). */
#ifndef PORT_DELETED_VOLUME_METADATA_H
#define PORT_DELETED_VOLUME_METADATA_H

#include "lib/port/deleted_volume.h"

enum {
    DELETED_VOLUME_METADATA_MAX_BYTES = 16 * 1024,
    /* The rest is for the names of that member and of the age. */
    DELETED_VOLUME_FILE_MAX_BYTES =
        DELETED_VOLUME_RECORD_MAX_BYTES + DELETED_VOLUME_METADATA_MAX_BYTES + 64,
};

#endif
