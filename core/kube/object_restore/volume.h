/*
 * How a restored PersistentVolumeClaim gets its volume back. A backup has no volume data, so a
 * claim is restored only if its volume still exists, was to be retained, or is kept by its node
 * (kube/volume/deleted_volumes.h). The last is RESTORE_VOLUME_GONE here.
 */
#ifndef RESTORE_VOLUME_H
#define RESTORE_VOLUME_H

#include "lib/codec/json.h"

enum restore_volume_state {
    RESTORE_VOLUME_READY,    /* it is bound to the claim, or reserved for its name */
    RESTORE_VOLUME_RELEASED, /* it must be reserved again */
    RESTORE_VOLUME_MISSING,  /* its object must be created again */
    RESTORE_VOLUME_DELETING, /* it will be MISSING */
    RESTORE_VOLUME_TAKEN,    /* by another claim */
    RESTORE_VOLUME_GONE,     /* with its data */
};

/* claim: the live one, or else one without a UID. stored and live: the volume, or NULL. */
enum restore_volume_state restore_volume_state(const struct json *claim, const struct json *stored,
                                               const struct json *live);
/* Whether the data outlives the volume's object. */
bool restore_volume_is_retained(const struct json *volume);
/* The merge patch that reserves it for the claim's name, if it is still as it was read. */
struct json *restore_volume_reservation(struct arena *a, const struct json *claim,
                                        const struct json *live);

#endif
