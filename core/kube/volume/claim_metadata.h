/*
 * The labels and annotations that an undeleted claim gets back (deleted_volumes.h):
 *
 *   {"labels": {...}, "annotations": {...}, "omitted": COUNT}
 *
 * A node cannot read a claim that is gone, so the provisioner repeats this on the volume. The node
 * adds it to the volume's record on its disk as the member "metadata". It does not fit on the Node,
 * where the record has "hasMetadata": true instead. The repair request `readfiles` for
 * PATH+deleted.json returns the whole record.
 */
#ifndef STORAGE_CLAIM_METADATA_H
#define STORAGE_CLAIM_METADATA_H

#include "lib/codec/json.h"

#define STORAGE_CLAIM_METADATA "machine.keelson.dev/claim-metadata"

/* The annotation's value, in the arena; empty if the claim has nothing to keep. It leaves out what
 * belongs to this binding, and what a new claim may not have. Entries that would exceed
 * DELETED_VOLUME_METADATA_MAX_BYTES are counted instead, the long ones first. Check a->failed. */
struct str storage_claim_metadata(struct arena *a, const struct json *claim);

#endif
