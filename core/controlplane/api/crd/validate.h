/*
 * Validates the write of a custom object. As upstream, an update may keep invalid values that it
 * does not change. The schemas of built-in CRDs become stricter by an upgrade, without the user's
 * doing, so there each error that the stored object has too is only a warning. The same holds
 * for the formats of all CRDs.
 */
#ifndef API_CRD_VALIDATE_H
#define API_CRD_VALIDATE_H

#include "controlplane/api/write.h"

void crd_validate_write(struct write *w);

#endif
