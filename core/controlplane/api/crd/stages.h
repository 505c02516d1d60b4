/*
 * When the write of a custom object is pruned and defaulted. The order is upstream's:
 *
 *   1. A request body or a patched object is pruned (crd_check), and then defaulted.
 *   2. The result of an apply or of a mutation is only defaulted. A write to scale is neither.
 *   3. Admission, validation and metadata.generation see the object in that state.
 *   4. It is pruned before it is stored.
 */
#ifndef API_CRD_STAGES_H
#define API_CRD_STAGES_H

#include "controlplane/api/crd/crd.h"
#include "controlplane/api/write.h"

/* A step: completes 1 or 2 for w->object, which is without its managedFields. */
int crd_prepare_write(struct write *w);
/* 2 for a mutation in the version v. Errors as for schema_check, if its metadata is mistyped. */
int crd_default_mutated(struct arena *a, const struct crd_version *v, struct json *object,
                        struct err *err) MUST_CHECK;
/* Removes unknown fields, and nulls that the version does not allow. The arena may fail. */
void crd_prune_version(struct arena *a, const struct crd_version *v, struct json *object);
/* 4. The arena may fail. */
void crd_prune_for_storage(struct arena *a, const struct crd_version *v, struct json *object);
/* Responds to the write that removes an object's last finalizer, which skips 4. */
void crd_reply_removed(struct write *w, struct str encoded, int64_t revision);

#endif
