/* What the scale subresource demands of a custom object, however the object is written. */
#ifndef API_CRD_SCALE_H
#define API_CRD_SCALE_H

#include "controlplane/api/field.h"

/*
 * scale: `subresources.scale` of the CRD's version, or NULL. old: the stored object, or NULL; a
 * value that it already has is not an error, so that the object can still be updated and deleted.
 */
void crd_scale_validate(struct field_errors *e, const struct json *scale, const struct json *object,
                        const struct json *old);

#endif
